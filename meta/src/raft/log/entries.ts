import { countWhile } from '@robustmq/core';
import { type Frame, readFrame } from '@robustmq/raft-core';
import type { LogPosition } from './record.ts';

/** The location of a range of consecutive entries. */
export interface Run<Where> {
  readonly where: Where;
  readonly first: number;
  readonly last: number;
}

/** Index of a log's entries: one run per append, and the positions at which the term changes. */
export class EntryIndex<Where> {
  #before: LogPosition = { index: 0, term: 0 };
  #runs: Run<Where>[] = [];
  /** The first entry of each term. */
  #terms: LogPosition[] = [];

  /** The entry before the first one. */
  get before(): LogPosition {
    return this.#before;
  }

  get last(): number {
    return this.#runs.at(-1)?.last ?? this.#before.index;
  }

  get runs(): readonly Run<Where>[] {
    return this.#runs;
  }

  term(index: number): number | 'cut' | 'missing' {
    if (index === this.#before.index) return this.#before.term;
    if (index < this.#before.index) return 'cut';
    if (index > this.last) return 'missing';
    return this.#terms.findLast((place) => place.index <= index)?.term ?? this.#before.term;
  }

  /** Truncates the log after this entry. If the log does not contain it, the log is reset to start after it. */
  truncateAfter(place: LogPosition): void {
    if (this.term(place.index) !== place.term) {
      this.#before = place;
      this.#runs = [];
      this.#terms = [];
      return;
    }
    while (this.last > place.index) {
      const run = this.#runs.pop();
      if (run !== undefined && run.first <= place.index) this.#runs.push({ ...run, last: place.index });
    }
    while ((this.#terms.at(-1)?.index ?? 0) > place.index) this.#terms.pop();
  }

  add(frames: readonly Frame[], where: Where): void {
    if (frames.length === 0) return;
    const first = this.last + 1;
    for (const frame of frames) {
      const { index, term } = readFrame(frame);
      if (term !== (this.#terms.at(-1) ?? this.#before).term) this.#terms.push({ index, term });
    }
    this.#runs.push({ where, first, last: first + frames.length - 1 });
  }

  /** Forgets whole runs at the beginning. */
  drop(count: number): void {
    const last = this.#runs[count - 1]?.last;
    const term = last === undefined ? undefined : this.term(last);
    if (last === undefined || typeof term !== 'number') return;
    this.#before = { index: last, term };
    this.#runs.splice(0, count);
    while (this.#terms[0] !== undefined && this.#terms[0].index <= last) this.#terms.shift();
  }

  /** The position in `runs` of the run that contains the entry with this log index. */
  find(index: number): number {
    return countWhile(this.#runs.length, (i) => (this.#runs[i]?.last ?? 0) < index);
  }
}
