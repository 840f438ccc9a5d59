import { otherProtocolHint } from '@robustmq/broker-common/internal/net';
import { type FramePool, MIN_POOLED_BYTES } from '@robustmq/core/internal/runtime';
import { KafkaProtocolError } from './errors.ts';

/** The API key, API version and correlation id that follow the size in every request. */
export const MIN_REQUEST_BYTES = 8;

/**
 * This much of a larger request must arrive before memory is reserved for the rest, so a size prefix alone reserves
 * nothing.
 */
export const ADMISSION_BYTES = 65_536;

/**
 * Splits a connection's byte stream into frames: `int32 size, size bytes`. A small frame within one chunk is a view of
 * that chunk. Other frames are copied once into their own buffer. Large frames are copied as they arrive, so they are
 * never in memory twice.
 */
export class Frames {
  readonly #maxBytes: number;
  readonly #pool: FramePool;
  #chunks: Buffer[] = [];
  /** The memory of the last chunk, if it is only borrowed. */
  #borrowed: ArrayBufferLike | undefined;
  #available = 0;
  /** The size of the current frame once known, and whether memory is reserved for it. */
  #size: number | undefined;
  #admitted = false;
  /** The buffer of a partly received large frame, and how much of it is filled. */
  #body: Buffer | undefined;
  #filled = 0;

  constructor(maxBytes: number, pool: FramePool) {
    this.#maxBytes = maxBytes;
    this.#pool = pool;
  }

  /** The memory of a borrowed chunk must stay unchanged until {@link copyBorrowed} is called. */
  push(chunk: Buffer, isBorrowed = false): void {
    if (isBorrowed) this.#borrowed = chunk.buffer;
    this.#available += chunk.length;
    this.#add(chunk);
  }

  /** Copies the rest of a borrowed chunk, so that its owner can reuse the memory. */
  copyBorrowed(): void {
    const last = this.#chunks.at(-1);
    if (last !== undefined && last.buffer === this.#borrowed) this.#chunks[this.#chunks.length - 1] = Buffer.from(last);
    this.#borrowed = undefined;
  }

  /** The unfilled part of a large frame's buffer. Never empty, because reading into an empty buffer fails. */
  get room(): Buffer | undefined {
    return this.#filled === this.#body?.length ? undefined : this.#body?.subarray(this.#filled);
  }

  /** Records that this many bytes were written into {@link room}. */
  filled(bytes: number): void {
    this.#available += bytes;
    this.#filled += bytes;
  }

  /** True while a frame or its size prefix is partly received. */
  get partial(): boolean {
    return this.#available > 0 || this.#size !== undefined;
  }

  /** Bytes received but not yet consumed. */
  get availableBytes(): number {
    return this.#available;
  }

  /** The size of the current frame, or 0 if not known yet. */
  get expectedBytes(): number {
    return this.#size ?? 0;
  }

  /**
   * Returns the next frame without its size prefix. Once the frame or its first {@link ADMISSION_BYTES} have arrived,
   * each call asks `admit` to reserve memory until it succeeds.
   * @returns `more` if bytes are missing, `full` if `admit` refused.
   * @throws KAFKA_FRAME_INVALID
   */
  next(
    admit: (bytes: number, apiKey: number) => boolean,
    minBytes: number = MIN_REQUEST_BYTES,
  ): Buffer | 'more' | 'full' {
    if (this.#size === undefined) {
      if (this.#available < 4) return 'more';
      this.#size = this.#check(this.#takeInt32(), minBytes);
    }
    if (!this.#admitted) {
      if (this.#available < Math.min(this.#size, ADMISSION_BYTES)) return 'more';
      if (!admit(this.#size, this.#size < 2 ? -1 : this.#peekInt16())) return 'full';
      this.#admitted = true;
    }
    if (this.#size >= MIN_POOLED_BYTES) this.#gather(this.#size);
    else this.copyBorrowed();
    if (this.#available < this.#size) return 'more';
    const frame = this.#takeBody() ?? this.#take(this.#size);
    this.#size = undefined;
    this.#admitted = false;
    return frame;
  }

  /**
   * Moves the buffered part of this frame into its own buffer. The OS commits the buffer's pages only when they are
   * written.
   */
  #gather(size: number): void {
    if (this.#body !== undefined) return;
    this.#body = this.#pool.take(size);
    this.#filled = 0;
    for (const chunk of this.#chunks.splice(0)) this.#add(chunk);
  }

  /** Fills the frame's buffer, if it has one, and queues the rest of the chunk. */
  #add(chunk: Buffer): void {
    const used = this.#body === undefined ? 0 : chunk.copy(this.#body, this.#filled);
    this.#filled += used;
    if (used < chunk.length) this.#chunks.push(used === 0 ? chunk : chunk.subarray(used));
  }

  #takeBody(): Buffer | undefined {
    const body = this.#body;
    this.#body = undefined;
    this.#available -= body?.length ?? 0;
    return body;
  }

  /** Reads two bytes without consuming them. The caller ensures that they have arrived. */
  #peekInt16(): number {
    const [head, next] = this.#chunks;
    if (head === undefined) return 0;
    return head.length >= 2 || next === undefined ? head.readInt16BE() : ((head[0] ?? 0) << 8) | (next[0] ?? 0);
  }

  #check(size: number, minBytes: number): number {
    if (size >= minBytes && size <= this.#maxBytes) return size;
    throw new KafkaProtocolError(
      'KAFKA_FRAME_INVALID',
      size > this.#maxBytes
        ? `a request of ${size} bytes, the limit is ${this.#maxBytes}`
        : `a request of ${size} bytes, the minimum is ${minBytes}`,
      {
        hint:
          otherProtocolHint(size >>> 24) ??
          'Raise maxRequestBytes if this was a client with large batches; otherwise it does not speak Kafka',
      },
    );
  }

  #takeInt32(): number {
    const head = this.#chunks[0];
    if (head === undefined || head.length <= 4) return this.#take(4).readInt32BE();
    this.#available -= 4;
    this.#chunks[0] = head.subarray(4);
    return head.readInt32BE();
  }

  #take(length: number): Buffer {
    this.#available -= length;
    const head = this.#chunks[0];
    if (head !== undefined && head.length >= length) {
      if (head.length === length) this.#chunks.shift();
      else this.#chunks[0] = head.subarray(length);
      return head.length === length ? head : head.subarray(0, length);
    }
    const joined = Buffer.allocUnsafeSlow(length);
    let filled = 0;
    let used = 0;
    for (const chunk of this.#chunks) {
      const taken = Math.min(chunk.length, length - filled);
      chunk.copy(joined, filled, 0, taken);
      filled += taken;
      if (taken < chunk.length) {
        this.#chunks[used] = chunk.subarray(taken);
        break;
      }
      used++;
      if (filled === length) break;
    }
    this.#chunks.splice(0, used);
    return joined;
  }
}
