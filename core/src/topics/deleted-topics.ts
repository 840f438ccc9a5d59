/** Deletes the segments and rows of deleted topics, once their deletion can no longer be undone. */

import { CHAINS, liveKey, type SegmentRow, segmentCodec, segmentIdPrefix } from '../chain/chain.ts';
import type { EngineInstance } from '../engine/instance.ts';
import { MOVES, OWNERS } from '../membership/rows.ts';
import type { MetaCommitResult, MetaEntry, MetaMutation } from '../meta/port.ts';
import { putAll } from '../meta/put-all.ts';
import { type RowCodec, rowCodec } from '../meta/row.ts';
import { pagesOf, rowsOf } from '../meta/rows-of.ts';
import { Lanes } from '../runtime/async/lanes.ts';
import { sleep } from '../runtime/async/sleep.ts';
import { deletionTime } from '../runtime/deletion-clock.ts';
import { mergeOverrides } from '../settings/settings.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import { deleteSegment } from '../shard/upkeep/deletion.ts';
import { delegateDeletion, delegateTopicDeletion } from '../shard/upkeep/drops.ts';
import { deleteWithPrefix, emptyPrefixes } from '../shard/upkeep/empty-prefixes.ts';
import { keptRows } from '../shard/upkeep/keep.ts';
import type { TopicOverrides, UndoState } from '../topic.ts';
import { isolateInChains } from './isolated-copy.ts';
import { SUPPORTED_SHARDS } from './shard-limit.ts';
import { deletingKey, retiredKey, type TopicRow, type TopicTable, topicCodec, topicKey } from './table.ts';

/** Kept small, because the commit that deletes a page of rows may also write one new row for each. */
const PAGE_SIZE = 50;

/** Marks a deleted topic whose segments are not kept for backups. */
const ERASE_ANNOTATION = 'robust.erase';
const SEAL_TIMEOUT_MS = 5000;
const POLL_MS = 20;

type Puts = NonNullable<MetaMutation['puts']>;

/** A deleted topic, as {@link topicCodec} writes it, plus the time when its last row was deleted. */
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

interface StoredTopic {
  readonly row: TopicRow;
  /** Under `topic/` or `deleting/`. */
  readonly key: string;
  readonly revision: number;
}

/** Ends a topic's shards, and frees its name. Its segments stay for as long as the row's `undo.deletedAt` is kept. */
export function commitDeletion(
  { meta, random }: ShardEnvironment,
  { row, key, revision }: StoredTopic,
): Promise<MetaCommitResult> {
  const keys = [deletingKey(row.id), ...(row.promoted ? [retiredKey(row.name)] : [])];
  return meta.commit({
    id: random.uuid(),
    guards: [{ key, revision }],
    puts: keys.map((one) => ({ key: one, value: topicCodec.encode(row) })),
    deletes: key === topicKey(row.name) ? [key, liveKey(row.id)] : [],
  });
}

/** @param erases keeps no segment for backups either */
export function withoutUndo({ undo, ...row }: TopicRow, erases: boolean): TopicRow {
  // its segments have got their references when it was deleted
  const isErased = erases || undo?.deletedAt !== undefined;
  return {
    ...row,
    overrides: mergeOverrides(row.overrides, isErased ? { annotations: { [ERASE_ANNOTATION]: 'true' } } : {}),
  };
}

/** Ends the undo of a deleted topic. @returns false if its row has changed */
export async function giveUpDeleted(
  environment: ShardEnvironment,
  stored: StoredTopic,
  erases = false,
): Promise<boolean> {
  if (!erases) await keepForBackups(environment, stored.row);
  return (await commitDeletion(environment, { ...stored, row: withoutUndo(stored.row, erases) })).ok;
}

/** Waits briefly for the owners of a deleted topic's shards, since only they can record where those end. */
export async function untilSealed(environment: ShardEnvironment, topicId: string): Promise<void> {
  const { clock, signal } = environment;
  const isOpen = ({ state }: SegmentRow): boolean => state === 'OPEN' || state === 'RECOVERING';
  const until = clock.monotonic() + SEAL_TIMEOUT_MS;
  while (
    [...(await chainRows(environment, topicId)).keys()].some(isOpen) &&
    clock.monotonic() < until &&
    !signal.aborted
  )
    await sleep(environment, POLL_MS);
}

/**
 * Segments that have a row are deleted immediately. A segment that was being created or copied when the topic was
 * deleted has no row, so the engines are listed for orphans after the grace period. Each instance does both in its own
 * lane, and what it fails to delete is retried in the next round.
 */
