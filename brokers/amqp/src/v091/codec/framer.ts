import { AmqpError } from '../../errors.ts';
import { FRAME_END, FRAME_HEAD_BYTES, FRAME_OVERHEAD } from './frame.ts';
import { Reader } from './reader.ts';

const EMPTY: Buffer = Buffer.alloc(0);

/** Splits received bytes into frames. Only a frame that spans chunks is copied. */
export class Framer {
  maxFrameBytes: number;
  /** Type and channel of the frame that {@link next} returned last. */
  type = 0;
  channel = 0;
  #bytes = EMPTY;
  #at = 0;
  #queued: Buffer[] = [];
  #queuedBytes = 0;

  constructor(maxFrameBytes: number) {
    this.maxFrameBytes = maxFrameBytes;
  }

  push(chunk: Buffer): void {
    this.#queued.push(chunk);
    this.#queuedBytes += chunk.length;
  }

  /**
   * @returns the payload of the next frame, if it is complete.
   * @throws FRAME_ERROR, after which frame boundaries are lost
   */
  next(): Reader | undefined {
    if (!this.#gather(FRAME_HEAD_BYTES)) return undefined;
    const size = this.#bytes.readUInt32BE(this.#at + 3);
    // compare only the payload size, as RabbitMQ does, because some clients apply the limit to the payload
    if (size > this.maxFrameBytes)
      throw new AmqpError('FRAME_ERROR', `a frame of ${size} bytes is larger than frame_max (${this.maxFrameBytes})`);
    if (!this.#gather(size + FRAME_OVERHEAD)) return undefined;
    const bytes = this.#bytes;
    const from = this.#at + FRAME_HEAD_BYTES;
    if (bytes[from + size] !== FRAME_END)
      throw new AmqpError('FRAME_ERROR', 'a frame does not end where its size says');
    this.type = bytes[this.#at] ?? 0;
    this.channel = bytes.readUInt16BE(this.#at + 1);
    this.#at = from + size + 1;
    if (this.#at === bytes.length) {
      this.#bytes = EMPTY;
      this.#at = 0;
    }
    return new Reader(bytes, from, from + size);
  }

  /** Makes `length` bytes contiguous, if that many have arrived. */
  #gather(length: number): boolean {
    let missing = length - (this.#bytes.length - this.#at);
    if (missing <= 0) return true;
    if (missing > this.#queuedBytes) return false;
    if (missing === length && (this.#queued[0]?.length ?? 0) >= length) {
      this.#bytes = this.#queued.shift() ?? EMPTY;
      this.#queuedBytes -= this.#bytes.length;
      return true;
    }
    this.#queuedBytes -= missing;
    const parts = [this.#bytes.subarray(this.#at)];
    let used = 0;
    for (const chunk of this.#queued) {
      parts.push(chunk);
      if (chunk.length > missing) this.#queued[used] = chunk.subarray(missing);
      else used++;
      missing -= chunk.length;
      if (missing <= 0) break;
    }
    this.#queued.splice(0, used);
    this.#bytes = Buffer.concat(parts, length);
    this.#at = 0;
    return true;
  }
}
