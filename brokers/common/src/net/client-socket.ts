import type { Duplex } from 'node:stream';
import { CorkedWriter } from './corked-writer.ts';

/**
 * A client's stream from any listener (TCP, TLS or WebSocket): coalesced writes, read flow control and the graceful
 * close. Each protocol decides when to pause, and how long the peer may take to disconnect.
 */
export class ClientSocket {
  readonly stream: Duplex;
  readonly writer: CorkedWriter;

  constructor(stream: Duplex) {
    this.stream = stream;
    this.writer = new CorkedWriter(stream);
  }

  /** Bytes not yet handed to the kernel. */
  get backlog(): number {
    return this.writer.backlog;
  }

  get isPaused(): boolean {
    return this.stream.isPaused();
  }

  /** Pauses or resumes reading. @returns false if it was already in that state */
  setPaused(isPaused: boolean): boolean {
    if (isPaused === this.stream.isPaused()) return false;
    if (isPaused) this.stream.pause();
    else this.stream.resume();
    return true;
  }

  /**
   * Sends pending writes and closes our side. Reading continues, and the caller must discard the input: closing a
   * socket with unread bytes resets it, and the peer may lose our last packets.
   */
  end(): void {
    this.writer.flush();
    // the stream may have ended by itself when the peer disconnected; a second end() would create a needless error
    if (!this.stream.writableEnded) this.stream.end();
    this.stream.resume();
  }

  destroy(): void {
    this.stream.destroy();
  }
}
