import type { Clock, Timer } from '@robustmq/core';
import type { LibraryServer, LibrarySession, LibraryStream } from './library.ts';
import { SLICE_BYTES } from './stream.ts';

/** How long a client may accept nothing while the buffer is full. */
const STALL_MS = 1000;
const RETRY_MS = 20;
/** A closed connection needs this long to release its part of the buffer. */
const RELEASE_MS = 250;

/**
 * Keeps stalled clients from blocking all others. The library has one send buffer of 4 MiB for all connections, and
 * data that a client does not accept stays in it. While it is full, the clients that have been stalled longest are
 * disconnected.
 */
export class SendBufferGuard {
  readonly #server: LibraryServer;
  readonly #clock: Clock;
  readonly #disconnect: (session: LibrarySession) => void;
  /** The streams whose client accepts no data, oldest first. */
  readonly #stalled = new Map<LibraryStream, { readonly session: LibrarySession; readonly since: number }>();
  /** Set from a refused write until the next check. */
  #timer: Timer | undefined;
  #releasedAt = 0;

  constructor(server: LibraryServer, clock: Clock, disconnect: (session: LibrarySession) => void) {
    this.#server = server;
    this.#clock = clock;
    this.#disconnect = disconnect;
  }

  watch(session: LibrarySession, stream: LibraryStream): void {
    // The library reports a stall some time after it began. Writing little per tick limits what is stuck by then.
    stream._nativeWriteWindow.highWaterMark = SLICE_BYTES;
    const { _doSend: send, _onNativeBlocked: blocked, _onNativeDrain: drained } = stream;
    stream._doSend = (data, fin) => {
      const accepted = send.call(stream, data, fin);
      if (accepted < data.length) this.#timer ??= this.#clock.timer(RETRY_MS, () => this.#check());
      return accepted;
    };
    stream._onNativeBlocked = () => {
      if (!this.#stalled.has(stream)) this.#stalled.set(stream, { session, since: this.#clock.monotonic() });
      blocked.call(stream);
    };
    stream._onNativeDrain = () => {
      this.#stalled.delete(stream);
      drained.call(stream);
    };
    stream.once('close', () => this.#stalled.delete(stream));
  }

  close(): void {
    this.#timer?.cancel();
  }

  #check(): void {
    this.#timer = undefined;
    // retries the refused writes, which the library does only once the buffer is half empty
    this.#server._onWriteReady({ connHandle: 0 });
    const now = this.#clock.monotonic();
    if (this.#timer === undefined || now < this.#releasedAt) return;
    this.#releasedAt = now + RELEASE_MS;
    const overdue = [...this.#stalled].filter(([, { since }]) => now - since >= STALL_MS);
    for (const [stream, { session }] of overdue.slice(0, Math.ceil(overdue.length / 2))) {
      this.#stalled.delete(stream);
      this.#disconnect(session);
    }
  }
}
