import { type ObjectStore, StoreError } from '@robustmq/engine-objects';

type Page = Awaited<ReturnType<ObjectStore['list']>>;

/** One ListObjectsV2 response, with its continuation token. */
export type ListResponse = Page & { readonly next: string | undefined };

const MAX_EMPTY_PAGES = 1000;

/**
 * S3 may return fewer keys than requested, or none, and still have more, for example after many delete markers. Callers
 * continue after the last key of a page and would mistake an empty page for the end.
 */
export async function skipEmptyPages(
  prefix: string,
  fetchPage: (token: string | undefined) => Promise<ListResponse>,
): Promise<Page> {
  let token: string | undefined;
  for (let pages = 0; pages < MAX_EMPTY_PAGES; pages++) {
    const { next, ...page } = await fetchPage(token);
    if (!page.more || page.objects.length + page.prefixes.length > 0) return page;
    if (next === undefined || next === token) break;
    token = next;
  }
  throw new StoreError('server', `LIST ${prefix}: the store reports more keys, but returns none`, {
    mayBeApplied: false,
  });
}
