/** Enough for about 100 tables with 250 snapshots each. */
const MAX_CHARACTERS = 8 * 2 ** 20;

/** The text of each table's last used history file. Paths are unique, and files never change. */
export class HistoryCache {
  /** By table id, oldest first. */
  readonly #files = new Map<string, { readonly path: string; readonly json: string }>();
  #characters = 0;

  get(tableId: string, path: string): string | undefined {
    const file = this.#files.get(tableId);
    return file?.path === path ? file.json : undefined;
  }

  set(tableId: string, path: string, json: string): void {
    this.#delete(tableId);
    this.#files.set(tableId, { path, json });
    this.#characters += json.length;
    for (const oldest of this.#files.keys()) {
      if (this.#characters <= MAX_CHARACTERS) return;
      this.#delete(oldest);
    }
  }

  #delete(tableId: string): void {
    this.#characters -= this.#files.get(tableId)?.json.length ?? 0;
    this.#files.delete(tableId);
  }
}
