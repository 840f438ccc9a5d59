/**
 * For `archive.within`: writes small documents between full manifests, with the segments that have moved to the
 * instance since the previous document. It lists only copies, whose locations are known as soon as they are stored, so
 * it never waits for the segments of a topic that appends to the instance.
 */

import type { SegmentRow } from '../chain/chain.ts';
import { Condition } from '../runtime/async/condition.ts';
import { Semaphore } from '../runtime/async/semaphore.ts';
import type { Topic } from '../topic.ts';
import { locate, sealedRows, shardsOn } from './chains.ts';
import { type ArchivedSegment, encodeDocument, paginate } from './manifest.ts';
import { idsOf, type ManifestContents, type ManifestSource, type ShardContents } from './manifest-contents.ts';
import type { ManifestLedger } from './manifest-ledger.ts';
import type { DurableAdditions } from './manifest-row.ts';
import { listingDelayMs, MoveDeadline } from './move-deadline.ts';

/** What a full manifest in the store lists. */
export interface FullListing {
  readonly number: number;
  readonly ids: ReadonlySet<string>;
  readonly movesUpTo: number;
}

const READ_CONCURRENCY = 16;
/** A full manifest may take this fraction of `within` before additions are written in its place. */
const GRACE_FRACTION = 1 / 20;
/** The delay after a failure, and between a standby node's checks whether it has become the writer. */
const RETRY_FRACTION = 1 / 8;

export class AdditionsWriter {
  /** The newest document known to be in the store. */
  newest: DurableAdditions | undefined;
  /** The Meta revision up to which all moves from other instances have been reported or read. */
  movesUpTo = 0;
  readonly #source: ManifestSource;
  readonly #contents: ManifestContents;
  readonly #deadline: MoveDeadline;
  /** Separate, so that a full manifest that finishes in time does not cancel the deadline of later moves. */
  readonly #grace: MoveDeadline;
  readonly #changed = new Condition();
  /** The shards with moves that no document lists yet, each with the revision of its last move. */
  readonly #moved = new Map<string, number>();
  /** Incremented whenever moves may have been missed. They are known again when `#scanned` equals it. */
  #misses = 1;
  #scanned = 0;
  /** The segments that a reader is known to find; `undefined` until this node has written or confirmed a manifest. */
  #covered: Set<string> | undefined;
  /** The segments of additions that may be in the store, each with the number of its last document. */
  readonly #attempted = new Map<string, number>();
  /** What was written since {@link takeWritten}, by shard. */
  #written = new Map<string, readonly ArchivedSegment[]>();
  /** Until this monotonic time, a standby node may have to list the last move. */
  #alertUntil = 0;
  #isStopped = false;

  constructor(source: ManifestSource, contents: ManifestContents, wake: () => void) {
    this.#source = source;
    this.#contents = contents;
    const onDue = (): void => {
      this.#changed.notifyAll();
      wake();
    };
    this.#deadline = new MoveDeadline(source.clock, onDue);
    this.#grace = new MoveDeadline(source.clock, onDue);
  }

  get isDue(): boolean {
    return this.#deadline.isDue || this.#grace.isDue;
  }

  /** The shortest `archive.within` of the topics that archive to the instance, if any has one. */
  shortestWithinMs(): number | undefined {
    let shortest: number | undefined;
    for (const topic of this.#source.topics()) {
      const withinMs = this.#withinOf(topic);
      if (withinMs !== undefined) shortest = Math.min(withinMs, shortest ?? withinMs);
    }
    return shortest;
  }

  /** Call, in the order of revisions, when a segment has moved here from another instance. */
  movedIn(shard: string, revision: number, topic: Topic | undefined, firstAppendAt: number): void {
    this.#moved.set(shard, revision);
    this.movesUpTo = Math.max(this.movesUpTo, revision);
    const withinMs = topic && this.#withinOf(topic);
    if (withinMs === undefined) return;
    const { clock } = this.#source;
    this.#deadline.set(listingDelayMs(firstAppendAt, withinMs, clock.wall()));
    this.#alertUntil = Math.max(this.#alertUntil, clock.monotonic() + withinMs);
  }

  /** Call when moves may have been missed. */
  missed(): void {
    this.#misses++;
    this.#moved.clear();
  }

