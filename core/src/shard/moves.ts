/** Sealed segments that lie elsewhere than they belong are brought there: into the archive, back from it, after their topic to another engine. */

import type { TopicSettings } from '../adapter.ts';
import { dropExpired } from '../compaction/drop-expired.ts';
import { deletionTime } from '../deletion-clock.ts';
import type { StorageError } from '../errors.ts';
import { Pace } from '../pace.ts';
import type { EngineInstance } from '../storage-options.ts';
import { isWeaker } from '../topics/validate.ts';
import { AbortedIndex, abortedIn } from '../transactions/aborted.ts';
import { Backoffs } from './backoffs.ts';
import type { SegmentRow } from './chain.ts';
import { asStorageError } from './failure.ts';
import { keptUntil, nextMove } from './homes.ts';
import type { ShardLog } from './log.ts';
import { heldFrom } from './retention.ts';
import { type RewriteOptions, rewrite } from './rewrite.ts';

/** What is on its way, for people. */
export interface Moving {
  readonly to: string;
  readonly base: number;
  readonly end: number;
  readonly bytes: number;
  readonly ofBytes: number;
}

/** A move that failed; it is tried again. */
export interface MoveTrouble {
  readonly to: string;
  readonly error: StorageError;
  /** Monotonic ms from which it is tried again. */
  readonly until: number;
}

/** The moves of one shard: one at a time. */
export class Moves {
  moving: Moving | undefined;
  trouble: MoveTrouble | undefined;
  readonly #log: ShardLog;
  /** Segments that can't be read, and instances that nothing can be written to. */
  readonly #backoffs = new Backoffs();

  constructor(log: ShardLog) {
    this.#log = log;
  }

  /** Makes one move, if there is one to make. @returns whether it did; @throws why it failed: then that one is left alone for a while */
  async next(progress: () => void): Promise<boolean> {
    const log = this.#log;
    const { environment, topic } = log;
    if (log.phase === 'new' || log.phase === 'stopped' || log.unavailable !== undefined || log.rewriting) return false;
    if (environment.pause.keepsSegmentsOf(log)) return false;
    const now = environment.clock.monotonic();
    const wall = environment.clock.wall();
    const may = (row: SegmentRow, home: string) =>
      log.isDecided(row) &&
      !this.#backoffs.has(row.id, now) &&
      !this.#backoffs.has(instanceKey(home), now) &&
      mayMove(environment.engines, topic.settings, row, home);
    const move = nextMove(log.rows, topic.settings, wall, may);
    const to = move === undefined ? undefined : environment.engines.get(move.to);
    if (move === undefined || to === undefined) return false;
    const ofBytes = move.rows.reduce((sum, row) => sum + row.bytes, 0);
    const base = move.rows[0]?.base ?? 0;
    const end = move.rows.at(-1)?.end ?? 0;
    let failed = instanceKey(move.to);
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
          failed = row.id;
        },
      });
      this.trouble = undefined;
      this.#backoffs.keepOnly(new Set(log.rows.map((row) => row.id)));
      const { counters } = environment;
      counters.movedSegments.value += move.rows.length;
      counters.movedBytes.value += ofBytes;
      return true;
    } catch (error) {
      // not from its beginning: it may have waited for long itself
      this.#backoffs.add(failed, environment.clock.monotonic(), error);
      this.trouble = { to: move.to, error: asStorageError(error, log.where), until: this.#backoffs.until(failed) };
      environment.counters.failedMoves.value++;
      throw error;
    } finally {
      log.rewriting = false;
      this.moving = undefined;
    }
  }

  /** The engine instance says that it is well: what failed with it may be tried again. @returns whether anything did */
  recovered(instance: string): boolean {
    if (this.#backoffs.isEmpty) return false;
    const { rows, environment } = this.#log;
    const keys = [instanceKey(instance), ...rows.flatMap((row) => (row.instance === instance ? row.id : []))];
    const woken = keys.filter((key) => this.#backoffs.wake(key)).length > 0;
    if (woken && this.trouble !== undefined) this.trouble = { ...this.trouble, until: environment.clock.monotonic() };
    return woken;
  }
}

/**
 * Only for a topic that has `messageTtlMs`: all others are archived byte for byte, without a look at a record. In a compacted topic it is compaction that
 * drops them, which knows of older values.
 */
function withoutExpired(log: ShardLog, rows: readonly SegmentRow[]): Pick<RewriteOptions, 'transform'> {
  const { settings } = log.topic;
  const last = rows.at(-1);
  if ((settings.messageTtlMs ?? -1) < 0 || settings.cleanup !== 'delete' || last === undefined) return {};
  if (last.end > heldFrom(log)) return {};
  // recovery drops an open segment that is empty, and folds the state of producers from the batches of the one before
  const isFollowed = last.end < log.committed;
  if (!isFollowed && last.endState === undefined) return {};
  const { clock } = log.environment;
  const range = { from: rows[0]?.base ?? 0, to: last.end };
  const aborted = new AbortedIndex(abortedIn(log.rows, log.open?.stats.aborted ?? [], range));
  const options = { settings, nowMs: deletionTime(clock), end: last.end, aborted, pace: new Pace(clock) };
  return { transform: (chunks) => dropExpired(chunks, options) };
}

function instanceKey(name: string): string {
  return `instance ${name}`;
}

/** Data follows its topic to another engine, unless it would be less safe there: then only new data goes there. The archive was chosen for what is in it. */
export function mayMove(
  engines: ReadonlyMap<string, EngineInstance>,
  settings: TopicSettings,
  row: SegmentRow,
  home: string,
): boolean {
  const from = engines.get(row.instance);
  const to = engines.get(home);
  if (from === undefined || to === undefined) return false;
  return row.archived === true || home === settings.archive.to || !isWeaker(to, from);
}
