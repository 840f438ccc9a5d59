import type { Socket } from 'node:net';
import type { Clock, Counter, Timer } from '@robustmq/core';
import { MIN_POOLED_BYTES, readDirectly } from '@robustmq/core/internal/runtime';
import {
  type Body,
  bytesOf,
  encodeHeader,
  type Frame,
  HEADER_BYTES,
  joined,
  KIND,
  MAX_FRAME_BYTES,
  PART_BYTES,
  piecesOf,
} from './frame.ts';
import { FrameReader } from './frame-reader.ts';
import { ReadBuffers, receivePool } from './read-buffers.ts';

/** Maximum size of one message. */
export const MAX_MESSAGE_BYTES: number = 32 * 1024 * 1024;
/** Maximum total size of partly received messages. A peer that respects its own limits never exceeds it. */
const MAX_PARTIAL_BYTES = 3 * MAX_MESSAGE_BYTES;
const MAX_HELLO_BYTES = 4096;
/** Maximum bytes per socket write. */
const WRITE_BYTES = PART_BYTES;
/** Up to this size, copying into one pooled buffer is cheaper than a vectored write. */
const JOIN_BYTES = 4000;
const KEEPALIVE_MS = 5000;
/** Keepalive intervals without any data after which the peer is considered dead. */
const MAX_MISSED_KEEPALIVES = 3;
/** Cheaper than `queueMicrotask`, which makes an async resource for each call. */
const RESOLVED_PROMISE = Promise.resolve();

export interface Message {
  readonly kind: number;
  readonly version: number;
  readonly correlation: number;
  readonly body: Uint8Array;
}

export interface OutgoingMessage {
  readonly kind: number;
  readonly correlation: number;
  readonly body: Body;
  /** Called when the last part has been handed to the socket, so the peer may have received the message. */
  readonly sent?: () => void;
  /** Called when the message has left this process. */
  readonly flushed?: () => void;
}

interface Outgoing {
  readonly message: OutgoingMessage;
  readonly frames: readonly (readonly Uint8Array[])[];
  at: number;
}

export interface ConnectionOptions {
  readonly stream: Socket;
  /**
   * For a stream that a server accepted, which then reads into reused memory if possible. Returns whether the request
   * in these pieces will be given back to `receivePool`.
   */
  readonly isBorrowed?: (request: readonly Uint8Array[]) => boolean;
  readonly clock: Clock;
  readonly message: (message: Message) => void;
  /** Counts the bytes sent and received, excluding the overhead of TCP and TLS. */
  readonly traffic?: Counter | undefined;
  /** Called once. */
  readonly closed: (why: Error) => void;
}

/**
 * Exchanges messages over a stream. Large messages are split into parts and interleaved with others. A peer that is
 * silent for too long is disconnected.
 */
export class Connection {
  readonly #options: ConnectionOptions;
  readonly #stream: Socket;
  readonly #traffic: Counter;
  readonly #reader = new FrameReader(MAX_HELLO_BYTES);
  readonly #partial = new Map<number, { readonly kind: number; readonly pieces: Uint8Array[] }>();
  #partialBytes = 0;
  #version = 0;
  #queue: Outgoing[] = [];
  #queuedBytes = 0;
  #isWriteScheduled = false;
  #isClosed = false;
  #missedKeepalives = 0;
  /** Whether any bytes were received from the peer. */
  hasReceived = false;
  #keepAliveTimer: Timer;