  standBy(): void {
    this.#covered = undefined;
    this.newest = undefined;
    this.#attempted.clear();
    if (!this.isDue) return;
    this.#deadline.clear();
    if (this.#source.clock.monotonic() < this.#alertUntil) this.retryLater();
  }

  stop(): void {
    this.#isStopped = true;
    this.#deadline.clear();
    this.#grace.clear();
  }

  retryLater(): void {
    const withinMs = this.shortestWithinMs();
    for (const deadline of [this.#deadline, this.#grace]) if (deadline.isDue) deadline.clear();
    if (withinMs !== undefined) this.#deadline.set(RETRY_FRACTION * withinMs);
  }

  /** Whether additions that a reader may apply to the newest manifest list the segment. */
  mayList(id: string): boolean {
    return this.#attempted.has(id);
  }

  /** A full manifest must include these segments, if it read its chains before they were written. */
  takeWritten(): ReadonlyMap<string, readonly ArchivedSegment[]> {
    const written = this.#written;
    this.#written = new Map();
    return written;
  }

  /** Lets `write` list the pending moves in a full manifest. It must pass its slow steps to {@link during}. */
  async supersede(write: () => Promise<FullListing>): Promise<void> {
    const withinMs = this.shortestWithinMs();
    const misses = this.#misses;
    this.#deadline.clear();
    if (withinMs !== undefined) this.#grace.set(GRACE_FRACTION * withinMs);
    try {
      const { number, ids, movesUpTo } = await write();
      this.#covered = withinMs === undefined ? undefined : new Set(ids);
      for (const [id, document] of this.#attempted) if (document < number) this.#attempted.delete(id);
      this.#listed(movesUpTo, misses);
    } finally {
      this.#grace.clear();
    }
  }

  /** Waits for `work`, and meanwhile writes additions whenever they are due. */
  async during<T>(ledger: ManifestLedger, work: Promise<T>): Promise<T> {
    let isSettled = false;
    const settle = (): void => {
      isSettled = true;
      this.#changed.notifyAll();
    };
    work.then(settle, settle);
    for (;;) {
      await this.#changed.until(() => isSettled || this.isDue);
      if (isSettled) return await work;
      try {
        await this.write(await ledger.current());
      } catch {
        this.#source.failures.value++;
        this.retryLater();
      }
    }
  }

  /** Lists all pending moves. */
  async write(ledger: ManifestLedger): Promise<void> {
    const { meta, instance, clock } = this.#source;
    this.#deadline.clear();
    this.#grace.clear();
    // additions to the manifest from before a restore would mix the records of two clusters
    if ((ledger.row.durable.at(-1)?.number ?? 0) < (ledger.row.era ?? 0)) return this.retryLater();
    const writtenAt = Math.floor(clock.wall());
    const misses = this.#misses;
    const scan = misses === this.#scanned ? undefined : await shardsOn(meta, instance);
    const movesUpTo = Math.max(this.movesUpTo, scan?.movesUpTo ?? 0);
    const shards = await this.#readCopies(new Set([...this.#moved.keys(), ...(scan?.moved ?? [])]));
    const added = shards.size === 0 ? undefined : await this.#put(ledger, shards, writtenAt);
    const recorded = ledger.row.movesUpTo ?? 0;
    if (added !== undefined || movesUpTo > recorded)
      await ledger.change({ ...(added && { added }), movesUpTo: Math.max(movesUpTo, recorded) });
    this.newest = ledger.row.added;
    for (const [name, { segments }] of shards) {
      this.#written.set(name, [...(this.#written.get(name) ?? []), ...segments]);
      for (const { id } of segments) this.#covered?.add(id);
    }
    this.#listed(movesUpTo, misses);
  }

  #withinOf({ settings: { archive } }: Topic): number | undefined {
    return archive.to === this.#source.instance && !this.#isStopped ? archive.within : undefined;
  }

  #listed(movesUpTo: number, misses: number): void {
    this.#scanned = misses;
    for (const [shard, revision] of this.#moved) if (revision <= movesUpTo) this.#moved.delete(shard);
  }

  async #readCopies(names: ReadonlySet<string>): Promise<Map<string, ShardContents>> {
    const { meta, instance, shelf } = this.#source;
    const shards = new Map<string, ShardContents>();
    const read = async (name: string): Promise<void> => {
      const chain = await sealedRows(meta, name, instance);
      const isNew = (row: SegmentRow): boolean =>
        this.#covered === undefined ? row.end > chain.movedFrom : !this.#covered.has(row.id);
      const rows = chain.rows.filter((row) => isCopy(row) && isNew(row));
      const segments = await locate({ ...chain, rows }, shelf, new Map());
      const open = chain.open && !(await shelf.isEmpty?.(chain.open.id)) ? chain.open : undefined;
      if (segments.length > 0) shards.set(name, { segments, open });
    };
    const turns = new Semaphore(READ_CONCURRENCY);
    await Promise.all([...names].map((name) => turns.run(() => read(name))));
    return shards;
  }

  async #put(
    ledger: ManifestLedger,
    shards: ReadonlyMap<string, ShardContents>,
    writtenAt: number,
  ): Promise<DurableAdditions> {
    const { shelf, cluster, instance, pageBytes, written } = this.#source;
    const pages = paginate(await this.#contents.topicsOf(shards), pageBytes);
    const otherArchives = await this.#contents.otherArchives();
    const head = { pages: 0, writtenAt, cluster, instance, ...(otherArchives.length > 0 && { otherArchives }) };
    const first = await ledger.reserve(pages.length);
    const { added, durable } = ledger.row;
    let follows = Math.max(added?.number ?? 0, durable.at(-1)?.number ?? 0);
    for (const [index, topics] of pages.entries()) {
      const number = first + index;
      for (const id of idsOf(topics)) this.#attempted.set(id, number);
      await shelf.putManifest(number, encodeDocument({ ...head, kind: 'page', number, follows, topics }));
      follows = number;
    }
    written.value++;
    return { number: follows, writtenAt };
  }
}

export function isCopy({ archived, appendMinTs }: SegmentRow): boolean {
  return archived === true || appendMinTs !== undefined;
}
