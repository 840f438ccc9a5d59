import type { DiskUse } from '@robustmq/core';

const GiB = 1024 ** 3;
/** A disk is nearly full if less than this share of its capacity, or less than {@link MIN_FREE_BYTES}, is free. */
const MIN_FREE_SHARE = 0.1;
const MIN_FREE_BYTES = GiB;
/** A nearly full disk needs this many times the minimum to leave that state, so that it does not flap. */
const RECOVERY_FACTOR = 1.25;

/** A node's disk use. Its capacity is `usedBytes + freeBytes`, which excludes other data on the same file system. */
export type Space = DiskUse;

export interface SpaceGaugeOptions {
  readonly reserveBytes: number;
  freeBytes(): Promise<number>;
}

/** Measures this node's disk use. */
export class SpaceGauge {
  usedBytes = 0;
  isPartial = true;
  isRebalancing = false;
  readonly #options: SpaceGaugeOptions;
  #freeBytes: number | undefined;
  #isNearlyFull = false;
  #measuring: Promise<void> | undefined;

  constructor(options: SpaceGaugeOptions) {
    this.#options = options;
  }

  /** The last measurement, or `undefined` if the file system does not report its free space. */
  get space(): Space | undefined {
    const { usedBytes, isPartial, isRebalancing } = this;
    if (this.#freeBytes === undefined) return undefined;
    return { usedBytes, freeBytes: this.#freeBytes, isNearlyFull: this.#isNearlyFull, isPartial, isRebalancing };
  }

  /** Never rejects. */
  measure(): Promise<void> {
    this.#measuring ??= this.#measure().finally(() => {
      this.#measuring = undefined;
    });
    return this.#measuring;
  }

  async #measure(): Promise<void> {
    const found = await this.#options.freeBytes().catch(() => undefined);
    if (found === undefined) return;
    const freeBytes = Math.max(0, found - this.#options.reserveBytes);
    const minimum = Math.max(MIN_FREE_BYTES, MIN_FREE_SHARE * (this.usedBytes + freeBytes));
    this.#freeBytes = freeBytes;
    this.#isNearlyFull = freeBytes < minimum * (this.#isNearlyFull ? RECOVERY_FACTOR : 1);
  }
}

export function usedRatio({ usedBytes, freeBytes }: Space): number {
  return usedBytes / Math.max(1, usedBytes + freeBytes);
}

/** How many bytes would have to move for both disks to be equally full. Negative if `to` is the fuller one. */
export function excessBytes(from: Space, to: Space): number {
  const usedBytes = from.usedBytes + to.usedBytes;
  const evenRatio = usedBytes / Math.max(1, usedBytes + from.freeBytes + to.freeBytes);
  return from.usedBytes - evenRatio * (from.usedBytes + from.freeBytes);
}
