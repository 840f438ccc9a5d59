import { countWhile } from '@robustmq/core';
import type { LogBuffer } from './log-buffer.ts';

/** Each run takes two numbers: its position in the segment's file, and its address in the buffer. */
const RUN = 2;
/** V8 keeps an array this small on its heap, which matters for ten thousand idle segments. */
const FIRST_RUNS = 4;
const GROWTH = 4;
/** A larger index is given up whenever it is empty. */
const MAX_IDLE_RUNS = 64;

/**
 * The index of a segment's newest bytes in the log buffer. A run is consecutive there and within one block. The runs
 * that are not in the segment's file yet pin their blocks. Before them are the runs that are kept for readers.
 */
export class BufferedRuns {
  readonly #buffer: LogBuffer;
  #numbers = new Float64Array(RUN * FIRST_RUNS);
  #count = 0;
  /** The number of kept runs, which is also the first unwritten one. */
  #kept = 0;
  /** The buffer's `takes` at a time when all kept runs were intact. */
  #keptAt = 0;
  #end: number;

  constructor(buffer: LogBuffer, position: number) {
    this.#buffer = buffer;
    this.#end = position;
  }

  /** Where the first run begins. It may have been overwritten: ask {@link holds}. */
  get start(): number {
    return this.#positionOf(0);
  }

  get hasKept(): boolean {
    return this.#kept > 0 && this.#isIntact(this.#kept - 1);
  }

  /** Adds the `length` bytes of the log that begin at `address`, which the ring must still hold. */
  add(address: number, length: number): void {
    const { blocks } = this.#buffer;
    for (let at = address, left = length; left > 0;) {
      const run = blocks.runAt(at, left);
      if (RUN * this.#count === this.#numbers.length) this.#grow();
      this.#numbers[RUN * this.#count] = this.#end;
      this.#numbers[RUN * this.#count + 1] = at;
      this.#count++;
      this.#buffer.pin(blocks.blockAt(at));
      this.#end += run;
      left -= run;
      at = blocks.after(at, run);
    }
  }

  /** Whether all bytes from `position` on are in the buffer. */
  holds(position: number): boolean {
    for (let run = this.#kept; this.#positionOf(run) > position; run--)
      if (run === 0 || !this.#isIntact(run - 1)) return false;
    return true;
  }

  /** Copies bytes that the buffer {@link holds}. */
  copy(into: Uint8Array, intoOffset: number, position: number, length: number): void {
    const { bytes } = this.#buffer.blocks;
    for (let run = this.#runAt(position), done = 0; done < length; run++) {
      if (run < 0 || run >= this.#count || (run < this.#kept && !this.#isIntact(run)))
        throw new Error(`the log buffer does not hold byte ${position + done} of the segment`);
      const from = this.#addressOf(run) + position + done - this.#positionOf(run);
      const count = Math.min(length - done, this.#positionOf(run + 1) - position - done);
      bytes.copy(into, intoOffset + done, from, from + count);
      done += count;
    }
  }

  /** The length of the oldest unwritten runs that fit in `maxBytes`, or of the first if it is larger. */
  pieceBytes(maxBytes: number): number {
    const start = this.#positionOf(this.#kept);
    if (this.#end - start <= maxBytes) return this.#end - start;
    return this.#positionOf(Math.max(this.#kept + 1, this.#runAt(start + maxBytes))) - start;
  }

  /** The addresses at which the runs of a piece begin and end, in pairs. */
  rangesOf(pieceBytes: number): Float64Array<ArrayBuffer> {
    const ranges = new Float64Array(2 * (this.#endOfPiece(pieceBytes) - this.#kept));
    for (let at = 0, run = this.#kept; at < ranges.length; at += 2, run++) {
      ranges[at] = this.#addressOf(run);
      ranges[at + 1] = this.#addressOf(run) + this.#positionOf(run + 1) - this.#positionOf(run);
    }
    return ranges;
  }

  /** Unpins a piece. Of all written runs, those that end after `keepFrom` are kept. */
  written(pieceBytes: number, keepFrom: number): void {
    const end = this.#endOfPiece(pieceBytes);
    let first = keepFrom >= this.#positionOf(end) ? end : Math.max(0, this.#runAt(keepFrom));
    for (let run = first; run < this.#kept; run++) if (!this.#isIntact(run)) first = run + 1;
    for (let run = 0; run < Math.min(first, this.#kept); run++)
      if (this.#isIntact(run)) this.#buffer.unkeep(this.#blockOf(run));
    for (let run = this.#kept; run < end; run++) {
      if (run >= first) this.#buffer.keep(this.#blockOf(run));
      this.#buffer.unpin(this.#blockOf(run));
    }
    this.#numbers.copyWithin(0, RUN * first, RUN * this.#count);
    this.#count -= first;
    this.#kept = end - first;
    this.#keptAt = this.#buffer.takes;
    if (this.#count === 0 && this.#numbers.length > RUN * MAX_IDLE_RUNS)
      this.#numbers = new Float64Array(RUN * MAX_IDLE_RUNS);
  }

  #endOfPiece(pieceBytes: number): number {
    return pieceBytes === 0 ? this.#kept : this.#runAt(this.#positionOf(this.#kept) + pieceBytes - 1) + 1;
  }

  #runAt(position: number): number {
    // most reads want the newest run
    if (position >= this.#positionOf(Math.max(0, this.#count - 1))) return this.#count - 1;
    return countWhile(this.#count, (run) => this.#positionOf(run) <= position) - 1;
  }

  #positionOf(run: number): number {
    return run < this.#count ? (this.#numbers[RUN * run] ?? 0) : this.#end;
  }

  #addressOf(run: number): number {
    return this.#numbers[RUN * run + 1] ?? 0;
  }

  #blockOf(run: number): number {
    return this.#buffer.blocks.blockAt(this.#addressOf(run));
  }

  #isIntact(keptRun: number): boolean {
    return this.#buffer.isUnchanged(this.#blockOf(keptRun), this.#keptAt);
  }

  #grow(): void {
    const numbers = new Float64Array(GROWTH * this.#numbers.length);
    numbers.set(this.#numbers);
    this.#numbers = numbers;
  }
}
