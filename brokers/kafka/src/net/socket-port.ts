import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { ThreadSocket } from '@robustmq/broker-common/internal/net';
import { readDirectly } from '@robustmq/core/internal/runtime';
import type { Connection, ConnectionPort } from '../connection.ts';
import type { ResponseBuffers } from '../response-buffers.ts';
import type { Services } from '../services.ts';
import type { Flushable, TurnWriter } from './turn-writer.ts';

export type ClientStream = Socket | ThreadSocket;

const NO_BYTES = Buffer.alloc(0);
const NO_BUFFERS: readonly ResponseBuffers[] = [];

/** Adapts a TCP socket for a connection. Responses that are ready together share a write. Unread output is bounded. */
export class SocketPort implements ConnectionPort, Flushable {
  #socket: ClientStream;
  readonly #services: Services;
  readonly #writer: TurnWriter;
  #connection: Connection | undefined;
  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  #queuedHeld = 0;
  #queuedBuffers = NO_BUFFERS;
  /** Bytes that were passed to the socket and are still held in the output account. */
  #sentHeld = 0;
  #full = false;
  #ending = false;

  constructor(socket: ClientStream, services: Services, writer: TurnWriter) {
    this.#socket = socket;
    this.#services = services;
    this.#writer = writer;
  }

  /** Starts reading. @returns the connection's socket, which may differ from the accepted one */
  attach(connection: Connection): Duplex {
    this.#connection = connection;
    if (this.#socket instanceof ThreadSocket) {
      this.#socket.borrow = (chunk) => connection.receive(chunk, true);
      this.#socket.on('data', (chunk: Buffer) => connection.receive(chunk));
    } else this.#socket = readDirectly(this.#socket, connection);
    const stream: Duplex = this.#socket;
    return stream
      .on('drain', () => this.#drained())
      .on('error', () => connection.hungUp())
      .on('end', () => connection.hungUp())
      .on('close', () => {
        connection.hungUp();
        this.#releaseAll();
      });
  }

  write(parts: readonly Uint8Array[], heldBytes: number, isLast: boolean, buffers?: ResponseBuffers): void {
    const isFirst = this.#queue.length === 0;
    if (isFirst) this.#queue = parts.slice();
    else for (const part of parts) this.#queue.push(part);
    this.#queuedBytes = parts.reduce(addLength, this.#queuedBytes);
    this.#queuedHeld += heldBytes;
    if (buffers !== undefined && buffers.bytes > 0) this.#queuedBuffers = [...this.#queuedBuffers, buffers];
    // check immediately, because one turn can queue a hundred responses
    this.#checkFull();
    if (isFirst && isLast) this.flush();
    else if (isFirst) this.#writer.add(this);
  }

  setReading(reading: boolean): void {
    if (reading) this.#socket.resume();
    else this.#socket.pause();
  }

  close(flush: boolean): void {
    this.#ending = true;
    if (!flush) this.#socket.destroy();
    else if (this.#queue.length === 0) this.#end();
  }

  flush(): void {
    const parts = this.#queue;
    const bytes = this.#queuedBytes;
    const held = this.#queuedHeld;
    const buffers = this.#queuedBuffers;
    this.#queue = [];
    this.#queuedBuffers = NO_BUFFERS;
    this.#queuedBytes = 0;
    this.#queuedHeld = 0;
    this.#sentHeld += held;
    if (this.#socket.destroyed) {
      this.#releaseAll();
      return;
    }
    this.#services.metrics.bytesOut.value += bytes;
    if (parts.length > 1) this.#socket.cork();
    for (const part of parts) this.#socket.write(part);
    this.#socket.uncork();
    // the kernel usually takes everything at once, and a callback costs more than the write
    if (this.#socket.writableLength === 0) this.#written(held, buffers);
    else if (held > 0) this.#socket.write(NO_BYTES, this.#written.bind(this, held, buffers));
    if (this.#ending) this.#end();
    else if (this.#full && !this.#socket.writableNeedDrain) this.#drained();
  }

  /** Writes complete in order, so the socket refers to none of these buffers any more. */
  #written(held: number, buffers: readonly ResponseBuffers[], error?: Error | null): void {
    if (error != null) return;
    this.#release(held);
    // a destroyed socket reports writes that it has not finished
    if (!this.#socket.destroyed) for (const one of buffers) one.release();
  }

  #checkFull(): void {
    const backlog = this.#queuedBytes + this.#socket.writableLength;
    const { output, settings } = this.#services;
    const limit = output.isFull && this.#queuedHeld > 0 ? 0 : settings.maxOutputBytesPerConnection;
    if (this.#full || backlog <= limit) return;
    this.#full = true;
    this.#connection?.outputFull(true);
  }

  #drained(): void {
    if (!this.#full || this.#queue.length > 0) return;
    this.#full = false;
    this.#connection?.outputFull(false);
  }

  /**
   * Closes after sending pending output. If the client does not read it, the connection's `expire` destroys the socket.
   */
  #end(): void {
    this.#socket.destroySoon();
  }

  #release(held: number): void {
    const released = Math.min(held, this.#sentHeld);
    this.#sentHeld -= released;
    this.#services.output.release(released);
  }

  /** Releases all pending output after the socket has closed. */
  #releaseAll(): void {
    this.#release(this.#sentHeld);
    this.#services.output.release(this.#queuedHeld);
    this.#queuedHeld = 0;
    this.#queuedBytes = 0;
    this.#queue = [];
    this.#queuedBuffers = NO_BUFFERS;
  }
}

function addLength(bytes: number, part: Uint8Array): number {
  return bytes + part.length;
}
