/** Background work for shards that are not open: those of deleted topics, and those unused since startup. */

import type { TopicOverrides, TopicSettings } from '../adapter.ts';
import { delegateDeletion, delegateTopicDeletion } from '../cluster/drops.ts';
import { MOVES, OWNERS } from '../cluster/rows.ts';
import { deletionTime } from '../deletion-clock.ts';
import type { MetaEntry, MetaMutation } from '../meta/port.ts';
import { type RowCodec, rowCodec } from '../meta/row.ts';
import { pagesOf } from '../meta/rows-of.ts';
import { headCodec, isUnsealed, type SegmentRow, segmentCodec, segmentIdPrefix } from '../shard/chain.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import { isNeighbor, trimDueAt } from '../shard/erasure.ts';
import { mayMove } from '../shard/moves.ts';
import { scheduleOf, targetInstanceOf } from '../shard/tiering.ts';
import { emptyPrefixes, type IsEmpty } from './empty-prefixes.ts';
import { deletingKey, type TopicRow, type TopicTable } from './table.ts';

/** Kept small, because the commit that deletes a page of rows may also write one new row for each. */
const PAGE_SIZE = 50;

/** A deleted topic, as {@link topicCodec} writes it, plus the time when its last row was deleted. */
interface DeletedTopic extends TopicRow {
  readonly emptiedAt?: number;
}

const deletedCodec: RowCodec<DeletedTopic> = rowCodec('T', 1, (json) => {
  const { id, name, shards, overrides, emptiedAt } = json;
  if (typeof id !== 'string' || typeof name !== 'string' || typeof shards !== 'number')
    throw new Error('a field is missing');
  const row = { id, name, shards, overrides: (overrides ?? {}) as TopicOverrides }; // validated before it was written
  return typeof emptiedAt === 'number' ? { ...row, emptiedAt } : row;
});

/** Deletes the segments and rows of deleted topics. Whatever an engine fails to delete is retried next time. */
export async function sweepDeletedTopics(environment: ShardEnvironment, topicIds?: readonly string[]): Promise<void> {
  const { meta } = environment;
  if (topicIds !== undefined) {
    for (const id of topicIds) {
      const entry = environment.signal.aborted ? undefined : await meta.get(deletingKey(id));
      if (entry !== undefined) await sweepEntry(environment, entry, () => false);
    }
    return;
  }
  for await (const page of pagesOf(meta, { prefix: 'deleting/' })) {
    const now = deletionTime(environment.clock);
    const due = page.entries
      .map(({ key, value }) => deletedCodec.decode(value, key))
      .filter(({ emptiedAt = now }) => now >= emptiedAt + environment.tuning.deleteGraceMs);
    const isEmpty = await emptyPrefixes(
      environment,
      due.map(({ id }) => segmentIdPrefix(id)),
    );
    for (const entry of page.entries) {
      if (environment.signal.aborted) return;
      await sweepEntry(environment, entry, isEmpty);
    }
  }
}

/**
 * Segments that have a row are deleted immediately. A segment that was being created or copied when the topic was
 * deleted has no row, so the engines are listed for orphans after the grace period.
 */
async function sweepEntry(environment: ShardEnvironment, entry: MetaEntry, isEmpty: IsEmpty): Promise<void> {
  const { meta, random, clock, tuning } = environment;
  const topic = deletedCodec.decode(entry.value, entry.key);
  const now = deletionTime(clock);
  const { emptiedAt = now } = topic;
  const isDue = now >= emptiedAt + tuning.deleteGraceMs;
  if (topic.emptiedAt !== undefined && !isDue) return;
  if (!(await sweepTopic(environment, topic.id))) return;
  if (isDue) {
    if (await sweepOrphans(environment, topic.id, isEmpty))
      await remove(environment, [entry.key], delegateTopicDeletion(environment, segmentIdPrefix(topic.id)));
    return;
  }
  await meta.commit({
    id: random.uuid(),
    guards: [{ key: entry.key, revision: entry.revision }],
    puts: [{ key: entry.key, value: deletedCodec.encode({ ...topic, emptiedAt }) }],
  });
}

/** @returns whether nothing is left. */
async function sweepOrphans(environment: ShardEnvironment, topicId: string, isEmpty: IsEmpty): Promise<boolean> {
  const prefix = segmentIdPrefix(topicId);
  for (const { name, engine } of environment.engines.values()) {
    if (isEmpty(name, prefix)) continue;
    try {
      for (let ids = await engine.list({ prefix, limit: PAGE_SIZE }); ids.length > 0; ) {
        for (const id of ids) await engine.delete(id);
        environment.counters.deletedSegments.value += ids.length;
        ids = await engine.list({ prefix, limit: PAGE_SIZE, after: ids.at(-1) ?? '' });
      }
    } catch (error) {
      environment.logger.warn(
        { topicId, instance: name, err: error },
        'could not clean up a deleted topic; will retry',
      );
      return false;
    }
  }
  return true;
}

/** @returns whether nothing is left. */
async function sweepTopic(environment: ShardEnvironment, topicId: string): Promise<boolean> {
  let isAllDeleted = true;
  for (const prefix of [`chain/${topicId}/`, `copy/${topicId}/`]) {
    for await (const { entries } of pagesOf(environment.meta, { prefix, limit: PAGE_SIZE })) {
      if (environment.signal.aborted) return false;
      const done: string[] = [];
      const left: Puts[number][] = [];
      for (const entry of entries) if (await deleteSegmentOf(environment, entry, left)) done.push(entry.key);
      await remove(environment, done, left);
      // continue, since later pages may have segments on healthy instances
      if (done.length < entries.length) isAllDeleted = false;
    }
  }
  if (!isAllDeleted) return false;
  for (const prefix of ['shard/', ...(environment.cluster === undefined ? [] : [OWNERS, MOVES])])
    for (;;) {
      const { entries } = await environment.meta.list({ prefix: `${prefix}${topicId}/`, limit: PAGE_SIZE });
      if (entries.length === 0) break;
      await remove(
        environment,
        entries.map((entry) => entry.key),
      );
    }
  return true;
}

