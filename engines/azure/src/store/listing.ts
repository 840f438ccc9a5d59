/**
 * Adapts List Blobs to `ObjectStore.list`. Azure pages by opaque markers, and any page may be short or empty. With a
 * hierarchical namespace, it also lists directories as blobs, and sorts `/` before all other characters.
 */
import type { BlobItem } from '@azure/storage-blob';
import { type ListedObject, type ListOptions, type ObjectStore, StoreError } from '@robustmq/engine-objects';

type Listing = Awaited<ReturnType<ObjectStore['list']>>;

export interface PageRequest {
  readonly marker: string | undefined;
  readonly maxPageSize: number;
  /** The first name to return. */
  readonly startFrom?: string | undefined;
}

export interface Page {
  readonly continuationToken?: string;
  readonly segment: {
    readonly blobItems: readonly Pick<BlobItem, 'name' | 'properties' | 'metadata'>[];
    readonly blobPrefixes?: readonly { readonly name: string }[];
  };
}

type FetchPage = (request: PageRequest) => Promise<Page>;

const MAX_PAGE_SIZE = 5000;
const MAX_PAGES = 1000;

/** Lists blobs in the service's own order, which is also the order that `startFrom` follows. */
export async function listFlat({ prefix, after, limit }: ListOptions, fetchPage: FetchPage): Promise<Listing> {
  // one extra, because `startFrom` is inclusive
  const request = { maxPageSize: Math.min(limit + 1, MAX_PAGE_SIZE), startFrom: after };
  for await (const page of pagesOf(prefix, request, fetchPage)) {
    const objects = objectsOf(page).filter(({ key }) => after === undefined || mayFollow(key, after));
    if (objects.length === 0) continue;
    const more = objects.length > limit || Boolean(page.continuationToken);
    return { objects: objects.slice(0, limit), prefixes: [], more };
  }
  return { objects: [], prefixes: [], more: false };
}

/** Reads the whole folder and sorts it, because callers of a delimited listing compute `after` in byte order. */
export async function listFolder({ prefix, after = '', limit }: ListOptions, fetchPage: FetchPage): Promise<Listing> {
  const entries = new Map<string, ListedObject | undefined>();
  for await (const page of pagesOf(prefix, { maxPageSize: MAX_PAGE_SIZE }, fetchPage)) {
    for (const object of objectsOf(page)) entries.set(object.key, object);
    for (const { name } of page.segment.blobPrefixes ?? []) entries.set(name, undefined);
  }
  const remaining = [...entries.keys()].filter((name) => compareBytes(name, after) > 0).sort(compareBytes);
  const names = remaining.slice(0, limit);
  return {
    objects: names.flatMap((name) => entries.get(name) ?? []),
    prefixes: names.filter((name) => entries.get(name) === undefined),
    more: remaining.length > limit,
  };
}

async function* pagesOf(
  prefix: string,
  request: Omit<PageRequest, 'marker'>,
  fetchPage: FetchPage,
): AsyncGenerator<Page> {
  let marker: string | undefined;
  for (let pages = 0; pages < MAX_PAGES; pages++) {
    const page = await fetchPage({ ...request, marker });
    yield page;
    marker = page.continuationToken;
    if (!marker) return;
  }
  throw new StoreError('refused', `LIST ${prefix}: the listing did not end after ${MAX_PAGES} pages`, {
    mayBeApplied: false,
  });
}

function objectsOf({ segment }: Page): ListedObject[] {
  return segment.blobItems
    .filter(({ metadata }) => metadata?.hdi_isfolder !== 'true')
    .map(({ name, properties }) => ({
      key: name,
      bytes: properties.contentLength ?? 0,
      putAt: properties.lastModified.getTime(),
    }));
}

/** Whether `key` follows `after` in a flat or in a hierarchical namespace. */
function mayFollow(key: string, after: string): boolean {
  return key > after || key.replaceAll('/', '\0') > after.replaceAll('/', '\0');
}

function compareBytes(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}
