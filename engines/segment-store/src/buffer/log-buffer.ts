import { Blocks } from './blocks.ts';

export interface LogBufferSizes {
  readonly blockBytes: number;
  /** The most that can be in use. The OS backs only the blocks that were written. */
  readonly totalBytes: number;
  /** Kept blocks are reused once they exceed this size, or once `residentBytes` are touched. */
  readonly keptBytes: number;
  readonly residentBytes: number;
}

/**
 * The one place in memory for a store's appends. The write-ahead log, the segment files and readers are all served from
 * it. A block has three kinds of users:
 *
 * - The ring holds it until its entries are durable.
 * - Tails pin it until their bytes are in segment files.
 * - Tails keep it for a reader that is behind. Such a block is reused when memory is short, so a reader pins nothing.
 *
 * The block that was freed last is reused first, so a light load touches little memory.
 */
export class LogBuffer {
  readonly blocks: Blocks;
  /** Called when a block outside the ring was released, which the ring can now take. */
  onReleased: () => void = () => {};
  readonly #sizes: LogBufferSizes;
  readonly #count: number;
  readonly #inRing: Uint8Array;
  readonly #pins: Int32Array;
  readonly #keeps: Int32Array;
  /** The value of {@link takes} when each block was last taken. */
  readonly #takenAt: Float64Array;
  readonly #free: number[] = [];
  /** Blocks that are only kept, the oldest first. */
  readonly #kept = new Set<number>();
  #touched = 0;
  #pinned = 0;
  #takes = 0;

  constructor(sizes: LogBufferSizes) {
    const { blockBytes, totalBytes } = sizes;
    const count = Math.ceil(totalBytes / blockBytes);
    const [memory, links] = [new SharedArrayBuffer(count * blockBytes), new SharedArrayBuffer(4 * count)];
    this.blocks = new Blocks({ memory, links, blockBytes });
    this.#sizes = sizes;
    this.#count = count;
    this.#inRing = new Uint8Array(count);
    this.#pins = new Int32Array(count);
    this.#keeps = new Int32Array(count);
    this.#takenAt = new Float64Array(count);
  }

  /** The part that has ever been written. */
  get residentBytes(): number {
    return this.#touched * this.#sizes.blockBytes;
  }

  get pinnedBytes(): number {
    return this.#pinned * this.#sizes.blockBytes;
  }

  get keptBytes(): number {
    return this.#kept.size * this.#sizes.blockBytes;
  }

  /** The size of the blocks that {@link take} can return. */
  get availableBytes(): number {
    return (this.#count - this.#touched + this.#free.length + this.#kept.size) * this.#sizes.blockBytes;
  }

  /** How many times a block was taken. Remember it to ask {@link isUnchanged} later. */
  get takes(): number {
    return this.#takes;
  }

  isUnchanged(block: number, sinceTakes: number): boolean {
    return (this.#takenAt[block] ?? 0) <= sinceTakes;
  }

  /** Gives a block to the ring, or lends it for one write. */
  take(): number {
    const block = this.#free.pop() ?? this.#takeKept() ?? this.#touched++;
    // overwriting a block that is in use would corrupt data silently
    if (block >= this.#count || this.#isInUse(block)) throw new Error('the log buffer has no free block');
    this.#inRing[block] = 1;
    this.#keeps[block] = 0;
    this.#takenAt[block] = ++this.#takes;
    return block;
  }

  /** Ends {@link take}. The ring calls it when all entries in the block have settled. */
  leave(block: number): void {
    this.#inRing[block] = 0;
    this.#recycle(block);
  }

  pin(block: number): void {
    if (!this.#isInUse(block)) throw new Error('a free block of the log buffer cannot be pinned');
    if (add(this.#pins, block, 1) === 1) this.#pinned++;
  }

  unpin(block: number): void {
    if (add(this.#pins, block, -1) > 0) return;
    this.#pinned--;
    this.#recycle(block);
    this.onReleased();
  }

  /** The block must be pinned. */
  keep(block: number): void {
    add(this.#keeps, block, 1);
  }

  /** The block must be unchanged since {@link keep}. */
  unkeep(block: number): void {
    if (add(this.#keeps, block, -1) === 0 && this.#kept.delete(block)) this.#free.push(block);
  }

  #takeKept(): number | undefined {
    const { keptBytes, residentBytes } = this.#sizes;
    const mayGrow = this.keptBytes <= keptBytes && this.residentBytes < residentBytes && this.#touched < this.#count;
    const [oldest] = mayGrow ? [] : this.#kept;
    if (oldest !== undefined) this.#kept.delete(oldest);
    return oldest;
  }

  #recycle(block: number): void {
    if (this.#isInUse(block)) return;
    if (this.#keeps[block] === 0) this.#free.push(block);
    else this.#kept.add(block);
  }

  #isInUse(block: number): boolean {
    return this.#inRing[block] === 1 || this.#pins[block] !== 0;
  }
}

function add(counts: Int32Array, at: number, change: number): number {
  const count = (counts[at] ?? 0) + change;
  counts[at] = count;
  return count;
}
