import {
  type Counter,
  isStorageError,
  type MaintainOptions,
  type SegmentConfigs,
  type SegmentId,
  type StorageError,
} from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { isAmong, type Member, maxReplicas, misplacedMembers } from '../placement.ts';
import type { Disk, SegmentRow } from '../rows.ts';
import type { KnownSegment } from '../segment-rows.ts';
import { wantedReplicas } from '../settings.ts';
import type { JournalWriter } from '../writer/journal-writer.ts';
import { Healer } from './healer.ts';
import type { UpkeepOptions } from './options.ts';
import { PlacementAudit } from './placement-audit.ts';
import { Rebalancer } from './rebalancer.ts';
import { Scrubber } from './scrubber.ts';
import { type Placement, SegmentIndex } from './segment-index.ts';
import { StrayCopies } from './stray-copies.ts';
import { throttle } from './throttle.ts';

const SCRUB_BYTES_PER_SECOND = 10_000_000;
/** Open segments whose rows change concurrently, and so share Meta's writes. More would delay appends. */
const WRITER_CONCURRENCY = 16;
/**
 * With very many open segments, the idle ones may keep a silent replica for this long. It has all their
 * records, and dropping it means sealing, repairing and replacing each of them. A missed append still drops it.
 */
const RESTART_GRACE_MS = 120_000;
const SMALL_SEGMENT_RECORDS = 1000;
const SMALL_COPY_CONCURRENCY = 16;
const SMALL_COPY_INTERVAL_MS = 5000;

/**
 * Background replica maintenance. Moves copies to the nodes where they belong, by rolling open segments and by copying
 * sealed ones. It reads all rows once, and from then on only those of segments that need work.
 */
export class Upkeep {
  readonly index: SegmentIndex;
  readonly audit: PlacementAudit;
  readonly #options: UpkeepOptions;
  readonly #rebalancer: Rebalancer;
  readonly #healer: Healer;
  readonly #scrubber: Scrubber;
  readonly #strays: StrayCopies;
  readonly #closing = new AbortController();
  #configs: SegmentConfigs | undefined;
  #working: Promise<void> | undefined;
  #isRepairDue = false;
  #isFirstRepair = true;
  #copySmallAt = 0;

