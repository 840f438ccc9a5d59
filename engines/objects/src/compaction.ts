/**
 * Rewrites a sealed segment's runs (its batches in write-ahead objects) as one contiguous image, so that the segment
 * can be read in large pieces and the write-ahead objects can be deleted. Each byte is rewritten exactly once. A crash
 * is safe after any of the steps: write the image, read it back, point the segment's row at it instead of the runs,
 * delete the rows of the runs, delete unreferenced objects. A restore reads the runs until a manifest lists the image.
 */
import { isStorageError } from '@robustmq/core';
import { Pace, Semaphore } from '@robustmq/core/internal/runtime';
import type { Environment } from './environment.ts';
import { type Images, SMALL_IMAGE_BYTES } from './images.ts';
import { runOrder } from './log/log-object.ts';
import { type Place, pointerKey, type SegmentRow, segmentKey, UNLISTED_PREFIX } from './meta/rows.ts';
import { PointerLog } from './segment/pointers.ts';
import type { Segments } from './segment/segments.ts';

/** Small segments wait until this many bytes of them can share an object. */
export const SMALL_SEGMENT_GROUP_BYTES: number = 4 * 1024 * 1024;
/** Small segments wait at most this long, because they keep write-ahead objects alive in the meantime. */
export const SMALL_SEGMENT_MAX_WAIT_MS: number = 10 * 60 * 1000;
/** Maximum rows per commit. */
const ROWS_PER_COMMIT = 100;
/**
 * The segments of a group are compacted together, so they share their downloads, and small ones share an object. A
 * group fills this many parts. A segment counts with its size, but with at most one part and at least
 * {@link MIN_WEIGHT} of one.
 */
const PARTS_PER_GROUP = 4;
const MIN_WEIGHT = 1 / 16;
/** Half the default of `hotRequests`. */
const DOWNLOADS_AT_ONCE = 16;
const COMMITS_AT_ONCE = 16;
/** A segment reads ahead by this share of a part, but by at least two runs. */
const READ_AHEAD_SHARE = 1 / 4;
const READ_BACK_BYTES = 1024 * 1024;
/** A round starts no compaction after this long, so that a slow store or a tight budget does not delay deletions. */
const MAX_ROUND_MS = 30_000;

interface Candidate {
  /** When the segment became a candidate, in monotonic ms. */
  readonly since: number;
  /** Like `since`, or a round after its compaction last failed. */
  readonly queuedAt: number;
  readonly bytes: number;
}

type DueSegment = readonly [id: string, candidate: Candidate];

export class Compaction {
  /** The number of segments that `run` has finished so far. */
  compacted = 0;
  readonly #environment: Environment;
  readonly #segments: Segments;
  readonly #images: Images;
  readonly #candidates = new Map<string, Candidate>();
  /** Compactions in progress, started by housekeeping or by a request for a segment's location. */
  readonly #running = new Map<string, Promise<void>>();
  readonly #downloads = new Semaphore(DOWNLOADS_AT_ONCE);
  readonly #pace: Pace;

  constructor(environment: Environment, segments: Segments, images: Images) {
    this.#environment = environment;
    this.#segments = segments;
    this.#images = images;
    this.#pace = new Pace(environment.clock);
  }

  get waiting(): number {
    return this.#candidates.size;
  }

  /** When the segment that has waited longest became due, in monotonic ms. Infinite if none is due. */
  get dueSince(): number {
    const now = this.#environment.clock.monotonic();
    const { large, small } = this.#dueSegments();
    let oldest = Number.POSITIVE_INFINITY;
    for (const [, { since }] of large) oldest = Math.min(oldest, since);
    for (const [, { since }] of small) oldest = Math.min(oldest, since + SMALL_SEGMENT_MAX_WAIT_MS, now);
    return oldest;
  }

