import { type Clock, isStorageError, type Logger, type SegmentId } from '@robustmq/core';
import { Condition, sleep } from '@robustmq/core/internal/runtime';
import type { SegmentRow } from '../rows.ts';
import type { SegmentRows } from '../segment-rows.ts';

/** Delay before a failed listing or watch is restarted. */
const RETRY_MS = 1000;

/** The part of a row that says where a segment is stored. Segments with equal placements share one object. */
export type Placement = Pick<SegmentRow, 'state' | 'replicas' | 'quorum' | 'wanted'>;

interface SharedPlacement extends Placement {
  readonly key: string;
  segments: number;
}

export interface SegmentIndexOptions {
  readonly rows: SegmentRows;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called for each row that is listed, changed or deleted (`undefined`). */
  onRow(id: SegmentId, row: SegmentRow | undefined): void;
}

/**
 * The placement of every segment, kept in memory and updated by a watch. It may lag behind Meta, so it only says where
 * to look: every repair reads the row again.
 *
 * `FollowedRows` does not fit here. It keeps whole rows, and starts its watch after the listing, by which time Meta may
 * no longer have the changes made while a million rows were listed.
 */
export class SegmentIndex {
  readonly #options: SegmentIndexOptions;
  readonly #segments = new Map<SegmentId, SharedPlacement>();
  readonly #placements = new Map<string, SharedPlacement>();
  readonly #closing = new AbortController();
  /** Not linked to `#closing`: Node keeps linked signals alive, and with them a simulated node that was killed. */
  #attempt: AbortController | undefined;
  readonly #attempted = new Condition();
  #wasAttempted = false;
  #following: Promise<void> | undefined;
  #isLoaded = false;

  constructor(options: SegmentIndexOptions) {
    this.#options = options;
  }

  /** Whether all rows have been listed at least once. */
  get isLoaded(): boolean {
    return this.#isLoaded;
  }

  /** Starts following the rows. Idempotent. Resolves once the first listing has succeeded or failed. */
  async start(): Promise<void> {
    this.#following ??= this.#follow().finally(() => this.#endAttempt());
    await this.#attempted.until(() => this.#wasAttempted);
  }

  get(id: SegmentId): Placement | undefined {
    return this.#segments.get(id);
  }

  /** The iterator stays valid while rows change. */
  entries(): Iterator<[SegmentId, Placement]> & Iterable<[SegmentId, Placement]> {
    return this.#segments.entries();
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#attempt?.abort();
    await this.#following;
  }

  async #follow(): Promise<void> {
    const { clock, logger } = this.#options;
    const { signal } = this.#closing;
    while (!signal.aborted)
      try {
        await this.#listAndWatch();
        return;
      } catch (error) {
        if (signal.aborted || isStorageError(error, 'CLOSED')) return;
        this.#endAttempt();
        if (!isStorageError(error, 'META_COMPACTED')) logger.warn({ err: error }, 'the watch on segment rows failed');
        await sleep({ clock, signal }, RETRY_MS);
      }
  }

  /** Watches from the revision of the first page while the other pages are listed. */
  async #listAndWatch(): Promise<void> {
    const { rows } = this.#options;
    const attempt = new AbortController();
    const { signal } = attempt;
    this.#attempt = attempt;
    const unlisted = new Set(this.#segments.keys());
    /** The listing skips these rows, because its page may be older than the watch's event. */
    let watched: Set<SegmentId> | undefined = new Set();
    let watching: Promise<void> | undefined;
    const watch = async (from: number): Promise<void> => {
      for await (const changes of rows.watch(from, signal))
        for (const { id, row } of changes) {
          if (signal.aborted) return;
          watched?.add(id);
          this.#set(id, row);
        }
    };
    try {
      for await (const { segments, revision } of rows.pages()) {
        watching ??= watch(revision);
        watching.catch(() => attempt.abort()); // rethrown below
        if (signal.aborted) return await watching;
        for (const { id, row } of segments) {
          unlisted.delete(id);
          if (!watched.has(id)) this.#set(id, row);
        }
      }
      for (const id of unlisted) if (!watched.has(id)) this.#set(id, undefined);
      unlisted.clear();
      watched = undefined;
      this.#isLoaded = true;
      this.#endAttempt();
      await watching;
    } finally {
      attempt.abort();
    }
  }

  #endAttempt(): void {
    this.#wasAttempted = true;
    this.#attempted.notifyAll();
  }

  #set(id: SegmentId, row: SegmentRow | undefined): void {
    const before = this.#segments.get(id);
    // An id is a slice of its Meta key, and would keep the whole key in memory.
    const ownId = before === undefined ? Buffer.from(id).toString() : id;
    if (row === undefined) this.#segments.delete(id);
    else this.#segments.set(ownId, this.#share(row));
    if (before !== undefined && --before.segments === 0) this.#placements.delete(before.key);
    this.#options.onRow(ownId, row);
  }

  #share({ state, replicas: unsorted, quorum, wanted }: SegmentRow): SharedPlacement {
    const replicas = unsorted.toSorted((a, b) => a.node - b.node);
    let key = `${state} ${quorum} ${wanted}`;
    for (const { node, storage } of replicas) key += ` ${node}:${storage}`;
    let placement = this.#placements.get(key);
    if (placement === undefined) {
      placement = { key, state, replicas, quorum, wanted, segments: 0 };
      this.#placements.set(key, placement);
    }
    placement.segments++;
    return placement;
  }
}
