/** Archiving status for operators and metrics: segments that are waiting, being moved or archived. */

import type { SegmentRow } from '../chain/chain.ts';
import { type ErrorJson, errorToJson } from '../runtime/errors.ts';
import type { Metrics } from '../runtime/world.ts';
import { archiveTiers } from '../settings/tiers.ts';
import type { ShardLog } from '../shard/log.ts';
import { NO_ARCHIVE, type TopicSettings } from '../topic.ts';
import type { ManifestStatus } from './manifest-updater.ts';
import { Moves, type Moving } from './moves/moves.ts';
import { dueMove, scheduleOf } from './moves/tiering.ts';
import type { UnlistedStatus } from './unlisted-status.ts';

export interface ArchiveStatus {
  readonly shards: readonly ShardArchiveStatus[];
  /** Shards not used since startup are not in memory. Those with pending work are opened automatically. */
  readonly shardsNotOpen: number;
  readonly manifests: readonly ManifestStatus[];
  /** The topics with `archive.within`, if there are any. It covers the shards of all nodes. */
  readonly unlisted?: readonly UnlistedStatus[];
}

export interface ShardArchiveStatus {
  readonly topic: string;
  readonly shard: number;
  /** The instance to archive to. With `none`, archived segments are moved back to the topic's engine. */
  readonly to: string;
  /** Segments that are not yet on their target instance. */
  readonly waiting: Amount;
  /** How long the oldest waiting segment has been due for archiving, in milliseconds. */
  readonly lagMs: number;
  readonly moving?: Moving;
  readonly failed?: ErrorJson & { readonly to: string; readonly retryInMs: number };
  readonly archived: Amount;
  /** The archived segments in each tier, if the topic has several tiers. */
  readonly tiers?: readonly (Amount & { readonly to: string })[];
  /** Local copies kept for readers. */
  readonly copies: Amount;
}

export interface Amount {
  readonly segments: number;
  readonly bytes: number;
}

/** The status of each shard that has archiving enabled, or has segments that are archived or waiting to move. */
export function archiveStatusOf(logs: Iterable<ShardLog>): ShardArchiveStatus[] {
  const statuses: ShardArchiveStatus[] = [];
  for (const log of logs) {
    const status = shardStatus(log);
    if (status !== undefined) statuses.push(status);
  }
  return statuses;
}

function shardStatus(log: ShardLog): ShardArchiveStatus | undefined {
  const { environment, topic } = log;
  const { archive, engine } = topic.settings;
  // fast path for most shards, since every scrape visits all of them
  if (archive.to === NO_ARCHIVE && log.rows.every((row) => row.instance === engine && row.archived !== true))
    return undefined;
  const wall = environment.clock.wall();
  const waiting = log.rows.filter((row) => dueMove(environment, topic.settings, row));
  const archived = log.rows.filter((row) => row.archived === true && row.state === 'SEALED');
  if (archive.to === NO_ARCHIVE && waiting.length === 0 && archived.length === 0) return undefined;
  const due = waiting.flatMap((row) => dueSince(row, topic.settings) ?? []);
  const { error } = log.repairs;
  const { moving, failure: ofMove } = log.part(Moves);
  const failure = error ? { to: archive.to, error, until: log.repairs.notBefore } : ofMove;
  const tiers = archiveTiers(topic.settings);
  return {
    topic: topic.name,
    shard: log.index,
    to: archive.to,
    waiting: amountOf(waiting),
    lagMs: due.length === 0 ? 0 : Math.max(0, wall - due.reduce((oldest, at) => Math.min(oldest, at))),
    ...(moving === undefined ? {} : { moving }),
    ...(failure === undefined
      ? {}
      : {
          failed: {
            to: failure.to,
            ...errorToJson(failure.error),
            retryInMs: Math.max(0, Math.round(failure.until - environment.clock.monotonic())),
          },
        }),
    archived: amountOf(archived),
    ...(tiers.length > 1 && {
      tiers: tiers.map(({ to }) => ({ to, ...amountOf(archived.filter((row) => row.instance === to)) })),
    }),
    copies: amountOf(log.deleting.filter((row) => row.kept === true)),
  };
}

/** When a waiting segment became due for the next tier. Undefined if it waits because its tier was removed. */
function dueSince(row: SegmentRow, settings: TopicSettings): number | undefined {
  const schedule = scheduleOf(row, settings);
  const current = schedule.findIndex(({ to }) => to === row.instance);
  return current < 0 && row.archived === true ? undefined : schedule[current + 1]?.at;
}

/** A scrape reads several gauges in a row, so one scan of the shards is cached for all of them. */
const CACHE_MS = 1000;

export function registerArchiveMetrics(
  metrics: Metrics,
  now: () => number,
  collect: () => readonly ShardArchiveStatus[],
): void {
  let at = Number.NEGATIVE_INFINITY;
  let shards: readonly ShardArchiveStatus[] = [];
  const gauge = (name: string, help: string, read: (found: readonly ShardArchiveStatus[]) => number): void =>
    metrics.gauge(name, help, () => {
      if (now() - at >= CACHE_MS) {
        at = now();
        shards = collect();
      }
      return read(shards);
    });
  const sum = (read: (shard: ShardArchiveStatus) => number) => (found: readonly ShardArchiveStatus[]) =>
    found.reduce((total, shard) => total + read(shard), 0);
  const maxOf = (read: (shard: ShardArchiveStatus) => number) => (found: readonly ShardArchiveStatus[]) =>
    found.reduce((highest, shard) => Math.max(highest, read(shard)), 0);
  gauge(
    'robust_archive_waiting_segments',
    'Sealed segments waiting to be archived or moved',
    sum(({ waiting }) => waiting.segments),
  );
  gauge(
    'robust_archive_waiting_bytes',
    'Bytes of sealed segments waiting to be archived or moved',
    sum(({ waiting }) => waiting.bytes),
  );
  gauge(
    'robust_archive_moving_bytes',
    'Bytes copied so far by moves in progress',
    sum(({ moving }) => moving?.bytes ?? 0),
  );
  gauge(
    'robust_archive_failing_shards',
    'Shards with an unreadable segment, or whose last move failed and is being retried',
    sum(({ failed }) => (failed === undefined ? 0 : 1)),
  );
  gauge(
    'robust_archive_archived_bytes',
    'Archived bytes of the shards that are open',
    sum(({ archived }) => archived.bytes),
  );
  gauge(
    'robust_archive_lag_seconds',
    'How long the oldest waiting segment has been due for archiving',
    maxOf(({ lagMs }) => lagMs / 1000),
  );
}

function amountOf(rows: readonly SegmentRow[]): Amount {
  return { segments: rows.length, bytes: rows.reduce((sum, { bytes }) => sum + bytes, 0) };
}
