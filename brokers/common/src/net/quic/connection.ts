import { Duplex } from 'node:stream';
import type { LibraryStream } from './library.ts';
import { type PacketSize, QuicStream } from './stream.ts';
import { chunkCost, type UnreadBudget, type UnreadHolder } from './unread-budget.ts';

const CONTROL_STREAM_ID = 0;
/** Set in the id of a unidirectional stream (RFC 9000, section 2.1). */
const UNIDIRECTIONAL = 2;
/** Includes streams that the client has aborted before its login, which QUIC's own limit no longer counts. */
const MAX_TRACKED_STREAMS = 64;
/** As with a socket, `drain` follows only a backlog of at least this size. */
const DRAIN_BYTES = 65_536;

/**
 * The streams of a QUIC connection as one input. Each chunk holds whole packets of one stream, {@link source}, so a
 * stream that stalls within a packet does not delay the others. An empty chunk means that its stream has ended.
 * The client's first stream is the control stream, whose end is the end of the input. The others are data streams.
 *
 * Write to a stream's `writer`, not to this object. The event `progress` reports input that completed no packet, and
 * `error` a limit that the client has exceeded.
 */
export class QuicConnection extends Duplex implements UnreadHolder {
  isLoggedIn = false;
  /** The stream of the chunk that was emitted last. */
  source: QuicStream | undefined;
  #control: QuicStream | undefined;
  readonly #streams = new Set<QuicStream>();
  /** The data streams that wait for the login. */
  readonly #early = new Set<QuicStream>();
  readonly #sources = new WeakMap<Buffer, QuicStream>();
  readonly #budget: UnreadBudget;
  #sizeOf: PacketSize = (bytes, at) => bytes.length - at;
  #unreadBytes = 0;
  #hasInputEnded = false;
  #hasPeerClosed = false;
  #bytesSinceDrain = 0;
  #isDrainScheduled = false;

  constructor(budget: UnreadBudget) {
    // it stays open after both directions have ended, so that the client can read our last packets
    super({ readableObjectMode: true, autoDestroy: false });
    this.#budget = budget;
    this.on('error', () => {}); // 'close' follows
    this.once('end', () => this.#destroyIfDone());
  }

  /** Undefined until the client has sent data on it. */
  get control(): QuicStream | undefined {
    return this.#control;
  }

  /** Bytes that the library has not accepted yet, on all streams. */
  get backlog(): number {
    let bytes = 0;
    for (const { writer } of this.#streams) bytes += writer.backlog;
    return bytes;
  }

  /** Call it before adding other listeners for `data`, so that they see the chunk's `source`. */
  start(sizeOf: PacketSize): void {
    this.#sizeOf = sizeOf;
    this.on('data', (chunk: Buffer) => {
      this.source = this.#sources.get(chunk);
      this.#charge(-chunkCost(chunk));
    });
  }

  /** Raises the limit on unread bytes, and starts delivering the input of data streams. */
  loggedIn(): void {
    if (this.isLoggedIn) return;
    this.isLoggedIn = true;
    // not at once, because the caller may be in the middle of a chunk
    process.nextTick(() => {
      for (const stream of this.#early) {
        this.#early.delete(stream);
        this.#deliver(stream);
      }
    });
  }

  /** Adds a stream that the client has opened. */
  accept(raw: LibraryStream): void {
    if ((raw.id & UNIDIRECTIONAL) !== 0) this.destroy(new Error('the client opened a unidirectional stream'));
    if (this.#streams.size + this.#early.size >= MAX_TRACKED_STREAMS)
      this.destroy(new Error('the client opened too many streams'));
    if (this.destroyed) return;
    const stream = new QuicStream(raw.id, raw, (bytes) => this.#written(bytes));
    this.#streams.add(stream);
    if (raw.id === CONTROL_STREAM_ID) this.#control = stream;
    else if (!this.isLoggedIn) this.#early.add(stream);
    raw.on('data', (chunk: Buffer) => this.#onData(stream, chunk));
    raw.on('error', () => {}); // 'close' follows
    raw.once('end', () => this.#onEnd(stream));
    raw.once('close', () => {
      this.#streams.delete(stream);
      this.#onEnd(stream);
      this.#written(DRAIN_BYTES); // its backlog is gone
    });
    // emits the first data now: if the connection closes within this tick, the library discards it
    raw.read();
  }

  /** The QUIC connection is gone. Packets that have arrived are still delivered. */
  peerClosed(): void {
    this.#hasPeerClosed = true;
    this.#endInput();
    this.#destroyIfDone();
  }

  overflowed(reason: string): void {
    this.destroy(new Error(reason));
  }

  override _read(): void {}

  override _final(done: () => void): void {
    for (const stream of this.#streams) stream.end();
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#hasInputEnded = true;
    for (const stream of [...this.#streams, ...this.#early]) stream.discardInput();
    while (this.readableLength > 0 && this.read() !== null); // a destroyed stream emits nothing
    this.#budget.set(this, 0);
    done(error);
  }

  #onData(stream: QuicStream, chunk: Buffer): void {
    if (this.#hasInputEnded) return;
    const before = stream.heldBytes;
    stream.append(chunk);
    this.#charge(stream.heldBytes - before);
    if (!this.#early.has(stream)) this.#deliver(stream);
  }

  #onEnd(stream: QuicStream): void {
    if (stream.hasInputEnded) return;
    stream.hasInputEnded = true;
    if (stream === this.#control) this.#endInput();
    else if (!this.#early.has(stream)) this.#deliver(stream);
  }

  #deliver(stream: QuicStream): void {
    if (this.#hasInputEnded) return;
    const before = stream.heldBytes;
    const packets = stream.takePackets(this.#sizeOf);
    if (stream.hasInputEnded) stream.discardInput();
    this.#charge(stream.heldBytes - before);
    if (packets === undefined) this.emit('progress');
    else this.#push(stream, packets);
    if (stream.hasInputEnded) this.#push(stream, Buffer.alloc(0));
  }

  #push(stream: QuicStream, chunk: Buffer): void {
    this.#sources.set(chunk, stream);
    this.#charge(chunkCost(chunk));
    if (!this.#hasInputEnded) this.push(chunk);
  }

  #charge(bytes: number): void {
    this.#unreadBytes += bytes;
    if (!this.destroyed) this.#budget.set(this, this.#unreadBytes);
  }

  #endInput(): void {
    if (this.#hasInputEnded) return;
    this.#hasInputEnded = true;
    this.push(null);
  }

  #destroyIfDone(): void {
    if (this.#hasPeerClosed && this.readableEnded) this.destroy();
  }

  #written(bytes: number): void {
    this.#bytesSinceDrain += bytes;
    if (this.#isDrainScheduled) return;
    this.#isDrainScheduled = true;
    process.nextTick(() => {
      this.#isDrainScheduled = false;
      if (this.backlog > 0) return;
      const wasLarge = this.#bytesSinceDrain >= DRAIN_BYTES;
      this.#bytesSinceDrain = 0;
      if (wasLarge) this.emit('drain');
    });
  }
}
