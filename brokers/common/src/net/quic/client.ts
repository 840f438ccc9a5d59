import type { Clock } from '@robustmq/core';
import type { Deadline, DeadlineSweep } from '../deadline-sweep.ts';
import { HANDSHAKE_TIMEOUT_MS } from '../listener-types.ts';
import type { QuicConnection } from './connection.ts';
import type { LibrarySession, LibraryStream } from './library.ts';

/** Closing discards unsent data, so the last packets get this long to leave. */
export const LAST_PACKETS_MS = 250;

/** The lifetime of one QUIC connection: its handshake timeout and its closing. */
export class QuicClient implements Deadline {
  /** When the handshake times out. */
  readonly dueAt: number;
  /** Set once the handshake has completed and the client is accepted. */
  connection: QuicConnection | undefined;
  /** Why we closed the connection, if we did. */
  closeReason: string | undefined;
  readonly #session: LibrarySession;
  readonly #clock: Clock;
  readonly #sweep: DeadlineSweep;
  #isClosed = false;

  constructor(session: LibrarySession, clock: Clock, sweep: DeadlineSweep) {
    this.#session = session;
    this.#clock = clock;
    this.#sweep = sweep;
    this.dueAt = clock.monotonic() + HANDSHAKE_TIMEOUT_MS;
    sweep.add(this);
    session.once('close', () => {
      this.#isClosed = true;
      sweep.delete(this);
      this.connection?.peerClosed();
    });
  }

  serve(connection: QuicConnection): void {
    this.connection = connection;
    this.#sweep.delete(this);
    this.#session.on('stream', (stream: LibraryStream) => connection.accept(stream));
    connection.once('close', () => {
      if (this.#isClosed) return;
      if (connection.errored !== null) this.close(connection.errored.message);
      else if (connection.control === undefined) this.close('');
      else this.#clock.timer(LAST_PACKETS_MS, () => this.close(''));
    });
  }

  expired(): void {
    this.close('the QUIC handshake took too long');
  }

  /** The client receives the reason, with the application error code 1 unless the reason is empty. */
  close(reason: string): void {
    if (this.#isClosed || this.closeReason !== undefined) return;
    this.closeReason = reason;
    this.#sweep.delete(this);
    this.#session.close(reason === '' ? 0 : 1, reason);
    this.connection?.destroy(new Error(reason));
  }
}
