/** What the store has of each shard, and how to bring that up to a new cut. */

import { sleep } from '../runtime/async/sleep.ts';
import { settlesWithin } from '../runtime/async/timeout.ts';
import { errorMessage } from '../runtime/error-message.ts';
import { isStorageError, StorageError } from '../runtime/errors.ts';
import { instancesOf } from '../settings/tiers.ts';
import { ROUTINE } from '../shard/upkeep/retention.ts';
import type { Shard } from '../shard.ts';
import type { ShardEnd } from '../storage/snapshot-pause.ts';
import type { Topic } from '../topic.ts';
import { type Cut, isDisturbed, shardKey, snapshotDisturbedError } from './cut.ts';
import type { SnapshotFolder } from './folder.ts';
import type { BlobRef, SavedSegment, SavedShard, SavedTopic } from './format.ts';
import { forEachConcurrently } from './jobs.ts';
import { indexesOf, isCompacted, type LiveCluster, unlessDeleted, withRetries } from './live-topics.ts';
import { isRemovedEarly, onlyExpires } from './removed-early.ts';
import { type Extent, type SaveShardOptions, saveShard } from './save-shard.ts';
import { isAlwaysCopied } from './scheduled/left-out.ts';

const OPEN_CONCURRENCY = 64;
/** Each copy holds a chunk twice in memory, plus one read. */
const COPY_CONCURRENCY = 4;
const READ_TIMEOUT_MS = 10_000;
const MAX_SKEW_MS = 10_000;
/** Copies start this far apart, because a burst of them delays the clients' requests. */
const SPACING_MS = 8;
/** The share of the interval that the spacing may take. */
const MAX_SPACING_SHARE = 1 / 30;

export interface ShardCopy {
  bounds: SavedShard;
  segments: readonly SavedSegment[];
  /** The wall time of the last cut that it agreed with; 0: none. */
  savedAt: number;
  /** Differs once there is something to save. */
  version?: string | undefined;
  /** Stored segments that cannot replace `segments`, such as a failed attempt's. The next one reuses their chunks. */
  unused?: readonly SavedSegment[] | undefined;
  /** Why it is behind the latest cut. */
  problem?: string | undefined;
  hasTimedOut?: boolean;
  /** It may have been trimmed by mistake since the last finished snapshot. */
  isTrimmed?: boolean;
  /** The log start at the last cut. `bounds` has a later one if the shard was trimmed while it was being copied. */
  cutStart?: number;
  /** The wall time at which it last lacked records for no known reason. */
  removedAt?: number;
}

export interface CopyOptions extends LiveCluster {
  readonly blobs: SaveShardOptions['blobs'];
  /** Absent for a manual snapshot, which waits for a shard that is moving, and fails if it cannot read one. */
  readonly scheduled?: { readonly everyMs: number; leavesOut(instance: string): boolean };
  /** Called for each chunk, and after each shard. */
  progress?(bytes: number, shards: number): void;
}

interface Job {
  readonly topic: Topic;
  readonly index: number;
  readonly key: string;
  readonly copy: ShardCopy;
}

/** By {@link shardKey}. */
export type ShardCopies = Map<string, ShardCopy>;

/** @throws SNAPSHOT_DAMAGED */
export async function loadCopies(
  folder: SnapshotFolder,
  topics: readonly SavedTopic[],
  at: number,
): Promise<ShardCopies> {
  const copies: ShardCopies = new Map();
  for (const topic of topics) {
    const segments = await folder.segments(topic);
    for (const [index, { staleSince: savedAt = at, ...bounds }] of topic.shards.entries())
      copies.set(shardKey(topic.id, index), { bounds, savedAt, segments: segments.get(index) ?? [] });
  }
  return copies;
}

export function copyOf(copies: ShardCopies, key: string): ShardCopy {
  return copies.getOrInsert(key, { bounds: { logStart: 0, end: 0, epoch: 0 }, segments: [], savedAt: 0 });
}

/** For one snapshot. In a scheduled one, a shard that cannot be read keeps its last copy, and gets a `problem`. */
export class ShardCopier {
  /** Whether another cut is likely to give a better result. */
  isWorthRetrying = false;
  readonly #copies: ShardCopies;
  readonly #options: CopyOptions;
  readonly #beforeCut = new Map<string, readonly Extent[] | undefined>();
  readonly #givenUp = new Set<string>();

