import { readFrame } from '@robustmq/raft-core';

/** An in-memory Raft log, for testing the layers above it. */
export class MemoryLog {
  base = { index: 0, term: 0 };
  frames = [];
  hardState = undefined;

  first = () => this.base.index + 1;
  last = () => this.base.index + this.frames.length;

  term(index) {
    if (index === this.base.index) return this.base.term;
    if (index < this.base.index) return 'cut';
    const frame = this.frames[index - this.base.index - 1];
    return frame === undefined ? 'missing' : readFrame(frame).term;
  }

  entries(from, to, maxBytes) {
    if (from <= this.base.index) return 'cut';
    if (to > this.last() + 1) return 'missing';
    const found = [];
    let bytes = 0;
    for (const frame of this.frames.slice(from - this.base.index - 1, to - this.base.index - 1)) {
      bytes += frame.length;
      if (found.length > 0 && bytes > maxBytes) break;
      found.push(frame);
    }
    return found;
  }

  append(entries, hardState) {
    const [first] = entries;
    if (first !== undefined) this.frames.length = readFrame(first).index - this.base.index - 1;
    this.frames.push(...entries.map((frame) => Uint8Array.from(frame)));
    this.hardState = hardState ?? this.hardState;
  }

  restart(index, term, hardState) {
    Object.assign(this, { base: { index, term }, frames: [], hardState });
  }

  /** Number of released entries to keep for other members. */
  keep = Number.POSITIVE_INFINITY;

  release(index) {
    if (index - this.keep > this.base.index) this.cut(index - this.keep);
  }

  /** Drops entries up to `index`. Members that are further behind then need a snapshot. */
  cut(index) {
    const term = this.term(index);
    this.frames.splice(0, index - this.base.index);
    this.base = { index, term };
  }

  close() {}
}
