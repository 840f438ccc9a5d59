/** Writes a snapshot's lists. An item's key decides whether a page ends there, so a change affects only one page. */
import { isDeepStrictEqual } from 'node:util';
import { crc32c } from '@node-rs/crc32';
import type { BlobRef } from '../format.ts';
import type { PackWriter } from './packs.ts';

const ITEMS_PER_PAGE = 64;

interface Page {
  readonly items: readonly object[];
  readonly ref: BlobRef;
}

export class Pages {
  readonly #writer: PackWriter;
  /** By the key of their last item. */
  #earlier = new Map<string, Page>();
  #current = new Map<string, Page>();

  constructor(writer: PackWriter) {
    this.#writer = writer;
  }

  /** Begins the next snapshot. */
  begin(mayReuse: (page: BlobRef) => boolean): void {
    this.#earlier = new Map([...this.#current].filter(([, { ref }]) => mayReuse(ref)));
    this.#current = new Map();
  }

  async putList<Item extends object>(all: readonly Item[], keyOf: (item: Item) => string): Promise<BlobRef[]> {
    const refs: BlobRef[] = [];
    let from = 0;
    for (const [at, item] of all.entries()) {
      const key = keyOf(item);
      if (at < all.length - 1 && crc32c(key) % ITEMS_PER_PAGE !== 0) continue;
      const items = all.slice(from, at + 1);
      const known = this.#current.get(key) ?? this.#earlier.get(key);
      const ref =
        known !== undefined && isDeepStrictEqual(known.items, items)
          ? known.ref
          : await this.#writer.put(Buffer.from(items.map((one) => `${JSON.stringify(one)}\n`).join('')));
      this.#current.set(key, { items, ref });
      refs.push(ref);
      from = at + 1;
    }
    return refs;
  }
}
