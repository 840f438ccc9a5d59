import type { Writable } from 'node:stream';
import { isSocket } from './threads/thread-socket.ts';

/** Up to this size, copying into one buffer is cheaper than a vectored write of small ones. */
const JOIN_BYTES = 65_536;
const MIN_PAGE_BYTES = 256;

/** Collects the writes to a socket that one event causes, and flushes them with one system call. */
export class CorkedWriter {
  readonly #socket: Writable;
  #chunks: Uint8Array[] = [];
  #bytes = 0;
  /** The buffer in which small packets are assembled: see {@link claim}. */
  page: Buffer = NO_PAGE;
  #used = 0;
  /** Sized from the previous flush, since the next is likely to be similar. */
  #pageBytes = MIN_PAGE_BYTES;

  constructor(socket: Writable) {
    this.#socket = socket;
  }

  /** Bytes not yet handed to the kernel. */
  get backlog(): number {
    return this.#bytes + this.#socket.writableLength;
  }

  write(chunk: Uint8Array): void {
    this.#addPendingBytes(chunk.length);
    this.#endPage();
    this.#chunks.push(chunk);
  }

  /**
   * Reserves bytes after what was written.
   * @returns their position in {@link page}, which the caller must fill immediately
   */
  claim(bytes: number): number {
    this.#addPendingBytes(bytes);
    if (this.page.length - this.#used < bytes) {
      this.#endPage();
      this.#pageBytes = Math.min(2 * this.#pageBytes, JOIN_BYTES);
      this.page = Buffer.allocUnsafe(Math.max(this.#pageBytes, bytes));
    }
    const at = this.#used;
    this.#used += bytes;
    return at;
  }

  flush(): void {
    this.#endPage();
    const chunks = this.#chunks;
    const bytes = this.#bytes;
    this.#chunks = [];
    this.#bytes = 0;
    this.#pageBytes = Math.min(Math.max(bytes >> 1, MIN_PAGE_BYTES), JOIN_BYTES);
    if (chunks.length === 0 || this.#socket.destroyed || this.#socket.writableEnded) return;
    if (chunks.length === 1 && chunks[0] !== undefined) this.#socket.write(chunks[0]);
    else if (bytes <= JOIN_BYTES) writeJoined(this.#socket, chunks, bytes);
    else {
      this.#socket.cork();
      for (const chunk of chunks) this.#socket.write(chunk);
      this.#socket.uncork();
    }
  }

  /** Flushes with a single write, which a WebSocket stream sends as one message. */
  flushAsOne(): void {
    this.#endPage();
    if (this.#chunks.length > 1) this.#chunks = [Buffer.concat(this.#chunks, this.#bytes)];
    this.flush();
  }

  #addPendingBytes(bytes: number): void {
    if (this.#bytes === 0) scheduleFlush(this);
    this.#bytes += bytes;
  }

  #endPage(): void {
    if (this.#used > 0) this.#chunks.push(this.page.subarray(0, this.#used));
    this.page = NO_PAGE;
    this.#used = 0;
  }
}

/**
 * A buffer shared by all sockets for joining chunks. The kernel nearly always accepts a write immediately, so the space
 * is reused and V8 need not collect a buffer per write.
 */
let joined = Buffer.allocUnsafeSlow(4 * JOIN_BYTES);
let joinedOffset = 0;

function writeJoined(socket: Writable, chunks: readonly Uint8Array[], bytes: number): void {
  // other streams do not reveal when they are done with a buffer
  if (!isSocket(socket)) {
    socket.write(Buffer.concat(chunks, bytes));
    return;
  }
  if (joined.length - joinedOffset < bytes) {
    joined = Buffer.allocUnsafeSlow(4 * JOIN_BYTES);
    joinedOffset = 0;
  }
  let at = joinedOffset;
  for (const chunk of chunks) {
    joined.set(chunk, at);
    at += chunk.length;
  }
  socket.write(joined.subarray(joinedOffset, at));
  if (socket.writableLength > 0) joinedOffset = at;
}

const NO_PAGE = Buffer.alloc(0);
let writersToFlush: CorkedWriter[] = [];

function scheduleFlush(writer: CorkedWriter): void {
  if (writersToFlush.push(writer) > 1) return;
  // runs after everything that the event caused, including promise continuations, and before the next event
  queueMicrotask(() => process.nextTick(flushAll));
}

function flushAll(): void {
  const writers = writersToFlush;
  writersToFlush = [];
  for (const each of writers) each.flush();
}
