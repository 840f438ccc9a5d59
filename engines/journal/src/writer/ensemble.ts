import { type Clock, type Counter, type Logger, type SegmentId, StorageError } from '@robustmq/core';
import { gather } from '../gather.ts';
import { GRACE_MS, LAST_MS, SILENT_MS, STUCK_MS } from '../limits.ts';
import type { Members } from '../members.ts';
import { type Disk, isSame, type SegmentRow } from '../rows.ts';
import type { SegmentRows } from '../segment-rows.ts';
import { Follower, type Leader } from './follower.ts';

export interface EnsembleOptions {
  readonly id: SegmentId;
  readonly row: SegmentRow;
  readonly revision: number;
  readonly members: Members;
  readonly rows: SegmentRows;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly leftOut: Counter;
  /** As {@link Leader.waiting} and {@link Leader.acknowledged}. */
  readonly source: Pick<Leader, 'waiting' | 'acknowledged'>;
  /** More may be acknowledged. */
  advanced(): void;
  ended(error: StorageError): void;
}

/** The replicas of a segment that is written, and what of it may be acknowledged. */
export class Ensemble implements Leader {
  readonly clock: Clock;
  /** What was taken, and what the disk here has synced of it. */
  end: number;
  localEnd: number;
  committed: number;
  readonly #options: EnsembleOptions;
  #row: SegmentRow;
  #revision: number;
  #followers: readonly Follower[];
  /** To be left out: from now on nothing is acknowledged because it has synced it. */
  #leaving: Follower | undefined;
  /** Changes of the row, one after the other. */
  #changing: Promise<unknown> = Promise.resolve();
  #isOver = false;
  /** Together with the replica here, `quorum` of them have all below this. */
  #othersEnd: number;
  /** The replica on this node, if there is one. */
  readonly #own: readonly Disk[];
  /** So many of the others make a quorum. */
  readonly #needed: number;

  constructor(options: EnsembleOptions) {
    const { row, members } = options;
    this.#options = options;
    this.clock = options.clock;
    this.#row = row;
    this.#revision = options.revision;
    this.end = row.base;
    this.localEnd = row.base;
    this.committed = row.base;
    this.#followers = row.replicas
      .filter((disk) => !isSame(disk, members.self))
      .map((disk) => {
        const target = { copy: row.copy, storage: disk.storage };
        return new Follower(disk, members.of(disk.node), target, this);
      });
    this.#own = row.replicas.filter((disk) => isSame(disk, members.self));
    this.#needed = row.quorum - this.#own.length;
    this.#othersEnd = row.base;
    this.#count();
  }

  get row(): SegmentRow {
    return this.#row;
  }

  get term(): number {
    return this.#row.term;
  }

  /** All below has gone to every replica. */
  get sent(): number {
    return this.#followers.reduce((least, { sent }) => Math.min(least, sent), this.end);
  }

  waiting(from: number): readonly Uint8Array[] | undefined {
    return this.#options.source.waiting(from);
  }

  acknowledged(from: number): Promise<readonly Uint8Array[]> {
    return this.#options.source.acknowledged(from);
  }

  advanced(): void {
    this.#count();
    this.#options.advanced();
  }

  ended(error: StorageError): void {
    this.#options.ended(error);
  }

