/** Finds the background work of shards that have not been used since startup. */

import { dueMove, scheduleOf } from '../archive/moves/tiering.ts';
import { headCodec, isUnsealed, type SegmentRow, segmentCodec } from '../chain/chain.ts';
import { lacksExpiry } from '../chain/stored/missing-expiry.ts';
import { pagesOf } from '../meta/rows-of.ts';
import { deletionTime } from '../runtime/deletion-clock.ts';
import { maxCompactionStepMs } from '../settings/tiers.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import { isNeighbor, isPartlyTrimmed, trimDueAt } from '../shard/upkeep/erasure.ts';
import { isBehind } from '../shard/upkeep/removals.ts';
import type { TopicSettings } from '../topic.ts';
import type { TopicView } from '../topics/table.ts';

export interface ScanOptions {
  /** All topics if absent. */
  readonly topicIds?: readonly string[] | undefined;
  readonly signal: AbortSignal;
  isOpen(topicId: string, shard: number): boolean;
  /** Called with the wall time at which a segment of an unopened shard will need work because of its age. */
  dueAt(topicId: string, wall: number): void;
  /** Called when a segment of the topic is on an instance that is not configured. */
  absent(instance: string, topicName: string): void;
}

/** Yields the unopened shards that have a segment to recover, move or delete, or one that is past its retention. */
export async function* unopenedShardsWithWork(
  environment: ShardEnvironment,
  table: TopicView,
  options: ScanOptions,
): AsyncGenerator<{ topicId: string; shard: number }> {
  /** The log starts of the shards that have no recorded trim, by `<topic id>/<shard>`. */
  const logStarts = new Map<string, number>();
  for (const prefix of options.topicIds?.map((id) => `shard/${id}/`) ?? ['shard/'])
    yield* unopenedWithTrimmedRecords(prefix, environment, table, options, logStarts);
  for (const prefix of options.topicIds?.map((id) => `chain/${id}/`) ?? ['chain/'])
    yield* unopenedUnderPrefix(prefix, environment, table, options, logStarts);
}

async function* unopenedWithTrimmedRecords(
  prefix: string,
  environment: ShardEnvironment,
  table: TopicView,
  options: ScanOptions,
  logStarts: Map<string, number>,
): AsyncGenerator<{ topicId: string; shard: number }> {
  if (options.signal.aborted) return;
  let keepMs: number | undefined;
  for await (const page of pagesOf(environment.meta, { prefix })) {
    for (const { key, value } of page.entries) {
      const [, topicId = '', shardText = ''] = key.split('/');
      const shard = Number(shardText);
      if (options.isOpen(topicId, shard) || environment.cluster?.owns(topicId, shard) === false) continue;
      const head = headCodec.decode(value, key);
      if (head.logStart > 0 && head.trimmedAt === undefined) logStarts.set(`${topicId}/${shardText}`, head.logStart);
      const dueAt = trimDueAt(environment, head);
      const mayFreeSpace = head.trimmedAt !== undefined && environment.shortage.affectsAny;
      const topic = table.byId(topicId)?.topic;
      const isOutdated = topic !== undefined && isBehind(head, topic);
      if (isOutdated) keepMs ??= await environment.keepTime.refresh();
      const mustFollow = isOutdated && (keepMs !== 0 || topic.undo !== undefined || lacksExpiry(head));
      const mayUndo = head.removals !== undefined || mustFollow;
      if (mayFreeSpace || mayUndo || dueAt <= environment.clock.wall()) yield { topicId, shard };
      else options.dueAt(topicId, dueAt);
    }
    if (options.signal.aborted) return;
  }
}

async function* unopenedUnderPrefix(
  prefix: string,
  environment: ShardEnvironment,
  table: TopicView,
  options: ScanOptions,
  logStarts: ReadonlyMap<string, number>,
): AsyncGenerator<{ topicId: string; shard: number }> {
  const wall = environment.clock.wall();
  let lastYielded = '';
  let size: ShardSize | undefined;
  if (options.signal.aborted) return;
  for await (const page of pagesOf(environment.meta, { prefix })) {
    for (const entry of page.entries) {
      const [, topicId = '', shardText = ''] = entry.key.split('/');
      const shard = Number(shardText);
      const name = `${topicId}/${shardText}`;
      const topic = table.byId(topicId)?.topic;
      if (topic === undefined || environment.cluster?.owns(topicId, shard) === false) continue;
      const row = segmentCodec.decode(entry.value, entry.key);
      if (row.state !== 'LOST' && !environment.engines.has(row.instance)) options.absent(row.instance, topic.name);
      if (name === lastYielded || options.isOpen(topicId, shard)) continue;
      size = addToShardSize(row, name, size);
      const isTrimmed = isPartlyTrimmed(environment, row, logStarts.get(name) ?? 0);
      const hasExcess = isTooLarge(size, topic.settings, environment.shortage.affectsAny);
      if (!isTrimmed && !hasExcess && !needsMaintenance(environment, row, topic.settings)) {
        options.dueAt(topicId, nextDueAt(row, topic.settings, wall));
        continue;
      }
      lastYielded = name;
      yield { topicId, shard };
    }
    if (options.signal.aborted) return;
  }
}

/** Totals over the rows of a shard that have been listed so far. */
interface ShardSize {
  readonly name: string;
  readonly bytes: number;
  readonly oldest: SegmentRow;
}

function addToShardSize(row: SegmentRow, name: string, before: ShardSize | undefined): ShardSize {
  if (before?.name !== name) return { name, bytes: row.bytes, oldest: row };
  return { name, bytes: before.bytes + row.bytes, oldest: row.base < before.oldest.base ? row : before.oldest };
}

/** @param isShort space is short, so a segment is also rewritten if half of it is beyond the retention */
function isTooLarge({ bytes, oldest }: ShardSize, { cleanup, retention }: TopicSettings, isShort: boolean): boolean {
  const freedBytes = isShort ? oldest.bytes / 2 : oldest.bytes;
  return cleanup !== 'compact' && retention.bytes >= 0 && bytes - freedBytes >= retention.bytes;
}

/** When the segment passes its retention or becomes old enough for its next tier. Infinite if neither lies ahead. */
function nextDueAt(row: SegmentRow, settings: TopicSettings, wall: number): number {
  const { ms } = settings.retention;
  const moves = scheduleOf(row, settings).flatMap(({ at }) => (at > wall ? at : []));
  return Math.min(ms >= 0 ? row.appendMaxTs + ms : Number.POSITIVE_INFINITY, ...moves);
}

function needsMaintenance(environment: ShardEnvironment, row: SegmentRow, settings: TopicSettings): boolean {
  if (isUnsealed(row) || row.state === 'DELETING' || isNeighbor(environment, row)) return true;
  if (row.archived && !row.compacted && Number.isFinite(maxCompactionStepMs(settings))) return true;
  if (dueMove(environment, settings, row) !== undefined) return true;
  return settings.retention.ms >= 0 && row.appendMaxTs + settings.retention.ms < deletionTime(environment.clock);
}
