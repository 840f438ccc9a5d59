/** Deletes the segments and rows of deleted topics, once their deletion can no longer be undone. */

import { type SegmentRow, segmentIdPrefix } from '../chain/chain.ts';
import type { EngineInstance } from '../engine/instance.ts';
import { MOVES, OWNERS } from '../membership/rows.ts';
import type { MetaEntry, MetaMutation } from '../meta/port.ts';
import { putAll } from '../meta/put-all.ts';
import { type RowCodec, rowCodec } from '../meta/row.ts';
import { pagesOf, rowsOf } from '../meta/rows-of.ts';
import { Lanes } from '../runtime/async/lanes.ts';
import { deletionTime } from '../runtime/deletion-clock.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import { deleteSegment } from '../shard/upkeep/deletion.ts';
import { delegateDeletion, delegateTopicDeletion } from '../shard/upkeep/drops.ts';
import { deleteWithPrefix, emptyPrefixes } from '../shard/upkeep/empty-prefixes.ts';
import { keptRows } from '../shard/upkeep/keep.ts';
import type { TopicOverrides, UndoState } from '../topic.ts';
import { getsReferences, instancesOf, segmentIn, segmentPrefixes } from './deletion.ts';
import { KeptDeletions } from './kept-deletions.ts';
import { deletingKey, type TopicRow, type TopicTable } from './table.ts';

/** Kept small, because the commit that deletes a page of rows may also write one new row for each. */
const PAGE_SIZE = 50;

type Puts = NonNullable<MetaMutation['puts']>;

/** A deleted topic, as `topicCodec` writes it, plus the time when its last row was deleted. */
interface DeletedTopic extends TopicRow {
  readonly emptiedAt?: number;
}

const deletedCodec: RowCodec<DeletedTopic> = rowCodec('T', 1, (json) => {
  const { id, name, shards, overrides, emptiedAt, undo } = json;
  if (typeof id !== 'string' || typeof name !== 'string' || typeof shards !== 'number')
    throw new Error('a field is missing');
  // validated before they were written
  const row = { id, name, shards, overrides: (overrides ?? {}) as TopicOverrides, undo: undo as UndoState | undefined };
  return typeof emptiedAt === 'number' ? { ...row, emptiedAt } : row;
});

/**
 * Segments that have a row are deleted immediately. A segment that was being created or copied when the topic was
 * deleted has no row, so the engines are listed for orphans after the grace period. Each instance does both in its own
 * lane, and what it fails to delete is retried in the next round.
 */
export class DeletedTopics {
  /** The subjects are `<instance>` for its orphans, and `<instance> <topic id>`. */
  readonly lanes: Lanes<string>;
  readonly #environment: ShardEnvironment;
  readonly #kept: KeptDeletions;
  readonly #sweepAgain: (topicId: string) => void;
  /** By topic id: the instances that have yet to be listed for orphans. */
  readonly #unlisted = new Map<string, Set<string>>();

  /**
   * @param environment its signal ends a deletion after the current page, and the next start continues it
   * @param sweepAgain called when an instance has finished a step for the topic
   */
  constructor(environment: ShardEnvironment, table: TopicTable, sweepAgain: (topicId: string) => void) {
    const { clock, logger } = environment;
    this.lanes = new Lanes({ name: 'sweeps', atOnce: 1, clock, logger });
    this.#environment = environment;
    this.#kept = new KeptDeletions(environment, table, this.lanes, sweepAgain);
    this.#sweepAgain = sweepAgain;
  }

