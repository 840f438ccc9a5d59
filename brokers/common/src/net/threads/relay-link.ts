/**
 * Carries many byte streams between two threads. What all streams send in one turn of the event loop shares a page,
 * which is transferred, and comes back for reuse. A page is a sequence of frames, in little-endian:
 *
 *     stream u32 | kind u8 | count u24 | `count` bytes, if the kind is `data`
 */

export const FRAME = { data: 0, credit: 1, end: 2, finished: 3, close: 4, closed: 5 } as const;
export type FrameKind = (typeof FRAME)[keyof typeof FRAME];

export interface Pages {
  readonly page: ArrayBuffer | undefined;
  readonly bytes: number;
  readonly returned: readonly ArrayBuffer[];
}

export interface LinkEnd {
  /** `data` is valid only during the call. */
  received(data: Buffer): void;
  signalled(kind: number, count: number): void;
}

const HEADER_BYTES = 8;
const PAGE_BYTES = 128 * 1024;
/** Pages go back with the next message, or in one of their own once there are this many. */
const MAX_READ_PAGES = 4;
const MAX_FREE_PAGES = 16;

export class RelayLink {
  readonly ends: Map<number, LinkEnd> = new Map();
  readonly #post: (pages: Pages, transfer: ArrayBuffer[]) => void;
  readonly #free: ArrayBuffer[] = [];
  #read: ArrayBuffer[] = [];
  #page: Buffer<ArrayBuffer> | undefined;
  #used = 0;
  #isScheduled = false;

  constructor(post: (pages: Pages, transfer: ArrayBuffer[]) => void) {
    this.#post = post;
  }

  signal(stream: number, kind: FrameKind, count = 0): void {
    this.#writeHeader(this.#pageWithRoom(), stream, kind, count);
  }

  /** Copies `data` from `start` to `end`. */
  send(stream: number, data: Buffer, start: number, end: number): void {
    let at = start;
    do {
      const page = this.#pageWithRoom();
      const bytes = Math.min(end - at, PAGE_BYTES - this.#used - HEADER_BYTES);
      this.#writeHeader(page, stream, FRAME.data, bytes);
      this.#used += data.copy(page, this.#used, at, at + bytes);
      at += bytes;
    } while (at < end);
  }

  receive({ page, bytes, returned }: Pages): void {
    this.#free.push(...returned.slice(0, MAX_FREE_PAGES - this.#free.length));
    if (page === undefined) return;
    const frames = Buffer.from(page, 0, bytes);
    for (let at = 0; at < bytes;) {
      const end = this.ends.get(frames.readUInt32LE(at));
      const kind = frames.readUInt8(at + 4);
      const count = frames.readUIntLE(at + 5, 3);
      const start = at + HEADER_BYTES;
      at = kind === FRAME.data ? start + count : start;
      if (kind === FRAME.data) end?.received(frames.subarray(start, at));
      else end?.signalled(kind, count);
    }
    if (this.#read.push(page) >= MAX_READ_PAGES) this.#schedule();
  }

  flush(): void {
    const [page, bytes, returned] = [this.#page?.buffer, this.#used, this.#read];
    if (page === undefined && returned.length < MAX_READ_PAGES) return;
    this.#page = undefined;
    this.#used = 0;
    this.#read = [];
    this.#post({ page, bytes, returned }, page === undefined ? returned : [page, ...returned]);
  }

  #pageWithRoom(): Buffer {
    if (this.#used + HEADER_BYTES >= PAGE_BYTES) this.flush();
    this.#schedule();
    this.#page ??= Buffer.from(this.#free.pop() ?? Buffer.allocUnsafeSlow(PAGE_BYTES).buffer);
    return this.#page;
  }

  #writeHeader(page: Buffer, stream: number, kind: FrameKind, count: number): void {
    page.writeUInt32LE(stream, this.#used);
    page.writeUInt8(kind, this.#used + 4);
    page.writeUIntLE(count, this.#used + 5, 3);
    this.#used += HEADER_BYTES;
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.flush();
    });
  }
}
