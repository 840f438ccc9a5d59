import type { Socket } from 'node:net';
import { free, systemClock } from '@robustmq/core/internal/job-worker';
import { FRAME, type LinkEnd, type RelayLink } from './relay-link.ts';
import { CREDIT_BYTES, WINDOW_BYTES } from './window.ts';

/** How long a closed connection may take to hand its last bytes to the kernel. */
const LINGER_MS = 1000;
const MIN_FREED_BYTES = 4096;

/** The thread's end of a {@link ThreadSocket}. */
export class RelayedSocket implements LinkEnd {
  readonly #link: RelayLink;
  readonly #id: number;
  #socket: Socket;
  #credit = WINDOW_BYTES;
  #written = 0;
  #isCorked = false;

  /** Until {@link start}, it can only be closed. */
  constructor(link: RelayLink, id: number, accepted: Socket) {
    this.#link = link;
    this.#id = id;
    this.#socket = accepted;
    link.ends.set(id, this);
  }

  start(secured: Socket): void {
    this.#socket = secured;
    if (secured.destroyed) return void this.closed();
    // the event loop may still answer what came before the end
    secured.allowHalfOpen = true;
    secured
      .on('data', (chunk: Buffer) => {
        this.#forward(chunk);
        if (this.#credit <= 0) secured.pause();
      })
      .on('end', () => this.#link.signal(this.#id, FRAME.end))
      .on('finish', () => this.#link.signal(this.#id, FRAME.finished))
      // `close` follows
      .on('error', () => {})
      .on('close', () => {
        secured.removeAllListeners('data');
        for (let chunk = secured.read(); chunk !== null; chunk = secured.read()) this.#forward(chunk);
        this.closed();
      });
  }

  closed(): void {
    this.#link.ends.delete(this.#id);
    this.#link.signal(this.#id, FRAME.closed);
  }

  received(data: Buffer): void {
    const socket = this.#socket;
    if (!socket.writable) return;
    // the frames of one page share a system call
    if (!this.#isCorked) process.nextTick(() => this.#uncork());
    if (!this.#isCorked) socket.cork();
    this.#isCorked = true;
    const copy = Buffer.allocUnsafeSlow(data.length);
    data.copy(copy);
    socket.write(copy, this.#wrote.bind(this, copy));
  }

  signalled(kind: number, count: number): void {
    const socket = this.#socket;
    if (kind === FRAME.credit) {
      this.#credit += count;
      if (this.#credit > 0) socket.resume();
    } else if (kind === FRAME.end) socket.end();
    else if (kind !== FRAME.close) return;
    else if (socket.writableLength === 0) socket.destroy();
    else {
      socket.destroySoon();
      systemClock.timer(LINGER_MS, () => socket.destroy());
    }
  }

  #forward(chunk: Buffer): void {
    this.#link.send(this.#id, chunk, 0, chunk.length);
    this.#credit -= chunk.length;
    freeIfLarge(chunk);
  }

  #uncork(): void {
    this.#isCorked = false;
    this.#socket.uncork();
  }

  #wrote(copy: Buffer, error?: Error | null): void {
    if (error != null) return;
    this.#written += copy.length;
    freeIfLarge(copy);
    if (this.#written < CREDIT_BYTES) return;
    this.#link.signal(this.#id, FRAME.credit, this.#written);
    this.#written = 0;
  }
}

/** This thread allocates few objects, so the garbage collector would let tens of megabytes of buffers pile up. */
function freeIfLarge(bytes: Buffer): void {
  if (bytes.length >= MIN_FREED_BYTES && bytes.length === bytes.buffer.byteLength) free(bytes);
}
