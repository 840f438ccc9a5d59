import { isStorageError, type SegmentId } from '@robustmq/core';
import { isDamage } from '../any-copy.ts';
import { isAmong } from '../placement.ts';
import type { ByteThrottle } from '../replica/replica.ts';
import { type Disk, isSameDisk, type SegmentRow } from '../rows.ts';
import type { KnownSegment } from '../segment-rows.ts';
import type { UpkeepOptions } from './options.ts';

/** Each copy is verified once per interval. */
const SCRUB_INTERVAL_MS = 14 * 24 * 3_600_000;
/** How often the copies are searched for those that are due. */
const SCHEDULE_INTERVAL_MS = 600_000;
/** Delay before rechecking a damaged copy that could not be discarded. */
const RETRY_MS = 60_000;

/** A local copy that its segment's row lists. */
interface ListedCopy extends Pick<SegmentRow, 'copy' | 'base' | 'end' | 'term'> {
  /** 0 until the first check. */
  bytes: number;
  /** `undefined` until the first check, which seals the copy and does not read its records. */
  checkAt: number | undefined;
}

/** Tracks the copies that the rows list for this node, verifies them periodically and discards damaged ones. */
export class Scrubber {
  /** Total size of the sealed copies that have had their first check. */
  bytes = 0;
  /** The copy names of the segments that are not sealed yet. */
  readonly open: Map<SegmentId, string> = new Map();
  /** Sealed copies that are unchecked, damaged or due to be verified. */
  readonly pending: Set<SegmentId> = new Set();
  readonly #options: UpkeepOptions;
  readonly #pace: ByteThrottle;
  readonly #sealed = new Map<SegmentId, ListedCopy>();
  #scheduleAt = 0;

  constructor(options: UpkeepOptions, pace: ByteThrottle) {
    this.#options = options;
    this.#pace = pace;
  }

  /** The name of the local copy, if the segment's row lists it. */
  copyOf(id: SegmentId): string | undefined {
    return this.#sealed.get(id)?.copy ?? this.open.get(id);
  }

  /** Records a segment's row. `undefined`: there is none, or it does not list this node. */
  track(id: SegmentId, row: SegmentRow | undefined): void {
    const before = this.#sealed.get(id);
    if (row?.state === 'SEALED' && before?.copy === row.copy) return;
    this.bytes -= before?.bytes ?? 0;
    this.#sealed.delete(id);
    this.open.delete(id);
    this.pending.delete(id);
    if (row?.state === 'SEALED') {
      this.#sealed.set(id, listedCopyOf(row));
      this.pending.add(id);
    } else if (row !== undefined) this.open.set(id, row.copy);
  }

  /** Adds the copies that are due to {@link pending}. */
  schedule(): void {
    const now = this.#options.clock.monotonic();
    if (now < this.#scheduleAt) return;
    this.#scheduleAt = now + SCHEDULE_INTERVAL_MS;
    for (const [id, { checkAt = 0 }] of this.#sealed) if (checkAt <= now) this.pending.add(id);
  }

  /** Checks one of {@link pending}. */
  async checkPending(id: SegmentId): Promise<void> {
    const listed = this.#sealed.get(id);
    if (listed !== undefined && (listed.checkAt ?? 0) <= this.#options.clock.monotonic())
      await this.#check(id, listed, listed.checkAt !== undefined);
  }

  /** Verifies a copy that was reported as unreadable. @returns false if it is damaged */
  checkSuspect({ id, row }: KnownSegment): Promise<boolean> {
    const listed = this.#sealed.get(id);
    return this.#check(id, listed?.copy === row.copy ? listed : listedCopyOf(row), true);
  }

  async #check(id: SegmentId, listed: ListedCopy, mustVerify: boolean): Promise<boolean> {
    const { replica, clock, members, random } = this.#options;
    const { copy, base, end, term } = listed;
    const localTarget = { copy, storage: members.self.storage };
    const isTracked = (): boolean => this.#sealed.get(id) === listed;
    try {
      if (listed.checkAt === undefined) await replica.seal(localTarget, { term, end });
      if (mustVerify) await replica.verify(localTarget, { base, end }, this.#pace);
      const bytes = await replica.size(localTarget);
      // spread the first verifications over the whole interval
      listed.checkAt = clock.monotonic() + (mustVerify ? 1 : random.next()) * SCRUB_INTERVAL_MS;
      if (!isTracked()) return true;
      this.bytes += bytes - listed.bytes;
      listed.bytes = bytes;
      this.pending.delete(id);
      return true;
    } catch (error) {
      if (!isDamage(error)) throw error;
      const isDiscarded = await this.#discard(id, listed, error);
      listed.checkAt = isDiscarded ? undefined : clock.monotonic() + RETRY_MS;
      if (isTracked()) this.pending.add(id);
      return false;
    }
  }

  /** Removes this node from the row and deletes its damaged copy. @returns false if the row still lists the copy */
  async #discard(id: SegmentId, listed: ListedCopy, error: unknown): Promise<boolean> {
    const { replica, rows, members, logger } = this.#options;
    const { copy } = listed;
    const known = await rows.get(id);
    // the segment was deleted or moved, and the watch has not reported it yet
    if (known?.row.copy !== copy || !isAmong(members.self, known.row.replicas)) return true;
    logger.error({ segment: id, err: error }, 'the copy of a segment on this node is damaged');
    const others = known.row.replicas.filter((disk) => !isSameDisk(disk, members.self));
    // keep this copy until another is known to be intact: part of it may still be useful
    if (!(await this.#isAnyIntact(listed, others))) return false;
    if ((await rows.put(id, { ...known.row, replicas: others }, known.revision)) === undefined) return false;
    await replica.delete({ copy, storage: members.self.storage });
    return true;
  }

  async #isAnyIntact({ copy, base, end }: ListedCopy, disks: readonly Disk[]): Promise<boolean> {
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

function listedCopyOf({ copy, base, end, term }: SegmentRow): ListedCopy {
  return { copy, base, end, term, bytes: 0, checkAt: undefined };
}
