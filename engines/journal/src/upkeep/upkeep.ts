import type { MaintainOptions, SegmentConfigs, SegmentId, StorageError } from '@robustmq/core';
import { ensembleOf, isAmong, type Member } from '../placement.ts';
import { allCopies } from '../replica/replica.ts';
import type { Disk, SegmentRow } from '../rows.ts';
import type { KnownSegment } from '../segment-rows.ts';
import { replicasOf } from '../settings.ts';
import type { JournalWriter } from '../writer/journal-writer.ts';
import { Healer } from './healer.ts';
import type { UpkeepOptions } from './options.ts';
import { Scrubber } from './scrubber.ts';
import { throttle } from './throttle.ts';

/** Grace period before deleting a copy that no row references: its row may be about to be written. */
const ORPHAN_GRACE_MS = 3_600_000;
/** Interval between scans of all rows while nothing is missing and membership is stable. */
const IDLE_SCAN_INTERVAL_MS = 60_000;
const SCRUB_BYTES_PER_SECOND = 10_000_000;

/**
 * Background replica maintenance. Moves copies to the nodes where they belong, by rolling open segments and by copying
 * sealed ones.
 */
export class Upkeep {
  readonly #options: UpkeepOptions;
  readonly #healer: Healer;
  readonly #scrubber: Scrubber;
  readonly #closing = new AbortController();
  /** Local copies that no row references, and since when. */
  readonly #orphans = new Map<string, number>();
  /** Number of under-replicated segments at this node's last check. */
  lacking = 0;
  /** Number of segments with a copy to create, move or delete. */
  misplaced = 0;
  /** The members and settings that `lacking` and `misplaced` were computed with. */
  #countedView: string | undefined;
  #configs: SegmentConfigs | undefined;
  #healing: Promise<void> | undefined;
  /** When, and with which members and settings, a pass last found nothing to do. */
  #lastCleanPass: { readonly at: number; readonly view: string } | undefined;

