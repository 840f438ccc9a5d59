import { isStorageError } from '@robustmq/core';
import { isDamage } from '../any-copy.ts';
import type { Pace } from '../replica/replica.ts';
import { type Disk, isSame, type SegmentRow } from '../rows.ts';
import type { KnownSegment } from '../segment-rows.ts';
import type { UpkeepOptions } from './upkeep.ts';

/** Each copy is read once in so long. */
const CHECK_MS = 14 * 24 * 3_600_000;
/** A damaged copy that could not be given up is looked at again after so long. */
const AGAIN_MS = 60_000;

/** Reads the sealed copies of this node from time to time, and gives up those that are damaged. */
export class Scrubber {
  readonly #options: UpkeepOptions;
  readonly #pace: Pace;
  /** By copy: when it is read next. */
  readonly #due = new Map<string, number>();
  readonly #damaged = new Set<string>();

  constructor(options: UpkeepOptions, pace: Pace) {
    this.#options = options;
    this.#pace = pace;
  }

  /** @returns false when the copy here was no good */
  async check({ id, row }: KnownSegment, isSuspect: boolean): Promise<boolean> {
    const { replica, rows, clock, members, random, logger } = this.#options;
    const { copy, base, end, term } = row;
    const here = { copy, storage: members.self.storage };
    const now = clock.monotonic();
    const due = this.#due.get(copy);
    if (due !== undefined && now < due && !isSuspect) return true;
    try {
      if (due === undefined) await replica.seal(here, { term, end });
      // first turns are spread over the whole time
      if (due === undefined && !isSuspect) this.#due.set(copy, now + random.next() * CHECK_MS);
      else {
        await replica.verify(here, { base, end }, this.#pace);
        this.#due.set(copy, now + CHECK_MS);
      }
      this.#damaged.delete(copy);
      return true;
    } catch (error) {
      if (!isDamage(error)) throw error;
      const known = await rows.get(id);
      // deleted since it was listed
      if (known?.row.copy !== copy) return true;
      logger.error({ segment: id, err: error }, 'the copy of a segment on this node is damaged');
      this.#due.set(copy, now + AGAIN_MS);
      this.#damaged.add(copy);
      const others = known.row.replicas.filter((disk) => !isSame(disk, members.self));
      // as long as no other is known to be good this one stays: a part of it may be worth something
      if (!(await this.#isAnyGood(row, others))) return false;
      if ((await rows.put(id, { ...known.row, replicas: others }, known.revision)) === undefined) return false;
      this.#due.delete(copy);
      this.#damaged.delete(copy);
      await replica.delete(here);
      return false;
    }
  }

  /** Whether a row still names this node for a copy that was found damaged. */
  isDamaged(copy: string): boolean {
    return this.#damaged.has(copy);
  }

  /** Forgets all other copies. */
  keep(copies: ReadonlySet<string>): void {
    for (const copy of this.#due.keys()) if (!copies.has(copy)) this.#due.delete(copy);
    for (const copy of this.#damaged) if (!copies.has(copy)) this.#damaged.delete(copy);
  }

  async #isAnyGood({ copy, base, end }: SegmentRow, disks: readonly Disk[]): Promise<boolean> {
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
