import type { Duplex } from 'node:stream';
import type { Clock, Timer } from '@robustmq/core';
import { isSocket } from '../net/threads/thread-socket.ts';

const CHECK_INTERVAL_MS = 500;
const READ_AHEAD_BYTES = 1_048_576;
/** Not taken from the node's memory budget, because the blocked sessions may be waiting for that memory. */
const MAX_READING_AHEAD = 16;
const EMPTY: Buffer = Buffer.alloc(0);

/** Notices that a client has left, even while its session is blocked and the stream has unread data. */
export class DisconnectWatch {
  readonly #stream: Duplex;
  readonly #clock: Clock;
  readonly #readingAhead: Set<DisconnectWatch>;
  /** No public member tells that the peer has closed before all data is read, or changes the buffer's limit. */
  readonly #state: { readonly ended: boolean; highWaterMark: number };
  readonly #usualBytes: number;
  #timer: Timer | undefined;

  /** @param readingAhead shared by the connections of a broker */
  constructor(stream: Duplex, clock: Clock, readingAhead: Set<DisconnectWatch>, left: () => void) {
    this.#stream = stream;
    this.#clock = clock;
    this.#readingAhead = readingAhead;
    this.#state = Reflect.get(stream, '_readableState');
    this.#usualBytes = stream.readableHighWaterMark;
    for (const event of ['end', 'close']) stream.once(event, left);
    stream.on('readable', () => {
      if (this.#state.ended) left();
    });
  }

  /** The session begins to handle a chunk. */
  busy(): void {
    // a stream returns what was read ahead one chunk at a time, and it counts until the usual amount is left
    if (this.#stream.readableLength <= this.#usualBytes) this.#readingAhead.delete(this);
    this.#checkLater();
  }

  idle(): void {
    this.#timer?.cancel();
    this.#state.highWaterMark = this.#usualBytes;
  }

  close(): void {
    this.idle();
    this.#readingAhead.delete(this);
  }

  #checkLater(): void {
    this.#timer = this.#clock.timer(CHECK_INTERVAL_MS, () => this.#check());
  }

  #check(): void {
    const stream = this.#stream;
    if (stream.destroyed || this.#state.ended) return;
    this.#checkLater();
    if (stream.readableLength < this.#state.highWaterMark) return;
    const mayReadAhead = this.#readingAhead.has(this) || this.#readingAhead.size < MAX_READING_AHEAD;
    if (mayReadAhead && stream.readableLength < READ_AHEAD_BYTES) {
      this.#readingAhead.add(this);
      this.#state.highWaterMark = READ_AHEAD_BYTES;
      stream.read(0);
    } else if (isSocket(stream) && stream.writable && stream.writableLength === 0) {
      // this sends nothing, but fails once the peer or TCP keepalive has reset the connection
      stream.write(EMPTY);
    }
  }
}