  constructor(copies: ShardCopies, options: CopyOptions) {
    this.#copies = copies;
    this.#options = options;
  }

  /** Opens the shards that are not in `open`, to learn their ends, and notes the segments of compacted ones. */
  async prepare(topics: readonly Topic[], open: Cut): Promise<void> {
    this.isWorthRetrying = false;
    const jobs = this.#jobs(topics).filter((job) => {
      const { key, topic, copy } = job;
      copy.problem = undefined;
      this.#beforeCut.set(key, undefined);
      return !open.has(key) || (isCompacted(topic) && !this.#isSaved(job, open.get(key)));
    });
    await this.#forEach(jobs, OPEN_CONCURRENCY, async (job) => {
      const segments = await this.#ask(job, (shard) => shard.segments());
      if (isCompacted(job.topic)) this.#beforeCut.set(job.key, segments);
    });
  }

  /** @throws the errors of the store */
  async copy(topics: readonly Topic[], cut: Cut, takenAt: number): Promise<void> {
    const finish = ({ copy }: Job): void => {
      copy.savedAt = takenAt;
      this.#options.progress?.(0, 1);
    };
    const jobs = this.#jobs(topics).filter((job) => {
      if (job.copy.problem !== undefined) return false;
      // a shard that was created during the attempt and was not open at the cut had no records then
      const isNew = !cut.has(job.key) && !this.#beforeCut.has(job.key);
      if (!isNew && !this.#isSaved(job, cut.get(job.key))) return true;
      finish(job);
      return false;
    });
    const { clock, scheduled } = this.#options;
    const spacingMs = Math.min(SPACING_MS, (MAX_SPACING_SHARE * (scheduled?.everyMs ?? 0)) / jobs.length);
    let startAt = Number.NEGATIVE_INFINITY;
    await this.#forEach(jobs, COPY_CONCURRENCY, async (job, signal) => {
      const now = clock.monotonic();
      startAt = Math.max(now, startAt + spacingMs);
      if (startAt - now >= 1) await sleep({ clock, signal }, Math.floor(startAt - now));
      const found = cut.get(job.key);
      if (found === undefined) throw snapshotDisturbedError(`${job.topic.name}/${job.index} changed its owner`);
      await this.#save(job, found, signal);
      finish(job);
    });
  }

  async #save(job: Job, found: ShardEnd, signal: AbortSignal): Promise<void> {
    const { topic, index, key, copy } = job;
    const { storage, blobs, scheduled, progress } = this.#options;
    const { logStart, end, epoch, peak, openFrom, trims, cutAt } = found;
    const unchanged = (): Extent[] =>
      copy.segments.map((one) => ({ ...one, state: 'SEALED', bytes: one.chunks.length }));
    const put = (bytes: Uint8Array): Promise<BlobRef> =>
      blobs.put(bytes).catch((cause: unknown) => Promise.reject(new StoreFailure('the store failed', { cause })));
    const mayLeaveOut = !isAlwaysCopied(topic);
    if (logStart > (copy.cutStart ?? copy.bounds.logStart)) copy.isTrimmed ||= this.#mayBeMistake(topic, copy, found);
    // after an undo, the copy of the segment in which the log began lacks its first records
    const savedFrom = Math.max(copy.cutStart ?? 0, copy.bounds.logStart);
    if (logStart < savedFrom) copy.unused = (copy.unused ?? copy.segments).filter(({ base }) => base >= savedFrom);
    copy.cutStart = logStart;
    const copied = (segments: readonly SavedSegment[]): void => {
      const reached = segments.at(-1)?.end ?? 0;
      if (isCompacted(topic) || reached < Math.max(copy.bounds.end, logStart + 1))
        copy.unused = [...segments, ...(copy.unused ?? copy.segments).filter(({ base }) => base >= reached)];
      else
        Object.assign(copy, {
          segments,
          bounds: { logStart, end: reached, epoch, peak, openFrom, trims, cutAt },
          unused: undefined,
        });
    };
    const saved = await saveShard(
      storage.shard(topic, index),
      { logStart, end, epoch, peak, openFrom, trims, cutAt },
      {
        blobs: { put, hasAll: (chunks) => blobs.hasAll(chunks) },
        earlier: copy.unused ?? copy.segments,
        beforeCut: this.#beforeCut.get(key) ?? (isCompacted(topic) ? unchanged() : undefined),
        ...(scheduled && { scheduled: { leavesOut: (name) => mayLeaveOut && scheduled.leavesOut(name), copied } }),
        signal,
        withRetries: (ask) => this.#ask(job, ask),
        saved: (bytes) => progress?.(bytes, 0),
      },
    );
    Object.assign(copy, saved, { version: versionOf(topic, found), unused: undefined, hasTimedOut: false });
    if (scheduled === undefined || saved.bounds.logStart === logStart) return;
    this.isWorthRetrying = true;
    // its consumer may not have processed those records at the cut
    if (!mayLeaveOut && (await this.#ask(job, (shard) => shard.offsets())).logStart > logStart)
      throw snapshotDisturbedError('records were deleted before they were copied');
  }

  /** Judges an advance of the log start. One that keeps recurring is routine, such as the eviction from memory. */
  #mayBeMistake(topic: Topic, copy: ShardCopy, { logStart, trims }: ShardEnd): boolean {
    const [since, now] = [copy.savedAt - MAX_SKEW_MS, this.#options.clock.wall()];
    if (trims !== undefined && trims.last > since) return trims.unusual > since;
    if (!onlyExpires(topic)) return false;
    if (!copy.segments.some((one) => isRemovedEarly(one, logStart, topic.settings.retention.ms, now))) return false;
    const isRoutine = now - (copy.removedAt ?? 0) < ROUTINE.pauseMs;
    copy.removedAt = now;
    return !isRoutine;
  }

  #isSaved({ topic, copy }: Job, found: ShardEnd | undefined): boolean {
    if (found?.chain === undefined || copy.version !== versionOf(topic, found)) return false;
    return copy.segments.every(({ chunks }) => this.#options.blobs.hasAll(chunks));
  }

  #jobs(topics: readonly Topic[]): Job[] {
    return topics.flatMap((topic) =>
      indexesOf(topic).flatMap((index) => {
        const key = shardKey(topic.id, index);
        return this.#givenUp.has(key) ? [] : { topic, index, key, copy: copyOf(this.#copies, key) };
      }),
    );
  }

  /** Shards that are compacted or purged come first, because the pause is short. */
  #forEach(jobs: Job[], atOnce: number, work: (job: Job, signal: AbortSignal) => Promise<void>): Promise<void> {
    const rank = ({ topic, copy }: Job): number => (copy.hasTimedOut ? 2 : Number(!isAlwaysCopied(topic)));
    // by engines, so that a hung store does not cost a timeout for each of its shards
    const timeouts = new Map<string, number>();
    jobs.sort((a, b) => rank(a) - rank(b));
    return forEachConcurrently(jobs, atOnce, this.#options, async (job, signal) => {
      const { topic, key, copy } = job;
      const group = instancesOf(topic.settings).join();
      try {
        if ((timeouts.get(group) ?? 0) >= (copy.hasTimedOut ? 1 : atOnce)) throw new Error(`${group} does not respond`);
        await work(job, signal);
      } catch (error) {
        if (error instanceof StoreFailure) throw error.cause;
        copy.problem = errorMessage(error);
        if (!this.#options.scheduled) return await unlessDeleted(this.#options, topic.id, () => Promise.reject(error));
        if (isStorageError(error, 'TIMEOUT')) {
          copy.hasTimedOut = true;
          timeouts.set(group, (timeouts.get(group) ?? 0) + 1);
        }
        const isTransient = isStorageError(error) && error.retryable && error.code !== 'TIMEOUT';
        if (isTransient || isDisturbed(error)) this.isWorthRetrying = true;
        else this.#givenUp.add(key);
      }
    });
  }

  async #ask<T>({ topic, index }: Job, question: (shard: Shard) => Promise<T>): Promise<T> {
    const { storage, clock, scheduled } = this.#options;
    const ask = (): Promise<T> => question(storage.shard(topic, index));
    if (scheduled === undefined) return await withRetries(this.#options, `${topic.name}/${index}`, ask);
    const asked = ask();
    if (await settlesWithin(clock, READ_TIMEOUT_MS, asked)) return await asked;
    throw new StorageError('TIMEOUT', `no response within ${READ_TIMEOUT_MS / 1000} s`);
  }
}

/** Ends the snapshot, whereas an error of a shard does not. */
class StoreFailure extends Error {}

function versionOf(topic: Topic, { logStart, end, epoch, chain }: ShardEnd): string {
  return `${logStart} ${end} ${epoch} ${chain} ${isAlwaysCopied(topic)}`;
}
