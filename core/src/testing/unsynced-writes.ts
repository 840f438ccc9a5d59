/** The previous contents of a range that an unsynced write overwrote. */
export interface Overwritten {
  readonly position: number;
  readonly bytes: Uint8Array;
  /** The file's size before the write. */
  readonly size: number;
}

/** One thread's unsynced writes, by path. A failed sync may lose them. */
export class UnsyncedWrites {
  readonly #files = new Map<string, Overwritten[]>();

  wrote(path: string, before: Overwritten): void {
    const writes = this.#files.get(path);
    if (writes === undefined) this.#files.set(path, [before]);
    else writes.push(before);
  }

  /** Removes and returns a file's writes, once they are synced or lost, in the order in which to undo them. */
  take(path: string): Overwritten[] {
    const writes = this.#files.get(path) ?? [];
    this.#files.delete(path);
    return writes.reverse();
  }

  renamed(from: string, to: string): void {
    const writes = this.#files.get(from);
    this.#files.delete(from);
    this.#files.delete(to);
    if (writes !== undefined) this.#files.set(to, writes);
  }

  removed(path: string): void {
    this.#files.delete(path);
  }
}