  constructor(options: ConnectionOptions) {
    this.#options = options;
    this.#traffic = options.traffic ?? { value: 0 };
    const { clock } = options;
    const stream = options.isBorrowed
      ? this.#readIntoReusedMemory(options.stream)
      : options.stream.on('data', (chunk: Uint8Array) => this.#onData(chunk));
    this.#stream = stream;
    stream.on('drain', () => this.#write());
    stream.on('error', (error) => this.close(error));
    stream.on('end', () => this.close(new Error('the other end has closed the connection')));
    stream.on('close', () => this.close(new Error('the connection was cut')));
    this.#keepAliveTimer = clock.timer(KEEPALIVE_MS, () => this.#keepAlive());
  }

  /** Size of the messages not yet handed to the socket. */
  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  /** Call after the handshake. Large messages are allowed from then on. */
  open(version: number): void {
    this.#version = version;
    this.#reader.limit = MAX_FRAME_BYTES;
  }

  send(message: OutgoingMessage): void {
    if (this.#isClosed) return;
    this.#queue.push({ message, frames: splitIntoParts(message.body), at: 0 });
    this.#queuedBytes += bytesOf(message.body);
    if (this.#isWriteScheduled) return;
    this.#isWriteScheduled = true;
    // messages sent in the same tick share one write
    void RESOLVED_PROMISE.then(() => this.#write());
  }

  /** Withdraws a message that has not been fully handed to the socket. @returns false if it is too late */
  withdraw(correlation: number): boolean {
    const index = this.#queue.findIndex(({ message }) => message.correlation === correlation);
    const [found] = index < 0 ? [] : this.#queue.splice(index, 1);
    if (found === undefined) return false;
    this.#queuedBytes -= bytesOf(found.message.body);
    if (found.at > 0) this.send({ kind: KIND.cancel, correlation, body: [] });
    return true;
  }

  /** @param last a final message, sent first if that is possible without waiting */
  close(why: Error, last?: OutgoingMessage): void {
    if (this.#isClosed) return;
    const stream = this.#stream;
    if (last !== undefined) {
      this.#queue = [];
      this.send(last);
      this.#write();
    }
    this.#isClosed = true;
    this.#keepAliveTimer.cancel();
    this.#queue = [];
    this.#partial.clear();
    if (last === undefined) stream.destroy();
    else stream.end(() => stream.destroy());
    this.#options.closed(why);
  }

  #write(): void {
    this.#isWriteScheduled = false;
    const stream = this.#stream;
    while (this.#queue.length > 0 && !this.#isClosed && !stream.writableNeedDrain) {
      const pieces: Uint8Array[] = [];
      const flushed: (() => void)[] = [];
      let bytes = 0;
      for (let next = this.#queue[0]; next !== undefined && bytes < WRITE_BYTES; next = this.#queue[0]) {
        this.#queue.shift();
        bytes += this.#writePart(next, pieces);
        // let other messages go before its next part
        if (next.at < next.frames.length) this.#queue.push(next);
        else {
          const { message } = next;
          this.#queuedBytes -= bytesOf(message.body);
          message.sent?.();
          if (message.flushed !== undefined) flushed.push(message.flushed);
        }
      }
      const done = flushed.length === 0 ? undefined : (): void => flushed.forEach((callback) => void callback());
      if (bytes <= JOIN_BYTES) stream.write(joined(pieces), done);
      else {
        stream.cork();
        for (const [at, piece] of pieces.entries()) stream.write(piece, at === pieces.length - 1 ? done : undefined);
        stream.uncork();
      }
    }
  }

  #writePart(outgoing: Outgoing, into: Uint8Array[]): number {
    const frame = outgoing.frames[outgoing.at++] ?? [];
    const bytes = bytesOf(frame);
    const { message, frames, at } = outgoing;
    const { kind, correlation } = message;
    into.push(encodeHeader({ bytes, kind, more: at < frames.length, version: this.#version, correlation }), ...frame);
    this.#traffic.value += HEADER_BYTES + bytes;
    return bytes;
  }

  /** @returns the socket that replaces `accepted` */
  #readIntoReusedMemory(accepted: Socket): Socket {
    const buffers = new ReadBuffers();
    const stream = readDirectly(accepted, {
      get room() {
        return buffers.room;
      },
      filled: (bytes) => {
        this.#onData(buffers.filled(bytes));
        if (this.#reader.isEmpty && this.#partial.size === 0) buffers.reset();
      },
      // never a borrowed chunk, since there is always room
      receive: (chunk) => this.#onData(chunk),
    });
    // the server knows only the accepted socket, and destroys it when the node stops
    if (stream !== accepted) accepted.once('close', () => stream.destroy());
    return stream;
  }

  #onData(chunk: Uint8Array): void {
    this.#missedKeepalives = 0;
    this.hasReceived = true;
    this.#traffic.value += chunk.length;
    this.#reader.add(chunk);
    try {
      for (let frame = this.#nextFrame(); frame !== undefined; frame = this.#nextFrame()) this.#onFrame(frame);
    } catch (error) {
      this.close(error instanceof Error ? error : new Error(String(error)));
    }
  }

  #nextFrame(): Frame | undefined {
    return this.#isClosed ? undefined : this.#reader.next();
  }

  #onFrame(frame: Frame): void {
    const { kind, version, correlation, more, body } = frame;
    if (kind === KIND.alive) return;
    if (kind === KIND.cancel) this.#forget(correlation);
    const partial = this.#partial.get(correlation);
    if (partial === undefined && !more) {
      this.#options.message({ kind, version, correlation, body: this.#assemble(kind, body) });
      return;
    }
    if (partial !== undefined && partial.kind !== kind)
      throw new Error('parts of two different messages have the same correlation id');
    const pieces = partial?.pieces ?? [];
    // no spread: the pieces may exceed the argument limit
    for (const piece of body) pieces.push(piece);
    this.#partialBytes += frame.bytes;
    if (this.#version === 0 || this.#partialBytes > MAX_PARTIAL_BYTES)
      throw new Error('partial messages exceed the allowed size');
    if (more) {
      if (partial === undefined) this.#partial.set(correlation, { kind, pieces });
      return;
    }
    this.#forget(correlation);
    this.#options.message({ kind, version, correlation, body: this.#assemble(kind, pieces) });
  }

  /** Returns a message's body in memory that later reads do not overwrite. */
  #assemble(kind: number, pieces: readonly Uint8Array[]): Uint8Array {
    const { isBorrowed } = this.#options;
    if (isBorrowed === undefined) return joined(pieces);
    const bytes = bytesOf(pieces);
    if (kind !== KIND.request || bytes < MIN_POOLED_BYTES || !isBorrowed(pieces)) return Buffer.concat(pieces, bytes);
    const body = receivePool.take(bytes);
    let at = 0;
    for (const piece of pieces) {
      body.set(piece, at);
      at += piece.length;
    }
    return body;
  }

  #forget(correlation: number): void {
    const partial = this.#partial.get(correlation);
    if (partial === undefined) return;
    this.#partial.delete(correlation);
    this.#partialBytes -= bytesOf(partial.pieces);
  }

  /**
   * Sends a keepalive, or closes the connection if the peer has been silent for too long. It counts intervals instead
   * of elapsed time, so that a pause of this process is not blamed on the peer.
   */
  #keepAlive(): void {
    if (++this.#missedKeepalives > MAX_MISSED_KEEPALIVES) {
      this.close(new Error(`the other end has sent nothing for ${(MAX_MISSED_KEEPALIVES * KEEPALIVE_MS) / 1000} s`));
      return;
    }
    this.send({ kind: KIND.alive, correlation: 0, body: [] });
    this.#keepAliveTimer = this.#options.clock.timer(KEEPALIVE_MS, () => this.#keepAlive());
  }
}

/** Splits a body into frame bodies. An empty body yields one frame. */
function splitIntoParts(body: Body): readonly (readonly Uint8Array[])[] {
  const pieces = piecesOf(body);
  if (bytesOf(body) <= PART_BYTES) return [pieces];
  const parts: Uint8Array[][] = [];
  let part: Uint8Array[] = [];
  let capacity = PART_BYTES;
  for (const piece of pieces)
    for (let at = 0; at < piece.length;) {
      const taken = piece.subarray(at, at + capacity);
      part.push(taken);
      at += taken.length;
      capacity -= taken.length;
      if (capacity > 0) continue;
      parts.push(part);
      part = [];
      capacity = PART_BYTES;
    }
  if (part.length > 0) parts.push(part);
  return parts;
}
