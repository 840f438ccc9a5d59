const MiB = 1024 * 1024;
/** Code, threads and the young generation. */
const FIXED_BYTES = 192 * MiB;
/** The allocator keeps freed memory, so buffers take up to twice their size. */
const ALLOCATED_FRACTION = 0.5;
const GARBAGE_FRACTION = 1 / 20;
/** A forced collection of a larger heap would pause the node for too long. */
const MAX_HEAP_BYTES = 128 * MiB;

/**
 * Decides when a node that nears its total must collect garbage. V8 alone collects in small steps and only above 224
 * MB, while buffers arrive at hundreds of MB a second.
 */
export class GarbageLimit {
  readonly #totalBytes: number;
  /** The lowest use since the last full collection. Buffers are freed a moment after it. */
  #liveBytes = 0;
  #hasTriedMinor = false;

  constructor(totalBytes: number) {
    this.#totalBytes = totalBytes;
  }

  /** Call often. @returns the collection to run now */
  check(heapBytes: number, bufferBytes: number): 'minor' | 'major' | undefined {
    const used = heapBytes + bufferBytes;
    this.#liveBytes = Math.min(this.#liveBytes, used);
    const limit = Math.max(
      ALLOCATED_FRACTION * (this.#totalBytes - FIXED_BYTES),
      this.#liveBytes + GARBAGE_FRACTION * this.#totalBytes,
    );
    const isDue = used > limit && heapBytes <= MAX_HEAP_BYTES;
    this.#hasTriedMinor = isDue && !this.#hasTriedMinor;
    if (!isDue) return undefined;
    if (this.#hasTriedMinor) return 'minor';
    this.#liveBytes = used;
    return 'major';
  }
}