  /** Starts the next step for these topics, or for all. Waits only for Meta. */
  async sweep(topicIds?: readonly string[]): Promise<void> {
    const { meta, cluster, engines, signal } = this.#environment;
    if (cluster !== undefined && !cluster.isController) return this.#unlisted.clear();
    await this.#kept.sweep();
    for await (const entry of topicIds ? this.#entriesOf(topicIds) : rowsOf(meta, 'deleting/')) {
      if (signal.aborted) return;
      await this.#sweepTopic(entry);
    }
    for (const instance of engines.values())
      if (this.#unlistedOn(instance.name).length > 0)
        this.lanes.add(instance.name, instance.name, (progress) => this.#deleteOrphans(instance, progress));
  }

  async *#entriesOf(topicIds: readonly string[]): AsyncGenerator<MetaEntry> {
    for (const id of topicIds) {
      const entry = await this.#environment.meta.get(deletingKey(id));
      if (entry === undefined) this.#unlisted.delete(id);
      else yield entry;
    }
  }

  async #sweepTopic(entry: MetaEntry): Promise<void> {
    const environment = this.#environment;
    const { meta, engines, random, clock, tuning } = environment;
    const topic = deletedCodec.decode(entry.value, entry.key);
    const { id, emptiedAt, undo } = topic;
    if (undo?.deletedAt !== undefined) return await this.#kept.keepOrGiveUp({ ...entry, row: topic });
    if (emptiedAt !== undefined && deletionTime(clock) < emptiedAt + tuning.deleteGraceMs) return;
    const instances = await instancesOf(environment, id);
    for (const name of instances)
      this.lanes.add(name, `${name} ${id}`, async (progress) => {
        if (await deleteSegments(environment, topic, name, progress)) this.#sweepAgain(id);
      });
    if (instances.size > 0) return;
    await removeShardRows(environment, id);
    if (emptiedAt === undefined && tuning.deleteGraceMs > 0) {
      await meta.commit({
        id: random.uuid(),
        guards: [{ key: entry.key, revision: entry.revision }],
        puts: [{ key: entry.key, value: deletedCodec.encode({ ...topic, emptiedAt: deletionTime(clock) }) }],
      });
      return;
    }
    const unlisted = this.#unlisted.get(id) ?? new Set(engines.keys());
    this.#unlisted.set(id, unlisted);
    if ([...unlisted].some((name) => engines.has(name))) return;
    await remove(environment, [entry.key], delegateTopicDeletion(environment, segmentIdPrefix(id)));
    this.#unlisted.delete(id);
  }

  #unlistedOn(instance: string): string[] {
    return [...this.#unlisted].flatMap(([id, instances]) => (instances.has(instance) ? id : []));
  }

  async #deleteOrphans(instance: EngineInstance, progress: () => void): Promise<void> {
    const environment = this.#environment;
    const topicIds = this.#unlistedOn(instance.name);
    const isEmpty = await emptyPrefixes([instance], topicIds.map(segmentIdPrefix));
    for (const id of topicIds) {
      const prefix = segmentIdPrefix(id);
      if (environment.signal.aborted) return;
      if (!isEmpty(instance.name, prefix) && !(await deleteWithPrefix(environment, instance, prefix))) return;
      progress();
      const unlisted = this.#unlisted.get(id);
      if (unlisted?.delete(instance.name) === true && unlisted.size === 0) this.#sweepAgain(id);
    }
  }
}

/** @returns whether the topic has no segment left on the instance */
async function deleteSegments(
  environment: ShardEnvironment,
  topic: TopicRow,
  instance: string,
  progress: () => void,
): Promise<boolean> {
  let isAllDeleted = true;
  // taken before the rows are read, so that a node that froze with them does not keep them for longer
  const lostAt = environment.clock.wall();
  for (const prefix of segmentPrefixes(topic.id))
    for await (const { entries } of pagesOf(environment.meta, { prefix, limit: PAGE_SIZE })) {
      if (environment.signal.aborted) return false;
      // only a chain's rows are SEALED, and the others are ignored
      const rows = entries.map((entry) => [segmentIn(entry) as SegmentRow, Number(entry.key.split('/')[2])] as const);
      const own = new Map(rows.filter(([row]) => row.instance === instance));
      if (getsReferences(topic)) await putAll(environment, await keptRows(environment, topic, own, lostAt));
      const done: string[] = [];
      const left: Puts[number][] = [];
      const deleteOne = async (entry: MetaEntry): Promise<void> => {
        const { id, instance: name, incarnation, node, state, bytes = 0 } = segmentIn(entry);
        if (name !== instance) return;
        const segment = { id, instance, incarnation, node, bytes: state === 'LOST' ? 0 : bytes };
        environment.readers.drop(id);
        const put = delegateDeletion(environment, segment);
        if (put !== undefined) left.push(put);
        if (put || (await deleteSegment(environment, { ...segment, loss: 'topic-deleted' }))) done.push(entry.key);
        else isAllDeleted = false;
        progress();
      };
      // together, because a deletion takes many turns of the event loop, which are long on a busy node
      await Promise.all(entries.map(deleteOne));
      await remove(environment, done, left);
    }
  return isAllDeleted;
}

async function removeShardRows(environment: ShardEnvironment, topicId: string): Promise<void> {
  for (const prefix of ['shard/', ...(environment.cluster === undefined ? [] : [OWNERS, MOVES])])
    for await (const { entries } of pagesOf(environment.meta, { prefix: `${prefix}${topicId}/`, limit: PAGE_SIZE }))
      await remove(
        environment,
        entries.map(({ key }) => key),
      );
}

async function remove(environment: ShardEnvironment, keys: readonly string[], puts: Puts = []): Promise<void> {
  if (keys.length > 0) await environment.meta.commit({ id: environment.random.uuid(), deletes: keys, puts });
}