export class DeletedTopics {
  /** The subjects are `<instance>` for its orphans, and `<instance> <topic id>`. */
  readonly lanes: Lanes<string>;
  readonly #environment: ShardEnvironment;
  readonly #table: TopicTable;
  readonly #sweepAgain: (topicId: string) => void;
  /** By topic id: the time of the deletion for which its segments have got references. */
  readonly #referenced = new Map<string, number>();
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
    this.#table = table;
    this.#sweepAgain = sweepAgain;
  }

  /** Starts the next step for these topics, or for all. Waits only for Meta. */
  async sweep(topicIds?: readonly string[]): Promise<void> {
    const { meta, cluster, engines, signal } = this.#environment;
    if (cluster !== undefined && !cluster.isController) return this.#unlisted.clear();
    await this.#sweepKept();
    for await (const entry of topicIds ? this.#entriesOf(topicIds) : rowsOf(meta, 'deleting/')) {
      if (signal.aborted) return;
      await this.#sweepTopic(entry);
    }
    for (const instance of engines.values())
      if (this.#unlistedOn(instance.name).length > 0)
        this.lanes.add(instance.name, instance.name, (progress) => this.#deleteOrphans(instance, progress));
  }

  /** Kept topics may have as many shards as the others. Beyond that, the oldest go. */
  async #sweepKept(): Promise<void> {
    const deletedAt = ({ undo }: TopicRow): number => undo?.deletedAt ?? 0;
    const kept = [...this.#table.stored.rows()].filter(deletedAt).sort((a, b) => deletedAt(b) - deletedAt(a));
    for (const id of this.#referenced.keys()) if (this.#table.byId(id) !== undefined) this.#referenced.delete(id);
    let room = this.#environment.tuning.maxShards ?? SUPPORTED_SHARDS;
    for (const { id, name, shards } of kept) {
      const known = this.#table.stored.byId(id);
      room -= shards;
      if (known?.row.undo?.deletedAt !== undefined)
        await this.#keepOrGiveUp({ ...known, key: topicKey(name) }, room >= 0);
    }
  }

  async #keepOrGiveUp(stored: StoredTopic, hasRoom = true): Promise<void> {
    const environment = this.#environment;
    const { keepTime, engines, shortage, logger } = environment;
    const { id, name, undo: { deletedAt = 0 } = {} } = stored.row;
    const short = [...engines.keys()].filter((instance) => shortage.affectsOnAnyNode(instance));
    const full = short.length > 0 && [...(await instancesOf(environment, id))].find((one) => short.includes(one));
    if ((await keepTime.stillKeeps(deletedAt)) && hasRoom && !full) {
      if (this.#referenced.get(id) !== deletedAt) await keepForBackups(environment, stored.row);
      this.#referenced.set(id, deletedAt);
      const { key, revision } = stored;
      for (const instance of key === deletingKey(id) ? environment.neighbors.keys() : [])
        this.lanes.add(instance, `${instance} ${id}`, async () => {
          const rows = [...(await chainRows(environment, id))].filter(([row]) => row.instance === instance);
          await isolateInChains(environment, id, new Map(rows), { key, revision });
        });
      return;
    }
    if (!(await giveUpDeleted(environment, stored))) return;
    this.#referenced.delete(id);
    this.#sweepAgain(id);
    const why = full ? `space is short on ${full}` : 'deleted topics have too many shards';
    if (full || !hasRoom) logger.warn({ topic: name }, `${why}, so the deletion of a topic can no longer be undone`);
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
    if (undo?.deletedAt !== undefined) return await this.#keepOrGiveUp({ ...entry, row: topic });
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

/** Manifests list a deleted topic's segments only if they have references. */
async function keepForBackups(environment: ShardEnvironment, topic: TopicRow): Promise<void> {
  const rows = await chainRows(environment, topic.id);
  await putAll(environment, await keptRows(environment, topic, rows, topic.undo?.deletedAt ?? 0));
}

/** Each with the index of its shard. */
async function chainRows({ meta }: ShardEnvironment, topicId: string): Promise<Map<SegmentRow, number>> {
  const rows = new Map<SegmentRow, number>();
  for await (const { key, value } of rowsOf(meta, `${CHAINS}${topicId}/`))
    rows.set(segmentCodec.decode(value, key), Number(key.split('/')[2]));
  return rows;
}

function segmentPrefixes(topicId: string): string[] {
  return [`chain/${topicId}/`, `copy/${topicId}/`];
}

/** The fields that chain rows and copy rows have in common. */
function segmentIn({ value }: MetaEntry): Partial<SegmentRow> & Pick<SegmentRow, 'id' | 'instance'> {
  return JSON.parse(Buffer.from(value.subarray(4)).toString());
}

export async function instancesOf({ meta }: ShardEnvironment, topicId: string): Promise<Set<string>> {
  const instances = new Set<string>();
  for (const prefix of segmentPrefixes(topicId))
    for await (const entry of rowsOf(meta, prefix)) instances.add(segmentIn(entry).instance);
  return instances;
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
      if (topic.overrides.annotations?.[ERASE_ANNOTATION] === undefined)
        await putAll(environment, await keptRows(environment, topic, own, lostAt));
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
