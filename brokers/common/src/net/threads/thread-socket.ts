import { Socket } from 'node:net';
import { Duplex, type Writable } from 'node:stream';
import { unpooledCopy } from '@robustmq/core/internal/runtime';
import { FRAME, type LinkEnd, type RelayLink } from './relay-link.ts';
import { CREDIT_BYTES, WINDOW_BYTES } from './window.ts';

/** The callback of a stream's write. */
export type Done = (error?: Error | null) => void;

/** Whether writes go straight to a socket, on this thread or another. Those of WebSocket and QUIC streams do not. */
export function isSocket(stream: Writable): boolean {
  return stream instanceof Socket || stream instanceof ThreadSocket;
}

/**
 * The event loop's end of a connection whose socket is on another thread. Like a socket, it no longer refers to a
 * written buffer once `writableLength` is 0. However the client leaves, all that it has sent is delivered before `end`.
 */
export class ThreadSocket extends Duplex implements LinkEnd {
  /** Receives chunks instead of the `data` listeners while the stream flows. A chunk is valid only during the call. */
  borrow: ((chunk: Buffer) => void) | undefined;
  /** Undefined before {@link attach}, and once the socket has closed. */
  #link: RelayLink | undefined;
  #id = 0;
  #consumed = 0;
  #credit = WINDOW_BYTES;
  /** The write that waits for credit. */
  #writing: { readonly chunk: Buffer; readonly at: number; readonly done: Done } | undefined;
  #onFinished: Done | undefined;
  #onClosed: (() => void) | undefined;

  constructor() {
    super({ allowHalfOpen: false });
    // as for an accepted socket, an error ends only this connection
    this.on('error', () => {});
  }

  attach(link: RelayLink, id: number): void {
    this.#link = link;
    this.#id = id;
    link.ends.set(id, this);
  }

  /** Like that of a socket. */
  destroySoon(): void {
    if (this.writable) this.end();
    if (this.writableFinished) this.destroy();
    else this.once('finish', () => this.destroy());
  }

  received(data: Buffer): void {
    if (this.destroyed) return;
    this.#consumed += data.length;
    if (this.borrow !== undefined && this.readableFlowing && this.readableLength === 0) this.borrow(data);
    else if (!this.push(unpooledCopy(data))) return;
    this._read();
  }

  signalled(kind: number, count: number): void {
    if (kind === FRAME.credit) {
      this.#credit += count;
      this.#resumeWrite();
    } else if (kind === FRAME.end) this.#endInput();
    else if (kind === FRAME.finished) this.#finish();
    else if (kind === FRAME.closed) {
      this.#link?.ends.delete(this.#id);
      this.#link = undefined;
      this.#endInput();
      this.#resumeWrite();
      this.#finish();
      this.#onClosed?.();
    }
  }

  override _read(): void {
    if (this.#consumed < CREDIT_BYTES) return;
    this.#link?.signal(this.#id, FRAME.credit, this.#consumed);
    this.#consumed = 0;
  }

  override _write(chunk: Buffer, _encoding: string, done: Done): void {
    this.#send(chunk, 0, done);
  }

  override _final(done: Done): void {
    this.#onFinished = done;
    if (this.#link === undefined) this.#finish();
    else this.#link.signal(this.#id, FRAME.end);
  }

  /** `close` is emitted when the descriptor is free, because limits count until then. */
  override _destroy(error: Error | null, done: Done): void {
    if (this.#link === undefined) return void done(error);
    this.#onClosed = () => done(error);
    this.#link.signal(this.#id, FRAME.close);
  }

  #endInput(): void {
    this.push(null);
    // emits `end` even if the stream is paused, unless data is waiting
    this.read(0);
  }

  #send(chunk: Buffer, start: number, done: Done): void {
    if (this.#link === undefined || this.destroyed) return void done();
    const at = Math.min(chunk.length, start + this.#credit);
    // an empty write reaches the socket too, which finds a broken connection that way
    if (at > start || chunk.length === 0) this.#link.send(this.#id, chunk, start, at);
    this.#credit -= at - start;
    if (at === chunk.length) done();
    else this.#writing = { chunk, at, done };
  }

  #resumeWrite(): void {
    const writing = this.#writing;
    this.#writing = undefined;
    if (writing !== undefined) this.#send(writing.chunk, writing.at, writing.done);
  }

  #finish(): void {
    const done = this.#onFinished;
    this.#onFinished = undefined;
    done?.();
  }
}
