import { ChunkBuffer } from '@robustmq/broker-common/internal/net';
import { AmqpError } from '../../errors.ts';
import { FRAME_END, FRAME_HEAD_BYTES, FRAME_OVERHEAD } from './frame.ts';
import { Reader } from './reader.ts';

/** Splits received bytes into frames. Only a frame that spans chunks is copied. */
export class Framer {
  maxFrameBytes: number;
  /** Type and channel of the frame that {@link next} returned last. */
  type = 0;
  channel = 0;
  readonly #received = new ChunkBuffer();

  constructor(maxFrameBytes: number) {
    this.maxFrameBytes = maxFrameBytes;
  }

  push(chunk: Buffer): void {
    this.#received.push(chunk);
  }

  /**
   * @returns the payload of the next frame, if it is complete.
   * @throws FRAME_ERROR, after which frame boundaries are lost
   */
  next(): Reader | undefined {
    const received = this.#received;
    if (!received.gather(FRAME_HEAD_BYTES)) return undefined;
    const size = received.bytes.readUInt32BE(received.offset + 3);
    // compare only the payload size, as RabbitMQ does, because some clients apply the limit to the payload
    if (size > this.maxFrameBytes)
      throw new AmqpError('FRAME_ERROR', `a frame of ${size} bytes is larger than frame_max (${this.maxFrameBytes})`);
    if (!received.gather(size + FRAME_OVERHEAD)) return undefined;
    const { bytes, offset } = received;
    const from = offset + FRAME_HEAD_BYTES;
    if (bytes[from + size] !== FRAME_END)
      throw new AmqpError('FRAME_ERROR', 'a frame does not end where its size says');
    this.type = bytes[offset] ?? 0;
    this.channel = bytes.readUInt16BE(offset + 1);
    received.skip(size + FRAME_OVERHEAD);
    return new Reader(bytes, from, from + size);
  }
}