  constructor(options: UpkeepOptions, movedBytes: Counter) {
    this.#options = options;
    const { clock, settings, store, members, replica } = options;
    const { signal } = this.#closing;
    const paced = { clock, signal, slowAppendMs: settings.slowAppendMs, synced: () => store.copies.synced() };
    const wanted = (id: SegmentId, placement: Placement): number => this.#wanted(id, placement);
    const index = new SegmentIndex({ ...options, onRow: (id, row) => this.#onRow(id, row) });
    const healer = new Healer({
      ...options,
      signal,
      wanted,
      pace: throttle({ ...paced, bytesPerSecond: settings.backfillBytesPerSecond }),
      damaged: (...seen) => this.damaged(...seen),
    });
    this.index = index;
    this.audit = new PlacementAudit({ self: members.self, index, clock, wanted });
    this.#rebalancer = new Rebalancer({ ...options, index, healer, movedBytes, signal });
    this.#healer = healer;
    this.#scrubber = new Scrubber(options, throttle({ ...paced, bytesPerSecond: SCRUB_BYTES_PER_SECOND }));
    this.#strays = new StrayCopies({
      ...options,
      healer,
      isListed: (id, copy) => this.#scrubber.copyOf(id) === copy,
      hasNoRow: (id) => index.isLoaded && index.get(id) === undefined,
    });
    replica.onNewCopy = (copy) => this.#strays.add(copy);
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
   * their watch.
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
    const { members, gauge, logger } = this.#options;
    this.#configs = configs;
    void gauge.measure();
    await this.#checkWriters(writers, await members.pingAll(), signal);
    if (signal.aborted) return;
    if (members.hasReplicas) {
      await this.index.start();
      if (!this.index.isLoaded) return;
      if (await this.audit.update(members.known, configs?.revision)) this.#rebalancer.reset();
    }
    this.#isRepairDue = true;
    this.#working ??= this.#work()
      .catch((error: unknown) => {
        if (!this.#closing.signal.aborted) logger.warn({ err: error }, 'replica maintenance failed');
      })
      .finally(() => {
        this.#working = undefined;
      });
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await Promise.all([this.#working, this.index.close()]);
  }

  /** Drops dead replicas from the open segments, and rolls those whose successor would be placed better. */
  async #checkWriters(
    writers: ReadonlyMap<SegmentId, JournalWriter>,
    all: readonly Member[],
    signal: AbortSignal,
  ): Promise<void> {
    const { members, clock, thresholds } = this.#options;
    const mayBeRestarting = ({ node, presence, hasBadDisk }: Member): boolean =>
      presence === 'silent' && hasBadDisk !== true && members.missingMs(node) < RESTART_GRACE_MS;
    const up = all.filter(({ presence }) => presence === 'up');
    const expected = writers.size > thresholds.writers ? [...up, ...all.filter(mayBeRestarting)] : up;
    const machines = maxReplicas(all);
    const restored = up.filter(({ isUnverified }) => isUnverified === true);
    const check = async ([id, writer]: [SegmentId, JournalWriter]): Promise<void> => {
      if (signal.aborted) return;
      const { replicas, quorum } = writer.row;
      // With a spare machine or a smaller quorum, dropping the replica lets the shard serve through a second failure.
      // Otherwise, any nodes that can form a quorum can also determine the segment's end.
      const kept = replicas.length >= machines && 2 * quorum > replicas.length ? expected : up;
      for (const disk of replicas) if (!isAmong(disk, kept)) await writer.leaveOut(disk.node);
      if (this.#misplacedMembers(id, writer.row, kept).length > 0) await writer.rollSoon();
      for (const { node } of restored) await writer.rollUnlessIntact(node);
    };
    await new Pace(clock).map([...writers], check, WRITER_CONCURRENCY);
  }

  #wanted(id: SegmentId, row: Placement): number {
    return wantedReplicas(this.#options.settings, this.#configs?.of(id), row);
  }

  /** Members that should have a copy but do not, or have one but should not. */
  #misplacedMembers(id: SegmentId, row: SegmentRow, members: readonly Member[]): Member[] {
    return misplacedMembers(id, { replicas: row.replicas, wanted: this.#wanted(id, row) }, members);
  }

  #requestCheck(id: SegmentId, copy: string, { node, storage }: Disk): void {
    this.#options.members
      .of(node)
      .suspect({ copy, storage }, { id })
      .catch(() => {}); // that node will find it anyway
  }

  #onRow(id: SegmentId, row: SegmentRow | undefined): void {
    const { members, gauge } = this.#options;
    const before = this.#scrubber.copyOf(id);
    this.#scrubber.track(id, row !== undefined && isAmong(members.self, row.replicas) ? row : undefined);
    gauge.usedBytes = this.#scrubber.bytes;
    if (before !== undefined) this.#strays.add(before, { isOld: true });
    if (row !== undefined) this.#strays.rowChanged(row.copy);
    this.audit.rowChanged(id);
  }

  /** One task does all the work, so that two steps never handle the same local copy at once. Repairs come first. */
  async #work(): Promise<void> {
    do {
      await this.#repairIfDue();
      await this.#scrub();
      await this.#verifyRestored();
    } while (!this.#closing.signal.aborted && ((await this.#rebalancer.step()) || this.#isRepairDue));
  }

  async #repairIfDue(): Promise<void> {
    if (!this.#isRepairDue) return;
    this.#isRepairDue = false;
    const { replica } = this.#options;
    const examined = new Set<SegmentId>();
    const repairEach = (segments: readonly string[], repair: (segment: string) => Promise<void>): Promise<void> =>
      this.#forEach(segments, async (segment) => {
        // a pass can take minutes, during which more segments are sealed
        await this.#copySmallSegmentsIfDue(examined);
        await repair(segment);
      });
    try {
      await repairEach([...replica.suspects], (id) => this.#checkSuspect(id));
      await repairEach([...this.audit.misplacedHere], (id) => this.#healMisplaced(id));
      await repairEach(await this.#strays.due(), (copy) => this.#strays.check(copy));
    } finally {
      // Cleared again, so that slow repairs leave the rest of a round to the scrubber. But the first pass may begin
      // before this node knows the others' addresses, so the round that follows their arrival must not be dropped.
      if (!this.#isFirstRepair) this.#isRepairDue = false;
      this.#isFirstRepair = false;
    }
  }

  /** After a restart, this node may lack thousands of segments whose cost is round trips rather than bytes. */
  async #copySmallSegmentsIfDue(examined: Set<SegmentId>): Promise<void> {
    const { rows, members, replica, clock } = this.#options;
    if (clock.monotonic() < this.#copySmallAt) return;
    this.#copySmallAt = clock.monotonic() + SMALL_COPY_INTERVAL_MS;
    const isMissing = (id: SegmentId): boolean => {
      const placement = examined.has(id) ? undefined : this.index.get(id);
      return placement?.state === 'SEALED' && !isAmong(members.self, placement.replicas);
    };
    const missing = new Set([...replica.suspects, ...this.audit.misplacedHere].filter(isMissing));
    if (missing.size < this.#options.thresholds.missingCopies) return;
    const copyIfSmall = async (id: SegmentId): Promise<void> => {
      examined.add(id);
      const placement = this.index.get(id);
      if (placement === undefined || !this.#healer.hasStep(id, placement)) return;
      const known = await rows.get(id);
      if (known?.row.state !== 'SEALED' || isAmong(members.self, known.row.replicas)) return;
      if (known.row.end - known.row.base > SMALL_SEGMENT_RECORDS) return;
      replica.suspects.delete(id);
      await this.#healer.heal(known);
    };
    await this.#forEach([...missing], copyIfSmall, SMALL_COPY_CONCURRENCY);
  }

  async #verifyRestored(): Promise<void> {
    const { restored, members } = this.#options;
    if (restored?.isUnverified === true && (await this.#hasAllListedCopies())) await restored.verified(members);
  }

  async #scrub(): Promise<void> {
    const { gauge } = this.#options;
    this.#scrubber.schedule();
    await this.#forEach([...this.#scrubber.pending], async (id) => {
      // after a start every local copy is pending, which can take minutes
      await this.#repairIfDue();
      await this.#scrubber.checkPending(id);
    });
    gauge.usedBytes = this.#scrubber.bytes;
    gauge.isPartial = false;
  }

  /** A failure does not stop the other segments. Its cause remains, so the next round retries it. */
  async #forEach(segments: readonly string[], run: (segment: string) => Promise<void>, atOnce = 1): Promise<void> {
    const { clock, logger } = this.#options;
    const { signal } = this.#closing;
    const attempt = async (segment: string): Promise<void> => {
      try {
        if (!signal.aborted) await run(segment);
      } catch (error) {
        // a node that is down is reported once, and not for each of its segments
        const level = isStorageError(error, 'NODE_DOWN') ? 'debug' : 'warn';
        if (!signal.aborted)
          logger[level]({ segment, err: error }, 'maintenance of a segment copy failed and will be retried');
      }
    };
    await new Pace(clock).map(segments, attempt, atOnce);
    signal.throwIfAborted();
  }

  async #checkSuspect(id: SegmentId): Promise<void> {
    const { rows, members, replica } = this.#options;
    if (!replica.suspects.delete(id)) return;
    try {
      const known = await rows.get(id);
      if (known === undefined) return;
      // only a sealed segment can be repaired, so keep the report until then
      if (known.row.state !== 'SEALED') return void replica.suspects.add(id);
      if (isAmong(members.self, known.row.replicas) && !(await this.#scrubber.checkSuspect(known))) return;
      await this.#healer.heal(known);
    } catch (error) {
      replica.suspects.add(id);
      throw error;
    }
  }

  async #healMisplaced(id: SegmentId): Promise<void> {
    const placement = this.index.get(id);
    // a node that waits for its replacement does not read the row
    if (placement === undefined || !this.#healer.hasStep(id, placement)) return;
    const known = await this.#options.rows.get(id);
    if (known?.row.state === 'SEALED') await this.#healer.heal(known);
  }

  /** Whether a restored disk has everything that the rows say it has. */
  async #hasAllListedCopies(): Promise<boolean> {
    const { restored } = this.#options;
    for (const copy of [...this.#scrubber.open.values()]) if (!(await restored?.isCurrent(copy))) return false;
    return this.#scrubber.pending.size === 0;
  }
}
