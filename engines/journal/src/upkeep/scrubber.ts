import { isStorageError } from '@robustmq/core';
import { isDamage } from '../any-copy.ts';
import type { ByteThrottle } from '../replica/replica.ts';
import { type Disk, isSameDisk, type SegmentRow } from '../rows.ts';
import type { KnownSegment } from '../segment-rows.ts';
import type { UpkeepOptions } from './options.ts';

/** Each copy is verified once per interval. */
const SCRUB_INTERVAL_MS = 14 * 24 * 3_600_000;
/** Delay before rechecking a damaged copy that could not be discarded. */
const RETRY_MS = 60_000;

/** Periodically verifies this node's sealed copies and discards damaged ones. */
export class Scrubber {
  readonly #options: UpkeepOptions;
  readonly #pace: ByteThrottle;
  /** Per copy, the time of its next check. */
  readonly #nextCheckAt = new Map<string, number>();
  readonly #damaged = new Set<string>();

  constructor(options: UpkeepOptions, pace: ByteThrottle) {
    this.#options = options;
    this.#pace = pace;
  }

  /** @returns false if the local copy is damaged */
  async check({ id, row }: KnownSegment, isSuspect: boolean): Promise<boolean> {
    const { replica, rows, clock, members, random, logger } = this.#options;
    const { copy, base, end, term } = row;
    const localTarget = { copy, storage: members.self.storage };
    const now = clock.monotonic();
    const due = this.#nextCheckAt.get(copy);
    if (due !== undefined && now < due && !isSuspect) return true;
    try {
      if (due === undefined) await replica.seal(localTarget, { term, end });
      // spread the first checks over the whole interval
      if (due === undefined && !isSuspect) this.#nextCheckAt.set(copy, now + random.next() * SCRUB_INTERVAL_MS);
      else {
        await replica.verify(localTarget, { base, end }, this.#pace);
        this.#nextCheckAt.set(copy, now + SCRUB_INTERVAL_MS);
      }
      this.#damaged.delete(copy);
      return true;
    } catch (error) {
      if (!isDamage(error)) throw error;
      const known = await rows.get(id);
      // the segment was deleted after it was listed
      if (known?.row.copy !== copy) return true;
      logger.error({ segment: id, err: error }, 'the copy of a segment on this node is damaged');
      this.#nextCheckAt.set(copy, now + RETRY_MS);
      this.#damaged.add(copy);
      const others = known.row.replicas.filter((disk) => !isSameDisk(disk, members.self));
      // keep this copy until another is known to be intact: part of it may still be useful
      if (!(await this.#isAnyIntact(row, others))) return false;
      if ((await rows.put(id, { ...known.row, replicas: others }, known.revision)) === undefined) return false;
      this.#nextCheckAt.delete(copy);
      this.#damaged.delete(copy);
      await replica.delete(localTarget);
      return false;
    }
  }

  /** Whether the copy was found damaged and its row still lists this node. */
  isDamaged(copy: string): boolean {
    return this.#damaged.has(copy);
  }

  /** Discards the state of every copy that is not in `copies`. */
  retainOnly(copies: ReadonlySet<string>): void {
    for (const copy of this.#nextCheckAt.keys()) if (!copies.has(copy)) this.#nextCheckAt.delete(copy);
    for (const copy of this.#damaged) if (!copies.has(copy)) this.#damaged.delete(copy);
  }

  async #isAnyIntact({ copy, base, end }: SegmentRow, disks: readonly Disk[]): Promise<boolean> {
    const { members } = this.#options;
    for (const { node, storage } of disks)
      try {
        await members.of(node).verify({ copy, storage }, { base, end });
        return true;
      } catch (error) {
        if (!isStorageError(error)) throw error;
      }
    return false;
  }
}
