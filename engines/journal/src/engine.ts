import {
  type Clock,
  type Counter,
  type CreateOptions,
  type EngineReplication,
  type IngestOptions,
  type IngestResult,
  isStorageError,
  type Logger,
  type MaintainOptions,
  type Random,
  type Recovered,
  type SegmentId,
  type SegmentReader,
  type SegmentWriter,
  type StorageEngine,
  StorageError,
} from '@robustmq/core';
import type { RetryingMeta } from '@robustmq/core/internal/meta';
import { lruCache, sleep } from '@robustmq/core/internal/runtime';
import { IdLocks } from '@robustmq/engine-segment-store';
import { newCopyName } from './copy-name.ts';
import type { CreationQueue } from './creation-queue.ts';
import type { Members } from './members.ts';
import { dropCopies, placeSegment } from './new-segment.ts';
import { isAmong } from './placement.ts';
import { JournalReader } from './reader.ts';
import type { CopyStore, Replica } from './replica/replica.ts';
import { type Disk, isSameDisk, type SegmentRow } from './rows.ts';
import type { KnownSegment, SegmentRows } from './segment-rows.ts';
import type { JournalSettings } from './settings.ts';
import { takeOver } from './takeover.ts';
import type { Upkeep } from './upkeep/upkeep.ts';
import { JournalWriter } from './writer/journal-writer.ts';

/** How long to wait for Meta when a cached row is available. */
const META_TIMEOUT_MS = 1000;
const MAX_CACHED_ROWS = 10_000;

export interface JournalCounters {
  readonly leftOut: Counter;
  readonly takeovers: Counter;
}

export interface EngineParts {
  /** Identifies the instance's set of disks as a whole. */
  readonly incarnation: string;
  readonly settings: Pick<JournalSettings, 'replicas' | 'quorum'>;
  readonly meta: RetryingMeta;
  readonly rows: SegmentRows;
  readonly members: Members;
  readonly replica: Replica;
  readonly store: CopyStore;
  readonly upkeep: Upkeep;
  readonly creations: CreationQueue;
  readonly replication: EngineReplication;
  readonly counters: JournalCounters;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Stops serving requests from other nodes. */
  leave(): void;
  closeDisk(): Promise<void>;
}

/** Storage engine that replicates segments to the disks of several nodes. */
export class JournalEngine implements StorageEngine {
  readonly incarnation: string;
  readonly replication: EngineReplication;
  readonly #parts: EngineParts;
  readonly #locks = new IdLocks();
  readonly #writers = new Map<SegmentId, JournalWriter>();
  /** Cached rows of segments that were opened for reading. */
  readonly #cachedRows = lruCache<SegmentId, SegmentRow>(MAX_CACHED_ROWS);
  /** Fire-and-forget calls to replicas that are still in flight. */
  readonly #notifications = new Set<Promise<unknown>>();
  #closing: Promise<void> | undefined;

  constructor(parts: EngineParts) {
    this.#parts = parts;
    this.incarnation = parts.incarnation;
    this.replication = parts.replication;
  }

  create(id: SegmentId, options: CreateOptions): Promise<SegmentWriter> {
    return this.#locks.run(id, () => this.#create(id, options));
  }

