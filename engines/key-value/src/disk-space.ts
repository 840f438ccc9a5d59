import { nodeFileSystem } from '@robustmq/core';
import type { Usage } from './table.ts';

/** Left free for the database's own log, checkpoints and compactions, without which it cannot delete. */
const RESERVE_BYTES = 32 * 1024 * 1024;
/** Free space is read again after this much data. */
const STEP_BYTES = 1024 * 1024;

/** Stops data before an embedded store fills its disk. */
export class DiskSpace {
  readonly #dir: string;
  readonly #usage: () => Usage;
  readonly #extraBytes: (() => Promise<number>) | undefined;
  #allowedBytes = 0;
  #usedBytes = Number.POSITIVE_INFINITY;
  /** A store that takes the disk below this is not reusing its space. Each deletion gives it another try. */
  #minFreeBytes = 0;

  /** @param extraBytes enlarges the reserve */
  constructor(dir: string, usage: () => Usage, extraBytes?: () => Promise<number>) {
    this.#extraBytes = extraBytes;
    this.#dir = dir;
    this.#usage = usage;
  }

  async hasRoom(bytes: number): Promise<boolean> {
    if (bytes > this.#allowedBytes) {
      const step = Math.max(bytes, STEP_BYTES);
      this.#allowedBytes = (await this.#fits(step + ((await this.#extraBytes?.()) ?? 0))) ? step : 0;
    }
    if (bytes > this.#allowedBytes) return false;
    this.#allowedBytes -= bytes;
    return true;
  }

  /** For a copy that frees space. */
  async hasReserve(bytes: number): Promise<boolean> {
    return (await this.#freeBytes()) - bytes >= RESERVE_BYTES / 4;
  }

  /** If free space is unknown, the write itself will tell. */
  #freeBytes(): Promise<number> {
    return nodeFileSystem.freeBytes(this.#dir).catch(() => Number.POSITIVE_INFINITY);
  }

  async #fits(wanted: number): Promise<boolean> {
    const free = await this.#freeBytes();
    const { bytes, peakBytes } = this.#usage();
    if (bytes < this.#usedBytes || free >= RESERVE_BYTES) this.#minFreeBytes = Math.min(free, RESERVE_BYTES) / 2;
    this.#usedBytes = bytes;
    if (free - wanted >= RESERVE_BYTES) return true;
    // SQLite and LMDB reuse the space of deleted rows, but never return it. If the reserve has shrunk all the same,
    // the new rows have more overhead than the old ones.
    return free >= this.#minFreeBytes && bytes + wanted <= (free >= RESERVE_BYTES / 2 ? peakBytes : peakBytes / 2);
  }
}
