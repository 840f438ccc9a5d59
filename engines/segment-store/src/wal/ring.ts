import { CONTROL, CONTROL_INTS } from './channel.ts';

/** Publish early at this many bytes, so that the worker writes while the main thread is still filling the ring. */
const EARLY_PUBLISH_BYTES = 24 * 1024;
/** From this size on, a faster copy outweighs the cost of a call into native code. */
const NATIVE_COPY_BYTES = 160;
/** Past this offset, an empty ring returns to its start, so that a light load makes little of its memory resident. */
const REWIND_BYTES = 256 * 1024;

/** A snapshot of the worker's progress. */
export interface Progress {
  turn: number;
  /** Bytes written to the ring that are not yet durable. */
  behind: number;
  sequence: number;
  offset: number;
}

/** The main thread's end of the ring buffer. Bytes are freed once the worker has made them durable. */
export class Ring {
  readonly memory: SharedArrayBuffer;
  readonly control: SharedArrayBuffer;
  readonly #bytes: Buffer;
  readonly #ints: Int32Array;
  /** The part of the memory in use. The OS does not back pages that were never written. */
  #size: number;
  #at = 0;
  #residentBytes = 0;
  #free: number;
  #written = 0;
  #published = 0;

  /** The ring starts at `bytes` and grows to `maxBytes` when a single write needs more. */
  constructor(bytes: number, maxBytes: number = bytes) {
    this.memory = new SharedArrayBuffer(maxBytes);
    this.control = new SharedArrayBuffer(4 * CONTROL_INTS);
    this.#bytes = Buffer.from(this.memory);
    this.#ints = new Int32Array(this.control);
    this.#size = bytes;
    this.#ints[CONTROL.ringBytes] = bytes;
    this.#free = bytes;
  }

  /** The part that has ever been written. */
  get residentBytes(): number {
    return this.#residentBytes;
  }

  get free(): number {
    return this.#free;
  }

  /** Whether `bytes` can be written now. The ring can grow only while it is empty. */
  fits(bytes: number): boolean {
    if (bytes <= this.#free) return true;
    if (this.#free < this.#size || bytes > this.#bytes.length) return false;
    // the worker has consumed everything, and reloads the size before it reads again
    this.#size = this.#bytes.length;
    this.#free = this.#size;
    Atomics.store(this.#ints, CONTROL.ringBytes, this.#size);
    return true;
  }

  /** The caller must have checked with `fits` that there is space. */
  write(from: Uint8Array): void {
    const untilWrap = this.#size - this.#at;
    if (from.length <= untilWrap) this.#copy(from, this.#at);
    else {
      this.#copy(from.subarray(0, untilWrap), this.#at);
      this.#copy(from.subarray(untilWrap), 0);
    }
    this.skip(from.length);
  }

  /**
   * `set` copies into shared memory with atomic operations, byte by byte unless source and target have the same
   * alignment. `fill` with a value of the range's length is a plain `memcpy`.
   */
  #copy(from: Uint8Array, at: number): void {
    this.#residentBytes = Math.max(this.#residentBytes, at + from.length);
    if (from.length < NATIVE_COPY_BYTES) this.#bytes.set(from, at);
    else this.#bytes.fill(from, at, at + from.length);
  }

  skip(bytes: number): void {
    this.#at += bytes;
    if (this.#at >= this.#size) this.#at -= this.#size;
    this.#free -= bytes;
    this.#written += bytes;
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

  /** Frees all but the last `left` bytes. */
  consumed(left: number): void {
    this.#free = this.#size - left;
    if (left > 0 || this.#at < REWIND_BYTES) return;
    this.#at = 0;
    Atomics.store(this.#ints, CONTROL.rewound, 1);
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

  mark(): { readonly published: number; readonly ringOffset: number } {
    return { published: this.#written | 0, ringOffset: this.#at };
  }
}
