import { LRUCache } from 'lru-cache';

/** Enough for about 100 tables with 250 snapshots each. */
const MAX_CHARACTERS = 8 * 2 ** 20;

/** The text of each table's last used history file. Paths are unique, and files never change. */
export class HistoryCache {
  /** By table id. */
  readonly #files = new LRUCache<string, { readonly path: string; readonly json: string }>({
    maxSize: MAX_CHARACTERS,
    sizeCalculation: ({ path, json }) => path.length + json.length,
  });

  get(tableId: string, path: string): string | undefined {
    const file = this.#files.get(tableId);
    return file?.path === path ? file.json : undefined;
  }

  set(tableId: string, path: string, json: string): void {
    this.#files.set(tableId, { path, json });
  }
}
