import type { Duplex } from 'node:stream';
import type { Clock } from '@robustmq/core';
import { Condition } from '@robustmq/core/internal/runtime';
import { ClientSocket } from '../net/client-socket.ts';

const FLUSH_BYTES = 65_536;
/** How long a client gets to read its last frames and disconnect. */
export const DISCONNECT_GRACE_MS = 1000;

/** Writes frames to a client, and tells writers when to wait. */
export class FrameSocket {
  readonly #socket: ClientSocket;
  readonly #isWebSocket: boolean;
  readonly #drained = new Condition();

  constructor(stream: Duplex, isWebSocket: boolean) {
    this.#socket = new ClientSocket(stream);
    this.#isWebSocket = isWebSocket;
    // the reader of the stream reports errors
    for (const event of ['drain', 'close', 'error']) stream.on(event, () => this.#drained.notifyAll());
  }

  get backlog(): number {
    return this.#socket.backlog;
  }

  /** Returns a promise while the client is not reading. */
  ready(): Promise<void> | undefined {
    return this.#socket.stream.writableNeedDrain ? this.#drained.wait() : undefined;
  }

  write(frame: Uint8Array): void {
    const { stream, writer } = this.#socket;
    if (!stream.writable) return;
    writer.write(frame);
    if (this.#isWebSocket || writer.backlog >= FLUSH_BYTES) writer.flush();
  }

  end(clock: Clock): void {
    if (this.#socket.stream.destroyed) return;
    this.#socket.end();
    const timer = clock.timer(DISCONNECT_GRACE_MS, () => this.destroy());
    this.#socket.stream.once('close', () => timer.cancel());
  }

  destroy(): void {
    this.#socket.destroy();
  }
}
