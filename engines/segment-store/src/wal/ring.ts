import type { Blocks } from '../buffer/blocks.ts';
import type { LogBuffer } from '../buffer/log-buffer.ts';
import { CONTROL, CONTROL_INTS } from './channel.ts';

/** Publish early at this many bytes, so that the worker writes while the main thread is still filling the ring. */
const EARLY_PUBLISH_BYTES = 24 * 1024;
/** From this size on, a faster copy outweighs the cost of a call into native code. */
const NATIVE_COPY_BYTES = 160;

/** A snapshot of the worker's progress. */
export interface Progress {
  turn: number;
  /** Bytes written to the ring that are not yet durable. */
  behind: number;
  sequence: number;
  offset: number;
}

/** The main thread's end of the ring: the part of the log buffer whose entries have not settled. */
export class Ring {
  readonly buffer: LogBuffer;
  readonly control: SharedArrayBuffer;
  readonly maxBytes: number;
  readonly #blocks: Blocks;
  readonly #ints: Int32Array;
  #size: number;
  /** The addresses of the first unsettled byte and of the next write. The ring holds both of their blocks. */
  #oldest: number;
  #at: number;
  #blockEnd: number;
  #unsettled = 0;
  #written = 0;
  #published = 0;

  /** The ring starts at `bytes` and grows to `maxBytes` when a single write needs more. */
  constructor(buffer: LogBuffer, bytes: number, maxBytes: number = bytes) {
    this.buffer = buffer;
    this.control = new SharedArrayBuffer(4 * CONTROL_INTS);
    this.maxBytes = maxBytes;
    this.#blocks = buffer.blocks;
    this.#ints = new Int32Array(this.control);
    this.#size = bytes;
    this.#oldest = buffer.take() * this.#blocks.blockBytes;
    this.#at = this.#oldest;
    this.#blockEnd = this.#at + this.#blocks.blockBytes;
  }

  /** Where in the buffer the next write begins. */
  get address(): number {
    return this.#at;
  }

  get free(): number {
    // a write that fills a block takes the next one
    return Math.min(this.#size - this.#unsettled, this.buffer.availableBytes + this.#blockEnd - this.#at - 1);
  }

  /** Whether `bytes` can be written now. The ring grows only while it is empty. */
  fits(bytes: number): boolean {
    if (bytes > this.#size && bytes <= this.maxBytes && this.#unsettled === 0) this.#size = this.maxBytes;
    return bytes <= this.free;
  }

  /** The caller must have checked with `fits` that there is space. */
  write(from: Uint8Array): void {
    const { bytes } = this.#blocks;
    for (let done = 0; done < from.length;) {
      const run = Math.min(from.length - done, this.#blockEnd - this.#at);
      // `set` copies into shared memory one byte or word at a time
      if (run === from.length && run < NATIVE_COPY_BYTES) bytes.set(from, this.#at);
      else bytes.copy.call(from, bytes, this.#at, done, done + run);
      done += run;
      this.skip(run);
    }
  }

  skip(bytes: number): void {
    const { blockBytes } = this.#blocks;
    this.#unsettled += bytes;
    this.#written += bytes;
    this.#at += bytes;
    while (this.#at >= this.#blockEnd) {
      const next = this.buffer.take();
      this.#blocks.link(this.#blockEnd / blockBytes - 1, next);
      this.#at += next * blockBytes - this.#blockEnd;
      this.#blockEnd = (next + 1) * blockBytes;
    }
  }

  /** True if the worker is idle and enough bytes are unpublished to be worth a write. */
  get isWaitedFor(): boolean {
    return this.#written - this.#published >= EARLY_PUBLISH_BYTES && Atomics.load(this.#ints, CONTROL.sleeping) === 1;
  }

  /** Makes everything written so far visible to the worker. */
  publish(): void {
    if (this.#published === this.#written) return;
    this.#published = this.#written;
    Atomics.store(this.#ints, CONTROL.published, this.#written | 0);
    this.wake();
  }

  wake(): void {
    Atomics.add(this.#ints, CONTROL.wake, 1);
    if (Atomics.load(this.#ints, CONTROL.sleeping) === 1) Atomics.notify(this.#ints, CONTROL.wake);
  }

  mailSent(): void {
    Atomics.add(this.#ints, CONTROL.mail, 1);
    this.wake();
  }

  /** Gives up all but the last `left` bytes. */
  consumed(left: number): void {
    const blocks = this.#blocks;
    while (this.#unsettled > left) {
      const block = blocks.blockAt(this.#oldest);
      const run = blocks.runAt(this.#oldest, this.#unsettled - left);
      this.#unsettled -= run;
      this.#oldest = blocks.after(this.#oldest, run);
      if (blocks.blockAt(this.#oldest) !== block) this.buffer.leave(block);
    }
  }

  /**
   * Copies the worker's progress to `into` if it has changed.
   * @returns false if it is unchanged, or if the worker is updating it, in which case a notification follows
   */
  look(into: Progress): boolean {
    const ints = this.#ints;
    const turn = Atomics.load(ints, CONTROL.turn);
    if (turn === into.turn || (turn & 1) === 1) return false;
    const behind = (this.#written - Atomics.load(ints, CONTROL.durable)) | 0;
    const sequence = Atomics.load(ints, CONTROL.sequence);
    const offset = Atomics.load(ints, CONTROL.offset);
    if (Atomics.load(ints, CONTROL.turn) !== turn) return false;
    into.turn = turn;
    into.behind = behind;
    into.sequence = sequence;
    into.offset = offset;
    return true;
  }

  /** Re-enables progress notifications. The caller must poll once more afterwards. */
  listenAgain(): void {
    Atomics.store(this.#ints, CONTROL.told, 0);
  }

  mark(): { readonly published: number; readonly address: number } {
    return { published: this.#written | 0, address: this.#at };
  }
}
