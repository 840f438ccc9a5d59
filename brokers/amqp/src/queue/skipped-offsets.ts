import {
  MAX_SKIPPED_RANGES,
  type OffsetRange,
  OffsetRanges,
  type QueueAdvance,
} from '@robustmq/broker-common/internal/queue';
import type { ShardOffsets } from '@robustmq/core';

/**
 * The unfinished offsets that a ready list has skipped because their records were removed. After an undo, the list
 * moves back to the log start, and reads only these until it is where it was:
 *
 *     removed | skipped | finished | skipped | finished | never read
 *          logStart  ^position                      passed
 */
export class SkippedOffsets {
  /** The highest position so far. */
  passed: number;
  #position: number;
  readonly #all: OffsetRanges;
  /** The changes since the last report. They do not overlap. */
  #added = new OffsetRanges();
  #takenUp = new OffsetRanges();

  constructor(next = 0, stored: readonly OffsetRange[] = []) {
    this.passed = this.#position = next;
    this.#all = new OffsetRanges(stored);
  }

  get isEmpty(): boolean {
    return this.#all.isEmpty;
  }

  /** The first offset to read, for one that is not below the position. */
  firstUnread(offset: number): number {
    return offset >= this.passed ? offset : Math.min(this.#all.first(offset), this.passed);
  }

  hasChanges(position: number): boolean {
    return !this.#added.isEmpty || !this.#takenUp.isEmpty || this.#position < Math.min(position, this.passed);
  }

  /** Everything up to this position has been taken from the list. */
  advance(position: number): void {
    this.#takeUp(this.#position, Math.min(position, this.passed));
    this.#position = position;
    this.passed = Math.max(this.passed, position);
  }

  /** For offsets below the position, and those that it is about to pass. */
  add(from: number, to: number): void {
    this.#all.add(from, to);
    this.#added.add(from, to);
    this.#takenUp.delete(from, to);
  }

  /** @returns the position in a log with these offsets */
  follow({ logStart, keptFrom = logStart }: ShardOffsets): number {
    this.add(Math.max(this.passed, keptFrom), logStart);
    if (this.#all.first() < keptFrom) this.#takeUp(0, keptFrom);
    this.#all.coarsen(MAX_SKIPPED_RANGES);
    if (logStart > this.#position || this.#all.first(logStart) < this.#position) this.#position = logStart;
    this.passed = Math.max(this.passed, this.#position);
    return this.#position;
  }

  takeChanges(): Pick<QueueAdvance, 'skipped' | 'takenUp'> {
    const [added, takenUp] = [this.#added, this.#takenUp];
    if (added.isEmpty && takenUp.isEmpty) return {};
    [this.#added, this.#takenUp] = [new OffsetRanges(), new OffsetRanges()];
    return { skipped: added.within(), takenUp: takenUp.within() };
  }

  #takeUp(from: number, to: number): void {
    if (from >= to) return;
    this.#all.delete(from, to);
    this.#added.delete(from, to);
    this.#takenUp.add(from, to);
  }
}