  recover(
    id: SegmentId,
    { epoch, acceptLoss = false }: { readonly epoch: number; readonly acceptLoss?: boolean },
  ): Promise<Recovered> {
    return this.#locks.run(id, async () => {
      const { members, rows, clock, logger } = this.#parts;
      const fenced = (): void => this.#writers.get(id)?.fail(fencedError(id, `taken over in epoch ${epoch}`));
      const { row, ...found } = await takeOver({ members, rows, clock, logger, fenced, acceptLoss }, id, epoch);
      this.#parts.counters.takeovers.value++;
      void this.#notifySealed(id, row);
      return { end: row.end, ...found, ...(row.mayBeShort && { mayBeShort: true }) };
    });
  }

  ingest(id: SegmentId, options: IngestOptions, batches: AsyncIterable<Uint8Array>): Promise<IngestResult> {
    return this.#locks.run(id, () => this.#ingest(id, options, batches));
  }

  async openReader(id: SegmentId): Promise<SegmentReader> {
    return this.#readerOf(id, await this.#loadOrCached(id, () => this.#sealedRow(id)));
  }

  delete(id: SegmentId): Promise<void> {
    return this.#locks.run(id, async () => {
      const { rows, members } = this.#parts;
      for (let known = await rows.get(id); known !== undefined; known = await rows.get(id)) {
        if (!(await rows.remove(known))) continue;
        this.#writers.get(id)?.fail(fencedError(id, 'deleted'));
        const { copy, replicas } = known.row;
        // a node that was dropped from the segment, as when its disk filled up, still has most of it
        const unlisted = members.known.filter((member) => !isAmong(member, replicas));
        void this.#trackNotification(dropCopies(members, copy, unlisted));
        await dropCopies(members, copy, replicas);
      }
    });
  }

  async list(options: {
    readonly prefix: string;
    readonly after?: SegmentId;
    readonly limit: number;
  }): Promise<SegmentId[]> {
    const { segments } = await this.#parts.rows.page(options);
    return segments.map(({ id }) => id);
  }

  async maintain(options: MaintainOptions): Promise<void> {
    const { store, upkeep } = this.#parts;
    await Promise.all([store.maintain?.(options), upkeep.runRound(new Map(this.#writers), options)]);
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    const { meta, members, closeDisk, leave, upkeep } = this.#parts;
    for (const writer of [...this.#writers.values()]) await writer.close();
    members.close();
    meta.close();
    await upkeep.close();
    await Promise.all(this.#notifications);
    leave();
    await closeDisk();
  }

  async #create(id: SegmentId, options: CreateOptions): Promise<SegmentWriter> {
    const { base, epoch, config, state } = options;
    const { members, rows, replica, clock, logger, counters } = this.#parts;
    if ((await rows.get(id)) !== undefined) throw segmentExistsError(id);
    const copy = newCopyName(id, this.#parts.random, options.mayUseReserve);
    const createCopy = ({ node, storage }: Disk): Promise<void> =>
      members.of(node).create({ copy, storage }, { base, state });
    const { replicas, quorum, wanted } = await this.#parts.creations.run((graceMs) =>
      placeSegment(this.#parts, { id, copy, config, graceMs, make: createCopy }),
    );
    const row: SegmentRow = {
      copy,
      base,
      epoch,
      replicas,
      quorum,
      wanted,
      state: 'OPEN',
      end: -1,
      term: 1,
    };
    // the copies already exist, so any reader of the row can ask each replica for its end offset
    const revision = await rows.put(id, row, 0);
    if (revision === undefined) {
      await dropCopies(members, copy, replicas);
      throw segmentExistsError(id);
    }
    const { self } = members;
    const local = isAmong(self, replicas) ? await replica.writer({ copy, storage: self.storage }, row.term) : undefined;
    const writer = new JournalWriter({
      id,
      row,
      revision,
      local,
      members,
      rows,
      clock,
      logger,
      leftOut: counters.leftOut,
      sealed: (sealed) => this.#notifySealed(id, sealed).then(() => this.#readerOf(id, sealed)),
      damaged: (disk, error) => this.#parts.upkeep.damaged(id, copy, disk, error),
      over: () => {
        if (this.#writers.get(id) === writer) this.#writers.delete(id);
      },
    });
    this.#writers.set(id, writer);
    return writer;
  }

  async #ingest(id: SegmentId, options: IngestOptions, batches: AsyncIterable<Uint8Array>): Promise<IngestResult> {
    const { members, rows, store } = this.#parts;
    const { base, end, epoch, uid, config = {} } = options;
    const { self } = members;
    const before = await rows.get(id);
    if (before !== undefined) return resultOfSameIngest(before, uid);
    const copy = newCopyName(id, this.#parts.random, options.mayUseReserve);
    const createCopy = async (disk: Disk): Promise<void> => {
      if (isSameDisk(disk, self)) return;
      await members.of(disk.node).fill({ copy, storage: disk.storage }, { base, end, term: 1, uid, from: self });
    };
    const dropCopyAndRethrow = async (error: unknown): Promise<never> => {
      await dropCopies(members, copy, [self]);
      throw error;
    };
    // The batches can be iterated only once, so store them here and let the other replicas pull them. The local store's
    // epoch is the segment's term (1), not core's epoch.
    const result = await store.ingest(copy, { ...options, epoch: 1 }, batches).catch(dropCopyAndRethrow);
    // unless the row lists the local copy, upkeep deletes it once all replicas have theirs
    this.#parts.replica.onNewCopy(copy);
    const placed = await placeSegment(this.#parts, { id, copy, config, make: createCopy }).catch(dropCopyAndRethrow);
    const row: SegmentRow = { copy, base, end, epoch, ...placed, state: 'SEALED', term: 1, ingest: { uid, ...result } };
    if ((await rows.put(id, row, 0)) === undefined) {
      await dropCopies(members, copy, [self, ...row.replicas]);
      return resultOfSameIngest(await this.#requireRow(id), uid);
    }
    return result;
  }

  #readerOf(id: SegmentId, row: SegmentRow): SegmentReader {
    const { members, upkeep } = this.#parts;
    const reload = (): Promise<SegmentRow> => this.#sealedRow(id);
    return new JournalReader({ id, row, members, reload, damaged: (...seen) => upkeep.damaged(...seen) });
  }

  async #sealedRow(id: SegmentId): Promise<SegmentRow> {
    const { row } = await this.#requireRow(id);
    if (row.state === 'SEALED') return row;
    throw new StorageError('SEGMENT_NOT_SEALED', 'The segment is not sealed', { where: `segment ${id}` });
  }

  /**
   * Falls back to the cached row while Meta is unavailable: a sealed segment's location may change, but its content
   * never does.
   */
  async #loadOrCached(id: SegmentId, load: () => Promise<SegmentRow>): Promise<SegmentRow> {
    const { clock } = this.#parts;
    const known = this.#cachedRows.get(id);
    const cancelFallback = new AbortController();
    try {
      const fallback = known && sleep({ clock, signal: cancelFallback.signal }, META_TIMEOUT_MS).then(() => known);
      const row = await (fallback === undefined ? load() : Promise.race([load(), fallback]));
      this.#cachedRows.set(id, row);
      return row;
    } finally {
      cancelFallback.abort();
    }
  }

  async #requireRow(id: SegmentId): Promise<KnownSegment> {
    const known = await this.#parts.rows.get(id);
    if (known !== undefined) return known;
    throw new StorageError('SEGMENT_UNKNOWN', 'There is no such segment', { where: `segment ${id}`, outcome: 'none' });
  }

  /**
   * Notifies the replicas that the segment is sealed, so that they can release its WAL space, and notifies upkeep,
   * since it may be under-replicated. A replica that misses the notification finds out on its own. Resolves when the
   * local replica has responded, or the first one if none is local.
   */
  #notifySealed(id: SegmentId, row: SegmentRow): Promise<unknown> {
    const { copy, term, end, replicas } = row;
    const { members } = this.#parts;
    const notified = replicas.map(({ node, storage }) =>
      this.#trackNotification(members.of(node).seal({ copy, storage }, { term, end })),
    );
    this.#parts.upkeep.sealed(id, row);
    return notified[replicas.findIndex((disk) => isSameDisk(disk, members.self))] ?? Promise.race(notified);
  }

  #trackNotification(notified: Promise<unknown>): Promise<unknown> {
    const done = notified.catch((error: unknown) => {
      if (!isStorageError(error, 'NODE_DOWN', 'TIMEOUT', 'CLOSED'))
        this.#parts.logger.debug({ err: error }, 'a replica could not seal its copy yet');
    });
    this.#notifications.add(done);
    void done.then(() => this.#notifications.delete(done));
    return done;
  }
}

function resultOfSameIngest({ id, row: { ingest } }: KnownSegment, uid: string): IngestResult {
  if (ingest?.uid !== uid) throw segmentExistsError(id);
  return { bytes: ingest.bytes, crc: ingest.crc };
}

function segmentExistsError(id: SegmentId): StorageError {
  return new StorageError('SEGMENT_EXISTS', 'A segment with this name already exists', {
    where: `segment ${id}`,
    outcome: 'none',
  });
}

function fencedError(id: SegmentId, by: string): StorageError {
  return new StorageError('FENCED', `The segment was ${by}`, { where: `segment ${id}` });
}
