import type { Meta, MetaEntry } from './port.ts';

/** Every row under a prefix, in key order, page by page. */
export async function* rowsOf(meta: Meta, prefix: string): AsyncGenerator<MetaEntry> {
  for (let after: string | undefined, more = true; more; ) {
    const page = await meta.list({ prefix, ...(after === undefined ? {} : { after }) });
    yield* page.entries;
    after = page.entries.at(-1)?.key;
    more = page.more && after !== undefined;
  }
}