  constructor(options: UpkeepOptions) {
    this.#options = options;
    const { clock, settings, store } = options;
    const { signal } = this.#closing;
    const paced = { clock, signal, slowAppendMs: settings.slowAppendMs, synced: () => store.copies.synced() };
    this.#scrubber = new Scrubber(options, throttle({ ...paced, bytesPerSecond: SCRUB_BYTES_PER_SECOND }));
    this.#healer = new Healer({
      ...options,
      signal,
      pace: throttle({ ...paced, bytesPerSecond: settings.backfillBytesPerSecond }),
      wanted: (id, row) => this.#wanted(id, row),
      damaged: (...seen) => this.damaged(...seen),
    });
  }

  /**
   * Handles an unreadable copy. Unless it has merely moved, its node is notified, checks the copy and restores it from
   * another replica.
   */
  damaged(id: SegmentId, copy: string, disk: Disk, error: StorageError): void {
    const { rows, logger } = this.#options;
    const notify = (known: KnownSegment | undefined): void => {
      if (known === undefined || !isAmong(disk, known.row.replicas)) return;
      logger.error(
        { segment: id, node: disk.node, err: error },
        'a copy of a segment cannot be read: using another one',
      );
      this.#requestCheck(id, copy, disk);
    };
    rows
      .get(id)
      .then(notify)
      .catch(() => {}); // that node's scrubber will find it anyway
  }

  /**
   * Notifies the nodes that have to create or delete a copy of a newly sealed segment, so that they need not wait for
   * their next scan.
   */
  sealed(id: SegmentId, row: SegmentRow): void {
    for (const disk of this.#misplacedMembers(id, row, this.#options.members.known))
      this.#requestCheck(id, row.copy, disk);
  }

  /**
   * Pings the members, drops dead replicas from open segments, and starts a repair pass if needed. Long-running work
   * continues in the background.
   */
  async runRound(writers: ReadonlyMap<SegmentId, JournalWriter>, { signal, configs }: MaintainOptions): Promise<void> {
    const { members, logger } = this.#options;
    this.#configs = configs;
    const all = await members.pingAll();
    const liveMembers = all.filter(({ presence }) => presence === 'up');
    for (const [id, writer] of writers) {
      if (signal.aborted) return;
      for (const disk of writer.row.replicas) if (!isAmong(disk, liveMembers)) await writer.leaveOut(disk.node);
      if (this.#misplacedMembers(id, writer.row, liveMembers).length > 0) writer.rollSoon();
      for (const { node, isUnverified } of liveMembers) if (isUnverified === true) await writer.rollUnlessIntact(node);
    }
    const view = JSON.stringify([all, configs?.revision]);
    if (this.#canSkipPass(view)) return;
    if (view !== this.#countedView) await this.#updateCounts(view);
    this.#healing ??= this.#heal(view)
      .catch((error: unknown) => {
        if (!this.#closing.signal.aborted) logger.warn({ err: error }, 'replica maintenance failed');
      })
      .finally(() => {
        this.#healing = undefined;
      });
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#healing;
  }

  #wanted(id: SegmentId, row: SegmentRow): number {
    const config = this.#configs?.of(id);
    return config === undefined ? row.wanted : replicasOf(this.#options.settings, config);
  }

  /** Members that should have a copy but do not, or have one but should not. */
  #misplacedMembers(id: SegmentId, row: SegmentRow, members: readonly Member[]): Member[] {
    const ensemble = ensembleOf(id, { ...row, wanted: this.#wanted(id, row) }, members);
    return members.filter((one) => one.presence === 'up' && isAmong(one, ensemble) !== isAmong(one, row.replicas));
  }

  #requestCheck(id: SegmentId, copy: string, { node, storage }: Disk): void {
    this.#options.members
      .of(node)
      .suspect({ copy, storage }, { id })
      .catch(() => {}); // that node's periodic scan will find it anyway
  }

  #canSkipPass(view: string): boolean {
    const { clock, replica } = this.#options;
    if (this.#lastCleanPass?.view !== view || replica.suspects.size > 0) return false;
    return clock.monotonic() - this.#lastCleanPass.at < IDLE_SCAN_INTERVAL_MS;
  }

  /** Updates the gauges without waiting for a pass, which may have hours of copying ahead. */
  async #updateCounts(view: string): Promise<void> {
    const found = { lacking: 0, misplaced: 0 };
    for await (const page of this.#options.rows.pages()) this.#addToCounts(page, found);
    this.lacking = found.lacking;
    this.misplaced = found.misplaced;
    this.#countedView = view;
  }

  #addToCounts(page: readonly KnownSegment[], found: { lacking: number; misplaced: number }): void {
    const { known: members } = this.#options.members;
    found.lacking += page.filter((known) => known.row.state === 'SEALED' && this.#isUnderReplicated(known)).length;
    found.misplaced += page.filter(({ id, row }) => this.#misplacedMembers(id, row, members).length > 0).length;
  }

  async #heal(view: string): Promise<void> {
    const { rows, store, members, replica, clock, restored } = this.#options;
    const localCopies = await allCopies(store);
    const referenced = new Set<string>();
    const began = clock.monotonic();
    const found = { lacking: 0, misplaced: 0, busy: 0 };
    for await (const page of rows.pages()) {
      this.#addToCounts(page, found);
      // a pass with much to copy takes a long time, so publish partial counts
      this.lacking = Math.max(this.lacking, found.lacking);
      this.misplaced = Math.max(this.misplaced, found.misplaced);
      for (const known of page) {
        if (this.#closing.signal.aborted) return;
        referenced.add(known.row.copy);
        const hadWork =
          known.row.state === 'SEALED' && (await this.#checkSegment(known, localCopies.has(known.row.copy)));
        if (hadWork || (await this.#isUnverifiedHere(known))) found.busy++;
      }
    }
    for (const id of [...replica.suspects]) if ((await rows.get(id)) === undefined) replica.suspects.delete(id);
    this.#scrubber.retainOnly(localCopies);
    if (view === this.#countedView) {
      this.lacking = found.lacking;
      this.misplaced = found.misplaced;
    }
    this.#lastCleanPass = found.misplaced + found.busy === 0 ? { at: began, view } : undefined;
    if (restored?.isUnverified === true && found.busy === 0) await restored.verified(members);
    // If Meta has no segments at all, it is not the Meta that these copies belong to, so delete nothing.
    if (referenced.size > 0)
      await this.#deleteOrphans(new Set([...localCopies].filter((copy) => !referenced.has(copy))));
  }

  /** Whether the row lists this node's restored disk, which may lack the data that the row describes. */
  async #isUnverifiedHere({ row }: KnownSegment): Promise<boolean> {
    const { restored, members } = this.#options;
    if (restored?.isUnverified !== true || !isAmong(members.self, row.replicas)) return false;
    return row.state === 'SEALED' ? this.#scrubber.isDamaged(row.copy) : !(await restored.isCurrent(row));
  }

  #isUnderReplicated({ id, row }: KnownSegment): boolean {
    const { known } = this.#options.members;
    const holders = known.filter((member) => member.presence !== 'away' && isAmong(member, row.replicas));
    return holders.length < Math.min(this.#wanted(id, row), known.filter(({ isJournal }) => isJournal).length);
  }

  /** @returns whether this node had something to do for the segment */
  async #checkSegment(known: KnownSegment, hasLocalCopy: boolean): Promise<boolean> {
    const { members, replica, logger } = this.#options;
    const isSuspect = replica.suspects.delete(known.id);
    try {
      if (isAmong(members.self, known.row.replicas) && !(await this.#scrubber.check(known, isSuspect))) return true;
      return await this.#healer.heal(known, hasLocalCopy);
    } catch (error) {
      if (this.#closing.signal.aborted) throw error;
      if (isSuspect) replica.suspects.add(known.id);
      logger.warn({ segment: known.id, err: error }, 'maintenance of a segment copy failed and will be retried');
      return true;
    }
  }

  async #deleteOrphans(unreferenced: ReadonlySet<string>): Promise<void> {
    const { clock, replica, members, logger } = this.#options;
    const now = clock.monotonic();
    for (const copy of [...this.#orphans.keys()]) if (!unreferenced.has(copy)) this.#orphans.delete(copy);
    for (const copy of unreferenced) {
      const since = this.#orphans.get(copy) ?? now;
      this.#orphans.set(copy, since);
      if (now - since < ORPHAN_GRACE_MS || this.#closing.signal.aborted) continue;
      await replica.delete({ copy, storage: members.self.storage });
      this.#orphans.delete(copy);
      logger.info({ copy }, 'a copy that belongs to no segment was deleted');
    }
  }
}
