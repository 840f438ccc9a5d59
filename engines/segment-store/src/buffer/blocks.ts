/** The part of a log buffer that other threads get. */
export interface SharedBlocks {
  readonly memory: SharedArrayBuffer;
  /** For each block, the one in which the log continues. */
  readonly links: SharedArrayBuffer;
  readonly blockBytes: number;
}

/** Follows the log through the blocks of its buffer. An address is an offset in the buffer's memory. */
export class Blocks {
  readonly shared: SharedBlocks;
  readonly bytes: Buffer;
  readonly blockBytes: number;
  readonly #links: Int32Array;

  constructor(shared: SharedBlocks) {
    this.shared = shared;
    this.bytes = Buffer.from(shared.memory);
    this.blockBytes = shared.blockBytes;
    this.#links = new Int32Array(shared.links);
  }

  blockAt(address: number): number {
    return Math.floor(address / this.blockBytes);
  }

  /** How many of `length` bytes from `address` on are in its block. */
  runAt(address: number, length: number): number {
    return Math.min(length, (this.blockAt(address) + 1) * this.blockBytes - address);
  }

  /** The address that follows a run. */
  after(address: number, run: number): number {
    const block = this.blockAt(address);
    const isBlockEnd = address + run === (block + 1) * this.blockBytes;
    return isBlockEnd ? (this.#links[block] ?? 0) * this.blockBytes : address + run;
  }

  link(block: number, next: number): void {
    this.#links[block] = next;
  }
}