  /** Registers a sealed segment that has `bytes` bytes in runs. */
  add(id: string, bytes: number): void {
    // an empty segment has nothing to move
    if (bytes === 0 || this.#candidates.has(id)) return;
    const since = this.#environment.clock.monotonic();
    this.#candidates.set(id, { since, queuedAt: since, bytes });
  }

  forget(id: string): void {
    this.#candidates.delete(id);
  }

  /**
   * Compacts the segments that are due, until `requests` are used up or `signal` aborts.
   * @returns the approximate number of requests made
   */
  async run(requests: number, signal: AbortSignal): Promise<number> {
    const { clock, partBytes } = this.#environment;
    const until = clock.monotonic() + MAX_ROUND_MS;
    let used = 0;
    const work = async (queue: DueSegment[]): Promise<void> => {
      for (const group of groupsOf(queue, partBytes)) {
        if (signal.aborted || clock.monotonic() > until) return;
        const attempts = group.map(([id, candidate]) => {
          // each segment needs at least one read and one put
          if (used + 2 > requests) return false;
          used += 2 + 2 * Math.ceil(candidate.bytes / partBytes);
          return this.#attempt(id, candidate);
        });
        if ((await Promise.all(attempts)).includes(false)) return;
      }
    };
    const { large, small } = this.#dueSegments();
    await Promise.all([work(large), work(small)]);
    return used;
  }

  /** @throws SEGMENT_LOST, CORRUPT, IO_ERROR and others, in which case the runs are left unchanged */
  compact(id: string): Promise<void> {
    const running = this.#running.get(id) ?? this.#compact(id).finally(() => this.#running.delete(id));
    this.#running.set(id, running);
    return running;
  }

  /** @returns false if the engine is closed */
  async #attempt(id: string, candidate: Candidate): Promise<boolean> {
    const { clock, logger } = this.#environment;
    try {
      await this.compact(id);
      if (!this.#candidates.has(id)) this.compacted++;
    } catch (error) {
      if (isStorageError(error, 'CLOSED')) return false;
      // the status reports a full store
      if (!isStorageError(error, 'DISK_FULL'))
        logger.warn({ segment: id, err: error }, 'a segment could not be compacted yet');
      // segments that always fail must not starve the others
      if (this.#candidates.has(id))
        this.#candidates.set(id, { ...candidate, queuedAt: clock.monotonic() + MAX_ROUND_MS });
    }
    return true;
  }

  /**
   * Large segments are due immediately. Small ones are due together, once they are large enough in total or have waited
   * long enough.
   */
  #dueSegments(): { readonly large: DueSegment[]; readonly small: DueSegment[] } {
    const now = this.#environment.clock.monotonic();
    const entries = [...this.#candidates];
    const large = entries.filter(([, { bytes }]) => bytes >= SMALL_IMAGE_BYTES);
    const small = entries.filter(([, { bytes }]) => bytes < SMALL_IMAGE_BYTES);
    const bytes = small.reduce((sum, [, one]) => sum + one.bytes, 0);
    const isLate = small.some(([, { since }]) => now - since >= SMALL_SEGMENT_MAX_WAIT_MS);
    return { large, small: bytes >= SMALL_SEGMENT_GROUP_BYTES || isLate ? small : [] };
  }

  async #compact(id: string): Promise<void> {
    const found = await this.#segments.find(id);
    if (found === undefined || found.row.end < 0 || found.row.place !== undefined) {
      this.#candidates.delete(id);
      return;
    }
    const { row, revision } = found;
    const pointers = await this.#segments.pointers(id, found);
    // the row was changed concurrently; the next round sees its new state
    if (pointers === undefined) return;
    const read = this.#environment.readRuns(id, this.#downloads);
    const log = new PointerLog(id, row.base, pointers, async (...range) => {
      // reads from the cache would never yield to the event loop
      await this.#pace.step();
      return await read(...range);
    });
    const runsAhead = (READ_AHEAD_SHARE * this.#environment.partBytes * pointers.length) / log.bytes;
    log.readAheadRuns = Math.min(Math.max(Math.floor(runsAhead), 2), DOWNLOADS_AT_ONCE);
    const content = this.#segments.content(row, log);
    const { uid, base, end, epoch, ingest, life } = row;
    if (row.hasLabel) {
      const { meta, random } = this.#environment;
      const puts = [{ key: UNLISTED_PREFIX + uid, value: Buffer.from(id) }];
      await meta.commit({ id: random.uuid(), guards: [{ key: segmentKey(id), revision }], puts });
    }
    const { committed } = await this.#images.put({
      id,
      range: { base, end, epoch },
      uid,
      state: await content.state(),
      batches: log.batches(),
      bytes: log.bytes,
      priority: 'upkeep',
      revision,
      check: (place) => this.#readBack(id, row, place),
      row: (place): SegmentRow => ({ uid, life, base, end, epoch, place, ...(ingest === undefined ? {} : { ingest }) }),
    });
    this.#candidates.delete(id);
    // the segment was deleted or fenced by a later epoch, and whoever did that is now responsible for it
    if (!committed) return;
    if (row.stateObject !== undefined) this.#environment.objects.released(row.stateObject.object, uid);
    if (!row.hasLabel) await this.dropRuns(uid, pointers);
  }

