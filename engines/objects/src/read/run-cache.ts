import type { Run } from './run.ts';

/** The index of an excerpt, a run that is not aligned to pieces. Pieces have the indexes from 0 up. */
export function excerptSlot(at: number): number {
  return -1 - at;
}

/**
 * An LRU cache of runs, indexed by the pieces they hold or by their {@link excerptSlot}, and limited to `limit`
 * bytes. Eviction does not invalidate bytes that were already returned.
 */
export class RunCache {
  readonly #limit: number;
  readonly #objects = new Map<string, Map<number, Run>>();
  /** Ordered from least to most recently used. */
  readonly #used = new Map<Run, readonly number[]>();
  /** The runs whose memory nobody else has seen. */
  readonly #exclusive = new WeakSet<Run>();
  #bytes = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The run that holds the whole piece. */
  get(key: string, piece: number): Run | undefined {
    const run = this.#objects.get(key)?.get(piece);
    if (run === undefined) return undefined;
    this.#exclusive.delete(run);
    const slots = this.#used.get(run) ?? [];
    this.#used.delete(run);
    this.#used.set(run, slots);
    return run;
  }

  holds(key: string): boolean {
    return this.#objects.has(key);
  }

  add(run: Run, slots: readonly number[]): void {
    if (run.bytes === 0 || run.bytes > this.#limit) return;
    const pieces = this.#objects.get(run.key) ?? new Map<number, Run>();
    this.#objects.set(run.key, pieces);
    for (const piece of slots) {
      const before = pieces.get(piece);
      if (before !== undefined) this.#remove(before);
      // removing the object's last run also removes its map, so set it again
      this.#objects.set(run.key, pieces);
      pieces.set(piece, run);
    }
    this.#used.set(run, slots);
    this.#bytes += run.bytes;
    for (const oldest of this.#used.keys()) {
      if (this.#bytes <= this.#limit) break;
      this.#remove(oldest);
    }
  }

  /**
   * For a run whose buffers nobody else holds. Unless it is read, they are freed at its eviction. As garbage, they
   * would cause a full collection for every 100 MB.
   */
  addExclusive(run: Run, slots: readonly number[]): void {
    this.#exclusive.add(run);
    this.add(run, slots);
  }

  drop(key: string): void {
    for (const run of new Set(this.#objects.get(key)?.values())) this.#remove(run);
  }

  clear(): void {
    this.#objects.clear();
    this.#used.clear();
    this.#bytes = 0;
  }

  #remove(run: Run): void {
    const slots = this.#used.get(run);
    if (slots === undefined) return;
    this.#used.delete(run);
    this.#bytes -= run.bytes;
    const pieces = this.#objects.get(run.key);
    for (const piece of slots) if (pieces?.get(piece) === run) pieces.delete(piece);
    if (pieces?.size === 0) this.#objects.delete(run.key);
    if (this.#exclusive.has(run)) run.free();
  }
}
