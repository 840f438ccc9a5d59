import type { SegmentId } from '@robustmq/core';
import { segmentOfCopy } from '../copy-name.ts';
import { allCopies } from '../replica/replica.ts';
import type { Healer } from './healer.ts';
import type { UpkeepOptions } from './options.ts';

/** Grace period before deleting a copy that no row references: its row may be about to be written. */
const ORPHAN_GRACE_MS = 3_600_000;
/** Interval between listings of the local directory. */
const LIST_INTERVAL_MS = 3_600_000;
const MAX_RECHECK_MS = 60_000;
/** With less free space outside the reserve, the store may be refusing appends. */
const LOW_SPACE_BYTES = 128 * 1024 * 1024;

export interface StrayCopiesOptions extends UpkeepOptions {
  readonly healer: Healer;
  /** Whether the segment's row, as last seen, lists this local copy. */
  isListed(id: SegmentId, copy: string): boolean;
  /** Whether the segment had no row when last seen. False if unknown. */
  hasNoRow(id: SegmentId): boolean;
}

interface Stray {
  readonly since: number;
  /** A row has listed the copy, or it predates this process. Without a row, this node missed its deletion. */
  readonly isOld: boolean;
  checkAt: number;
  /** Since when no row has referenced the copy. */
  orphanedAt?: number | undefined;
}

/**
 * Local copies that no row lists for this node: partial and surplus ones, which the healer completes or drops, and
 * orphans, which belong to no segment.
 */
export class StrayCopies {
  readonly #options: StrayCopiesOptions;
  readonly #strays = new Map<string, Stray>();
  #listAt = 0;

  constructor(options: StrayCopiesOptions) {
    this.#options = options;
  }

  add(copy: string, { isOld }: Pick<Stray, 'isOld'> = { isOld: false }): void {
    const now = this.#options.clock.monotonic();
    if (!this.#strays.has(copy) && !this.#options.isListed(segmentOfCopy(copy), copy))
      this.#strays.set(copy, { since: now, isOld, checkAt: now });
  }

  /** Call when a row references the copy, so that it is checked without delay. */
  rowChanged(copy: string): void {
    const stray = this.#strays.get(copy);
    if (stray !== undefined) stray.checkAt = 0;
  }

  /** The copies to {@link check} now. */
  async due(): Promise<string[]> {
    const { store, clock } = this.#options;
    const now = clock.monotonic();
    if (now >= this.#listAt) {
      for (const copy of await allCopies(store)) this.add(copy, { isOld: this.#listAt === 0 });
      this.#listAt = now + LIST_INTERVAL_MS;
    }
    return [...this.#strays].flatMap(([copy, { checkAt }]) => (checkAt <= clock.monotonic() ? copy : []));
  }

  async check(copy: string): Promise<void> {
    const { rows, replica, clock, healer, isListed, hasNoRow } = this.#options;
    const id = segmentOfCopy(copy);
    const stray = this.#strays.get(copy);
    if (stray === undefined) return;
    // Deleted first, so that a copy that is created during the check below is added again.
    this.#strays.delete(copy);
    if (isListed(id, copy) || !(await replica.has(copy))) return;
    this.#strays.set(copy, stray);
    const now = clock.monotonic();
    stray.checkAt = now + Math.min(MAX_RECHECK_MS, (now - stray.since) / 4);
    const isOverdue = now - (stray.orphanedAt ?? now) >= ORPHAN_GRACE_MS || (await this.#isSpaceNeeded(copy, stray));
    const known = hasNoRow(id) && !isOverdue ? undefined : await rows.get(id);
    if (known?.row.copy === copy) {
      stray.orphanedAt = undefined;
      if (known.row.state === 'SEALED') await healer.heal(known);
    } else if (isOverdue) await this.#deleteOrphan(copy, stray);
    else stray.orphanedAt ??= now;
  }

  /** An empty copy frees nothing, and may belong to a new segment whose writer still waits for Meta. */
  async #isSpaceNeeded(copy: string, { isOld, orphanedAt }: Stray): Promise<boolean> {
    const { gauge, store } = this.#options;
    const isLow = gauge.space !== undefined && gauge.space.freeBytes < LOW_SPACE_BYTES;
    return isOld && isLow && orphanedAt !== undefined && (await store.copies.size(copy)) > 0;
  }

  async #deleteOrphan(copy: string, stray: Stray): Promise<void> {
    const { rows, replica, members, logger } = this.#options;
    stray.orphanedAt = undefined;
    // If Meta has no segments at all, it is not the Meta that these copies belong to, so delete nothing.
    if ((await rows.page({ prefix: '', limit: 1 })).segments.length === 0) return;
    await replica.delete({ copy, storage: members.self.storage });
    this.#strays.delete(copy);
    logger.info({ copy }, 'a copy that belongs to no segment was deleted');
  }
}