  /** Every part of an image has a CRC, which its reader checks. */
  async #readBack(id: string, row: SegmentRow, place: Place): Promise<void> {
    const image = await this.#environment.openImage(id, row, place);
    try {
      for (let at = row.base; at < row.end;) {
        const { next } = await image.read(at, { maxBytes: READ_BACK_BYTES });
        at = next > at ? next : row.end;
      }
      await image.state();
    } finally {
      await image.close();
    }
  }

  async listed(ids: ReadonlySet<string>): Promise<void> {
    const { meta, random } = this.#environment;
    const unlisted = meta.rows(UNLISTED_PREFIX);
    const work = async (): Promise<void> => {
      for await (const { key, value } of unlisted) {
        const [uid, id] = [key.slice(UNLISTED_PREFIX.length), Buffer.from(value).toString()];
        // only a segment that still exists waits to be listed
        if (!ids.has(id) && (await this.#segments.find(id)) !== undefined) continue;
        await this.dropRuns(uid, await this.#segments.runs(uid));
        await meta.commit({ id: random.uuid(), deletes: [key] });
      }
    };
    await Promise.all(Array.from({ length: COMMITS_AT_ONCE }, work));
  }

  /**
   * Deletes the rows of runs that are no longer needed, then releases their objects, which are deleted once
   * unreferenced.
   */
  async dropRuns(uid: string, pointers: readonly { readonly object: string; readonly base: number }[]): Promise<void> {
    const { meta, random, objects } = this.#environment;
    for (let at = 0; at < pointers.length; at += ROWS_PER_COMMIT) {
      const chunk = pointers.slice(at, at + ROWS_PER_COMMIT);
      await meta.commit({ id: random.uuid(), deletes: chunk.map(({ base }) => pointerKey(uid, base)) });
    }
    for (const { object } of pointers) objects.released(object, uid);
  }
}

function* groupsOf(due: DueSegment[], partBytes: number): Generator<DueSegment[]> {
  let [group, parts]: [DueSegment[], number] = [[], 0];
  for (const segment of due.sort(queueOrder)) {
    group.push(segment);
    parts += Math.min(Math.max(segment[1].bytes / partBytes, MIN_WEIGHT), 1);
    if (parts < PARTS_PER_GROUP) continue;
    yield group;
    [group, parts] = [[], 0];
  }
  yield group;
}

/** The oldest come first. Those of about the same age are in the order of their runs. */
function queueOrder([id, one]: DueSegment, [otherId, other]: DueSegment): number {
  return Math.floor(one.queuedAt / MAX_ROUND_MS) - Math.floor(other.queuedAt / MAX_ROUND_MS) || runOrder(id, otherId);
}
