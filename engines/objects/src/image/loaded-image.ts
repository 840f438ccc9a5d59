import type { View } from '../read/run.ts';
import type { BlockIndex } from './block-index.ts';
import type { ImageFooter } from './format.ts';

/**
 * An image's footer and index, shared by its readers. Also records which blocks have passed their CRC check, and in
 * which buffers.
 */
export class LoadedImage {
  readonly footer: ImageFooter;
  readonly index: BlockIndex;
  /** Two entries per block: the serials of the buffers that held its start and its end, or -1 if it is unchecked. */
  readonly #checked: Float64Array;

  constructor(footer: ImageFooter, index: BlockIndex) {
    this.footer = footer;
    this.index = index;
    this.#checked = new Float64Array(index.count * 2).fill(-1);
  }

  /** Approximate memory usage. */
  get bytes(): number {
    return 512 + this.footer.indexBytes + this.index.count * 32;
  }

  isChecked(block: number, [first, last]: readonly [number, number]): boolean {
    return first >= 0 && this.#checked[block * 2] === first && this.#checked[block * 2 + 1] === last;
  }

  noteChecked(block: number, [first, last]: readonly [number, number]): void {
    this.#checked[block * 2] = first;
    this.#checked[block * 2 + 1] = last;
  }
}

/**
 * Returns the serials of the first and last buffer that hold [from, to) of the views, or -1 if the range spans more
 * than two.
 */
export function serialsOf(views: readonly View[], from: number, to: number): readonly [number, number] {
  let first = -1;
  let last = -1;
  let at = 0;
  for (const { bytes, serial } of views) {
    if (at >= to) break;
    at += bytes.length;
    if (at <= from || serial === last) continue;
    if (first !== -1 && last !== first) return [-1, -1];
    if (first === -1) first = serial;
    last = serial;
  }
  return [first, last];
}