/**
 * @returns whether the segment's row can be removed: the segment is deleted, or a request for another node to delete it
 * was added to `left`
 */
async function deleteSegmentOf(
  environment: ShardEnvironment,
  entry: MetaEntry,
  left: Puts[number][],
): Promise<boolean> {
  const {
    id,
    instance: name,
    incarnation,
    node,
  } = JSON.parse(Buffer.from(entry.value.subarray(4)).toString()) as Partial<SegmentRow>; // a chain row or a copy row
  if (id === undefined || name === undefined) return true;
  environment.readers.drop(id);
  const elsewhere = delegateDeletion(environment, { instance: name, id, node });
  if (elsewhere !== undefined) {
    left.push(elsewhere);
    return true;
  }
  const instance = environment.engines.get(name);
  if (instance === undefined) return false; // the instance is not currently configured
  if (incarnation !== undefined && incarnation !== instance.engine.incarnation) return true;
  if (!environment.mayDelete({ instance: name, id })) return false;
  try {
    await instance.engine.delete(id);
    environment.counters.deletedSegments.value++;
    return true;
  } catch (error) {
    environment.logger.warn({ segment: id, err: error }, 'could not delete a segment of a deleted topic; will retry');
    return false;
  }
}

type Puts = NonNullable<MetaMutation['puts']>;

async function remove(environment: ShardEnvironment, keys: readonly string[], puts: Puts = []): Promise<void> {
  if (keys.length > 0) await environment.meta.commit({ id: environment.random.uuid(), deletes: keys, puts });
}

export interface ScanOptions {
  /** All topics if absent. */
  readonly topicIds?: readonly string[] | undefined;
  isOpen(topicId: string, shard: number): boolean;
  /** Called with the wall time at which a segment of an unopened shard will need work because of its age. */
  dueAt(topicId: string, wall: number): void;
  /** Called when a segment of the topic is on an instance that is not configured. */
  absent(instance: string, topicName: string): void;
}

/** Yields the unopened shards that have a segment to recover, move or delete, or one that is past its retention. */
export async function* unopenedShardsWithWork(
  environment: ShardEnvironment,
  table: TopicTable,
  options: ScanOptions,
): AsyncGenerator<{ topicId: string; shard: number }> {
  for (const prefix of options.topicIds?.map((id) => `chain/${id}/`) ?? ['chain/'])
    yield* unopenedUnderPrefix(prefix, environment, table, options);
  for (const prefix of options.topicIds?.map((id) => `shard/${id}/`) ?? ['shard/'])
    yield* unopenedWithTrimmedRecords(prefix, environment, options);
}

async function* unopenedWithTrimmedRecords(
  prefix: string,
  environment: ShardEnvironment,
  options: ScanOptions,
): AsyncGenerator<{ topicId: string; shard: number }> {
  if (environment.signal.aborted) return;
  for await (const page of pagesOf(environment.meta, { prefix })) {
    for (const { key, value } of page.entries) {
      const [, topicId = '', shardText = ''] = key.split('/');
      const shard = Number(shardText);
      if (options.isOpen(topicId, shard) || environment.cluster?.owns(topicId, shard) === false) continue;
      const dueAt = trimDueAt(environment, headCodec.decode(value, key));
      if (dueAt <= environment.clock.wall()) yield { topicId, shard };
      else options.dueAt(topicId, dueAt);
    }
    if (environment.signal.aborted) return;
  }
}

async function* unopenedUnderPrefix(
  prefix: string,
  environment: ShardEnvironment,
  table: TopicTable,
  options: ScanOptions,
): AsyncGenerator<{ topicId: string; shard: number }> {
  const wall = environment.clock.wall();
  let lastYielded = '';
  let size: ShardSize | undefined;
  if (environment.signal.aborted) return;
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
      if (!needsMaintenance(environment, row, topic.settings) && !isTooLarge(size, topic.settings)) {
        options.dueAt(topicId, nextDueAt(row, topic.settings, wall));
        continue;
      }
      lastYielded = name;
      yield { topicId, shard };
    }
    if (environment.signal.aborted) return;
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

function isTooLarge({ bytes, oldest }: ShardSize, { cleanup, retention }: TopicSettings): boolean {
  return cleanup !== 'compact' && retention.bytes >= 0 && bytes - oldest.bytes >= retention.bytes;
}

/** When the segment passes its retention or becomes old enough for its next tier. Infinite if neither lies ahead. */
function nextDueAt(row: SegmentRow, settings: TopicSettings, wall: number): number {
  const { ms } = settings.retention;
  const moves = scheduleOf(row, settings).flatMap(({ at }) => (at > wall ? at : []));
  return Math.min(ms >= 0 ? row.appendMaxTs + ms : Number.POSITIVE_INFINITY, ...moves);
}

function needsMaintenance(environment: ShardEnvironment, row: SegmentRow, settings: TopicSettings): boolean {
  if (isUnsealed(row) || row.state === 'DELETING' || isNeighbor(environment, row)) return true;
  const wall = environment.clock.wall();
  const targetInstance = targetInstanceOf(row, settings, wall);
  if (
    row.state === 'SEALED' &&
    targetInstance !== row.instance &&
    mayMove(environment.engines, settings, row, targetInstance)
  )
    return true;
  return settings.retention.ms >= 0 && row.appendMaxTs + settings.retention.ms < deletionTime(environment.clock);
}
