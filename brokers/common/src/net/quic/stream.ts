import { type Duplex, Writable } from 'node:stream';
import { CorkedWriter } from '../corked-writer.ts';
import { chunkCost } from './unread-budget.ts';

/** The largest write to the library, whose send buffer is shared by all connections. */
export const SLICE_BYTES = 16_384;

/**
 * The size of the packet that starts at `at`. If its header is incomplete, any size beyond the end of `bytes`.
 * `at` is always within `bytes`.
 */
export type PacketSize = (bytes: Buffer, at: number) => number;

/** One stream of a QUIC connection: its incomplete input, and its output. */
export class QuicStream {
  readonly id: number;
  readonly writer: CorkedWriter;
  /** The memory that the incomplete input uses. */
  heldBytes = 0;
  /** No more input will arrive. */
  hasInputEnded = false;
  readonly #output: Writable;
  #chunks: Buffer[] = [];
  #length = 0;
  /** The input contains no whole packet until it has this length. */
  #needed = 1;

  /** @param written called when the library has accepted that many bytes */
  constructor(id: number, stream: Duplex, written: (bytes: number) => void) {
    this.id = id;
    const write = (bytes: Buffer, done: () => void): void => {
      let at = 0;
      for (; at + SLICE_BYTES < bytes.length; at += SLICE_BYTES) stream.write(bytes.subarray(at, at + SLICE_BYTES));
      stream.write(bytes.subarray(at), () => {
        done(); // after an error, the stream closes
        written(bytes.length);
      });
    };
    // the library has no vectored write, and each of its writes is a message to another thread
    this.#output = new Writable({
      write: (chunk: Buffer, _, done) => write(chunk, done),
      writev: (chunks, done) => write(Buffer.concat(chunks.map(({ chunk }) => chunk)), done),
      final: (done) => {
        stream.end();
        done();
      },
    });
    stream.once('close', () => this.#output.destroy());
    this.writer = new CorkedWriter(this.#output);
  }

  get isWritable(): boolean {
    return this.#output.writable;
  }

  /** Sends pending writes and ends our direction. */
  end(): void {
    this.writer.flush();
    if (this.isWritable) this.#output.end();
  }

  append(chunk: Buffer): void {
    // copied, because the chunk may be a small view of a large buffer
    this.#chunks.push(Buffer.from(chunk));
    this.#length += chunk.length;
    this.heldBytes += chunkCost(chunk);
  }

  /** Removes and returns the whole packets at the start of the input, if there are any. */
  takePackets(sizeOf: PacketSize): Buffer | undefined {
    if (this.#length < this.#needed) return undefined;
    const [first] = this.#chunks;
    const bytes = this.#chunks.length === 1 && first !== undefined ? first : Buffer.concat(this.#chunks, this.#length);
    this.discardInput();
    let at = 0;
    while (at < bytes.length) {
      const size = sizeOf(bytes, at);
      if (at + size > bytes.length) {
        this.append(bytes.subarray(at));
        this.#needed = size;
        break;
      }
      at += size;
    }
    return at === 0 ? undefined : bytes.subarray(0, at);
  }

  discardInput(): void {
    this.#chunks = [];
    this.#length = 0;
    this.#needed = 1;
    this.heldBytes = 0;
  }
}