  /** There is more to bring to the others. */
  wake(): void {
    for (const follower of this.#followers) follower.wake();
  }

  stop(): void {
    this.#isOver = true;
    for (const follower of this.#followers) follower.stop();
  }

  /** So much may be acknowledged: `quorum` replicas have it. One here is always among them, for it is the one that is read. */
  mayCommit(): number {
    return Math.min(this.localEnd, this.#othersEnd);
  }

  /** The other nodes that have synced all below `end`. */
  reaching(end: number): Disk[] {
    return this.#followers.filter((follower) => follower.end >= end).map(({ disk }) => disk);
  }

  /** Looks anew how far enough of the others have come. */
  #count(): void {
    const ends = this.#followers.flatMap((follower) => (follower === this.#leaving ? [] : [follower.end]));
    this.#othersEnd = reachedBy(ends, this.#needed);
  }

  isLongDown({ isDown, disk }: Follower): boolean {
    return isDown && this.#options.members.downMs(disk.node) >= SILENT_MS;
  }

  silent(follower: Follower): void {
    this.#options.members.avoid(follower.disk.node);
    if (this.#isOver || this.#leaving !== undefined) return;
    void this.#leaveOut(follower);
  }

  /** Goes without one that is silent, also while there is nothing to write. */
  async leaveOut(node: number): Promise<void> {
    const follower = this.#followers.find(({ disk }) => disk.node === node);
    if (follower !== undefined && !this.#isOver && this.#leaving === undefined) await this.#leaveOut(follower);
  }

  /** Whether the replica on another node still has all that it has acknowledged, and takes appends. */
  async isIntact(node: number): Promise<boolean> {
    const follower = this.#followers.find(({ disk }) => disk.node === node);
    return await (follower?.ask() ?? Promise.resolve()).then(
      () => true,
      () => false,
    );
  }

  /** Seals the row at the end, which is acknowledged, with those that have all of it. @returns the row */
  seal(): Promise<SegmentRow> {
    return this.#change(async () => {
      // who is about to have it all gets a moment for it
      const late = this.#followers.map((follower) => follower.reached(this.end));
      await gather(this.clock, late, { enough: 0, graceMs: GRACE_MS });
      const whole: Disk[] = [...this.#own, ...this.reaching(this.end)];
      return await this.#put({ ...this.#row, state: 'SEALED', end: this.end, replicas: whole });
    });
  }

  /** `value`: as its row has it. */
  checkpoint(value: Uint8Array): Promise<void> {
    const { id, rows } = this.#options;
    return this.#change(async () => {
      if (!(await rows.putCheckpoint({ id, row: this.#row, revision: this.#revision }, value))) throw fencedRow(id);
    });
  }

  async #leaveOut(follower: Follower): Promise<void> {
    const { id, logger, leftOut } = this.#options;
    const others = this.#followers.filter((other) => other !== follower);
    if (others.length < this.#needed) {
      // the next segment can do without a dead one, if there is a disk that this one does not use
      const hasSpare =
        this.#options.members.known.filter(({ isJournal }) => isJournal).length > this.#row.replicas.length;
      // no segment waits out the same second again
      if (hasSpare && follower.lackingSince !== undefined && this.isLongDown(follower))
        this.#endFor(follower, SILENT_MS);
      else this.#giveUp(follower, follower.isDown && hasSpare ? SILENT_MS : LAST_MS);
      return;
    }
    this.#leaving = follower;
    this.#count();
    try {
      await this.#change(async () => {
        // the row is going to say that fewer answers tell the whole end: so what is acknowledged must be on enough of the others, by their word of now
        const { committed } = this;
        const asked = await Promise.allSettled(others.map((other) => other.ask()));
        const ends = asked.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
        if (reachedBy(ends, this.#needed) < committed) {
          this.#giveUp(follower, STUCK_MS);
          return;
        }
        const replicas = this.#row.replicas.filter((disk) => disk !== follower.disk);
        await this.#put({ ...this.#row, replicas });
        follower.stop();
        this.#followers = others;
        leftOut.value++;
        logger.warn({ segment: id, node: follower.disk.node }, 'a replica is silent: its segment goes on without it');
      });
    } catch (error) {
      this.ended(asStorageError(error, id));
    } finally {
      this.#leaving = undefined;
      this.advanced();
    }
  }

  /** Too few are left to acknowledge anything: a recovery may find more, and else says what is missing. */
  #giveUp(follower: Follower, afterMs: number): void {
    const { lackingSince } = follower;
    if (lackingSince !== undefined && this.clock.monotonic() - lackingSince >= afterMs) this.#endFor(follower, afterMs);
  }

  #endFor({ disk }: Follower, afterMs: number): void {
    this.ended(
      new StorageError('TIMEOUT', `Too few replicas answer: node ${disk.node} has been silent for ${afterMs} ms`, {
        where: `segment ${this.#options.id}`,
        hint: 'Start the node again, or check the network between the nodes',
      }),
    );
  }

  #change<T>(run: () => Promise<T>): Promise<T> {
    const change = this.#changing.then(run);
    this.#changing = change.catch(() => {});
    return change;
  }

  async #put(row: SegmentRow): Promise<SegmentRow> {
    const { id, rows } = this.#options;
    const revision = await rows.put(id, row, this.#revision);
    if (revision === undefined) throw fencedRow(id);
    this.#row = row;
    this.#revision = revision;
    return row;
  }
}

/** How far `count` of the ends have come, all of them. */
function reachedBy(ends: readonly number[], count: number): number {
  return count === 0 ? Number.POSITIVE_INFINITY : (ends.toSorted((a, b) => b - a)[count - 1] ?? -1);
}

function fencedRow(id: SegmentId): StorageError {
  return new StorageError('FENCED', 'Another owner has taken the segment over', { where: `segment ${id}` });
}

function asStorageError(error: unknown, id: SegmentId): StorageError {
  if (error instanceof StorageError) return error;
  return new StorageError('WRITER_FAILED', String(error), { where: `segment ${id}`, cause: error });
}
