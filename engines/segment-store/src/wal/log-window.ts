import type { LogFile } from './log-reads.ts';

/** Large enough for most entries, small enough to stay in the CPU cache. */
const WINDOW_BYTES = 2 * 1024 * 1024;

/**
 * A sliding window over a file. Its buffer is reused, because touching fresh memory costs more than reading into it,
 * and grows only for a larger range.
 */
export class LogWindow {
  #memory = Buffer.alloc(0);
  #file: LogFile | undefined;
  /** Bytes of the file that can be read. */
  #readable = 0;
  /** The file's bytes starting at {@link LogWindow.base}. Valid until the next {@link load}. */
  bytes: Buffer = this.#memory.subarray(0, 0);
  base = 0;
  size = 0;

  async use(file: LogFile): Promise<void> {
    this.#file = file;
    this.size = await file.size();
    this.#readable = this.size;
    this.#setRange(0, 0);
  }

  /** Loads [from, to), limited to the file's size. Returns `undefined` if the range is already loaded. */
  load(from: number, to: number): Promise<void> | undefined {
    const end = this.base + this.bytes.length;
    const wanted = Math.min(to, this.#readable);
    return from >= this.base && wanted <= end ? undefined : this.#load(from, wanted);
  }

  async #load(from: number, to: number): Promise<void> {
    if (from >= to || this.#file === undefined) return this.#setRange(from, 0);
    const kept = this.bytes.subarray(Math.max(0, Math.min(from - this.base, this.bytes.length)));
    const filled = from < this.base ? 0 : kept.length;
    const memory = Math.max(to - from, Math.min(WINDOW_BYTES, this.size));
    if (memory > this.#memory.length) this.#memory = Buffer.allocUnsafeSlow(memory);
    if (filled > 0) kept.copy(this.#memory);
    const length = Math.min(this.#memory.length, this.#readable - from) - filled;
    const count = await this.#file.read(this.#memory, filled, length, from + filled);
    // treat a short read as the end of the file
    if (count < length) this.#readable = from + filled + count;
    this.#setRange(from, filled + count);
  }

  #setRange(base: number, length: number): void {
    this.base = base;
    this.bytes = this.#memory.subarray(0, length);
  }
}
