import { crc32 } from 'node:zlib';
import type { SegmentId } from '@robustmq/core';

const BITS = 2 ** 22;

/**
 * A Bloom filter of the segments that have had files in a store, so that a new name need not be looked up on the disk.
 * It takes 512 KiB. After millions of segments without a restart, most names are looked up again.
 */
export class UsedNames {
  readonly #bits = new Uint8Array(BITS / 8);

  add(id: SegmentId): void {
    const bit = crc32(id) % BITS;
    this.#bits[bit >> 3] = (this.#bits[bit >> 3] ?? 0) | (1 << (bit & 7));
  }

  mayHave(id: SegmentId): boolean {
    const bit = crc32(id) % BITS;
    return ((this.#bits[bit >> 3] ?? 0) & (1 << (bit & 7))) !== 0;
  }
}
