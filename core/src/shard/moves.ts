/** Moves sealed segments to where they belong: into an archive tier, back from it, or to their topic's new engine. */

import type { TopicSettings } from '../adapter.ts';
import { Pace } from '../async/pace.ts';
import { dropExpired } from '../compaction/drop-expired.ts';
import { deletionTime } from '../deletion-clock.ts';
import type { StorageError } from '../errors.ts';
import type { EngineInstance } from '../storage-options.ts';
import { isArchiveTier } from '../topics/tiers.ts';
import { isWeaker } from '../topics/validate.ts';
import { AbortedIndex, abortedIn } from '../transactions/aborted.ts';
import { Backoffs } from './backoffs.ts';
import type { SegmentRow } from './chain.ts';
import { asStorageError } from './failure.ts';
import type { LogView } from './log-view.ts';
import { heldFrom } from './retention.ts';
import { type RewriteOptions, rewrite } from './rewrite.ts';
import { keptUntil, nextMove } from './tiering.ts';

/** A move in progress, for display. */
export interface Moving {
  readonly to: string;
  readonly base: number;
  readonly end: number;
  readonly bytes: number;
  readonly ofBytes: number;
}

/** A move that failed and will be retried. */
export interface MoveFailure {
  readonly to: string;
  readonly error: StorageError;
  /** When it is retried, in monotonic ms. */
  readonly until: number;
}

/** Runs the moves of one shard, one at a time. */
export class Moves {
  moving: Moving | undefined;
  failure: MoveFailure | undefined;
  readonly #log: LogView;
  /** Backoffs for unreadable segments and unwritable instances. */
  readonly #backoffs = new Backoffs();

  constructor(log: LogView) {
    this.#log = log;
  }

  /**
   * Runs the next move, if there is one.
   * @returns whether it moved anything;
   * @throws the move's error, after which the segment or instance is backed off
   */
  async next(progress: () => void): Promise<boolean> {
    const log = this.#log;
    const { environment, topic } = log;
    if (log.phase === 'new' || log.phase === 'stopped' || log.unavailable !== undefined || log.rewriting) return false;
    if (environment.pause.isRewritingPaused(log)) return false;
    const now = environment.clock.monotonic();
    const wall = environment.clock.wall();
    const isAllowed = (row: SegmentRow, target: string) =>
      log.isDecided(row) &&
      !this.#backoffs.has(row.id, now) &&
      !this.#backoffs.has(instanceKey(target), now) &&
      mayMove(environment.engines, topic.settings, row, target);
    const move = nextMove(log.rows, topic.settings, wall, isAllowed);
    const to = move === undefined ? undefined : environment.engines.get(move.to);
    if (move === undefined || to === undefined) return false;
    const ofBytes = move.rows.reduce((sum, row) => sum + row.bytes, 0);
    const base = move.rows[0]?.base ?? 0;
    const end = move.rows.at(-1)?.end ?? 0;
    let backoffKey = instanceKey(move.to);
    log.rewriting = true;
    this.moving = { to: move.to, base, end, bytes: 0, ofBytes };
    try {
      await rewrite(log, move.rows, {
        to,
        ...(move.archives
          ? { keepUntil: (row: SegmentRow) => keptUntil(row, log.topic.settings, environment.clock.wall()) }
          : {}),
        ...(move.archives && withoutExpired(log, move.rows)),
        progress: (bytes) => {
          this.moving = { to: move.to, base, end, bytes, ofBytes };
          progress();
        },
        unreadable: (row) => {
          backoffKey = row.id;
        },
      });
      this.failure = undefined;
      this.#backoffs.keepOnly(new Set(log.rows.map((row) => row.id)));
      const { counters } = environment;
      counters.movedSegments.value += move.rows.length;
      counters.movedBytes.value += ofBytes;
      return true;
    } catch (error) {
      // start the backoff now, not when the move began: the move itself may have taken long
      this.#backoffs.add(backoffKey, environment.clock.monotonic(), error);
      this.failure = { to: move.to, error: asStorageError(error, log.where), until: this.#backoffs.until(backoffKey) };
      environment.counters.failedMoves.value++;
      throw error;
    } finally {
      log.rewriting = false;
      this.moving = undefined;
    }
  }

  /**
   * Called when an engine instance reports that it is healthy, so that its failed moves can be retried.
   * @returns whether any backoff was ended
   */
  recovered(instance: string): boolean {
    if (this.#backoffs.isEmpty) return false;
    const { rows, environment } = this.#log;
    const keys = [instanceKey(instance), ...rows.flatMap((row) => (row.instance === instance ? row.id : []))];
    const woken = keys.filter((key) => this.#backoffs.wake(key)).length > 0;
    if (woken && this.failure !== undefined) this.failure = { ...this.failure, until: environment.clock.monotonic() };
    return woken;
  }
}

/**
 * Drops expired records while archiving, if the topic has `messageTtlMs`. Other topics are archived byte for byte
 * without parsing records. In a compacted topic, expired records are left to compaction, which knows about older
 * values.
 */
function withoutExpired(log: LogView, rows: readonly SegmentRow[]): Pick<RewriteOptions, 'transform'> {
  const { settings } = log.topic;
  const last = rows.at(-1);
  if ((settings.messageTtlMs ?? -1) < 0 || settings.cleanup !== 'delete' || last === undefined) return {};
  if (last.end > heldFrom(log)) return {};
  // recovery drops an empty open segment and rebuilds the producer state from the previous segment's batches
  const hasNewerData = last.end < log.committed;
  if (!hasNewerData && last.endState === undefined) return {};
  const { clock } = log.environment;
  const range = { from: rows[0]?.base ?? 0, to: last.end };
  const aborted = new AbortedIndex(abortedIn(log.rows, log.open?.stats.aborted ?? [], range));
  const options = { settings, nowMs: deletionTime(clock), end: last.end, aborted, pace: new Pace(clock) };
  return { transform: (chunks) => dropExpired(chunks, options) };
}

function instanceKey(name: string): string {
  return `instance ${name}`;
}

/**
 * Whether a segment may move. Data follows its topic to another engine unless it would be less safe there, in which
 * case only new data goes there. Moves to and from the archive are always allowed, since the archive was chosen for
 * this data.
 */
export function mayMove(
  engines: ReadonlyMap<string, EngineInstance>,
  settings: TopicSettings,
  row: SegmentRow,
  target: string,
): boolean {
  const from = engines.get(row.instance);
  const to = engines.get(target);
  if (from === undefined || to === undefined) return false;
  return row.archived === true || isArchiveTier(settings, target) || !isWeaker(to, from);
}
