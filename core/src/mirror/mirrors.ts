import { isDeepStrictEqual } from 'node:util';
import type {
  MirrorOrigin,
  MirrorPosition,
  MirrorPromotion,
  MirrorRow,
  MirrorStop,
  SkippedRange,
  SourceDetails,
  SourceSettings,
} from '../broker/mirrored.ts';
import type { HeadRow, MirrorHead } from '../chain/chain.ts';
import { CHAINS, headCodec, headKey } from '../chain/chain.ts';
import type { Shards } from '../cluster/shards.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { isStorageError, StorageError } from '../runtime/errors.ts';
import { resolveSettings, valueAt } from '../settings/settings.ts';
import { maxBatchBytesOf } from '../settings/tiers.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import type { ShardLog } from '../shard/log.ts';
import type { Shard } from '../shard.ts';
import type { Topic } from '../topic.ts';
import type { TopicChanges } from '../topics/changes.ts';
import { rememberCompaction } from '../topics/mirrored/settings.ts';
import { retiredKey, type TopicTable, topicCodec } from '../topics/table.ts';
import { Copier } from './copier.ts';
import { LogStart, slowestReader } from './log-start.ts';
import { promotedRow } from './promoted-row.ts';
import type { MissingOffsets, SourceStart } from './source-start.ts';
import { uncopiedState } from './uncopied-state.ts';

const MAX_SKIPPED = 256;

export interface SourceTopic {
  readonly shards: number;
  readonly settings: SourceSettings;
  readonly details?: SourceDetails;
}

/**
 * What a follower does to mirrored topics, besides `Shard.copy`. Their state is in `Topic.mirror`, and
 * `StorageAdapter.watch` reports its changes. Every call can be repeated.
 *
 * Calls that take a topic work on any node, and leave a topic that is not a mirror as it is. Calls that take a shard
 * work only on its owner, and otherwise throw NOT_OWNER.
 */
export class Mirrors {
  readonly #environment: ShardEnvironment;
  readonly #table: TopicTable;
  readonly #changes: TopicChanges;
  readonly #shards: Shards;
  /** Waits briefly until a restore would know that the topic has been promoted. */
  readonly #waitUntilListed: (topic: Topic) => Promise<void>;

  constructor(
    environment: ShardEnvironment,
    table: TopicTable,
    changes: TopicChanges,
    shards: Shards,
    waitUntilListed: (topic: Topic) => Promise<void>,
  ) {
    this.#waitUntilListed = waitUntilListed;
    this.#environment = environment;
    this.#table = table;
    this.#changes = changes;
    this.#shards = shards;
  }

  /** From now on, only {@link create} makes a topic for whose name `sourceOf` returns a source. */
  reserveNames(sourceOf: (name: string) => string | undefined): void {
    this.#changes.reservedFor = sourceOf;
  }

  /** Whether producers of another cluster may move to this one. */
  get hasSources(): boolean {
    const { mirrorsBySource, promotedBySource } = this.#table;
    return this.#changes.reservedFor !== undefined || mirrorsBySource.size + promotedBySource.size > 0;
  }

  reservedFor(name: string): string | undefined {
    return this.#changes.reservedFor?.(name);
  }

  /** Whether a topic of the source is still a mirror. */
  hasMirrors(source: string): boolean {
    return this.#table.mirrorsBySource.has(source);
  }

  hasPromoted(source: string): boolean {
    return this.#table.promotedBySource.has(source);
  }

  /**
   * Only a new topic can be a mirror, so a promoted one never follows again.
   * @throws as `createTopic`; NOT_SUPPORTED if the engine is not durable, or a node's release lacks mirrors;
   * TOPIC_INVALID if this topic of the source was promoted here and then deleted
   */
  async create(
    name: string,
    origin: MirrorOrigin,
    { shards, settings, details }: SourceTopic,
    annotations?: Topic['annotations'],
  ): Promise<Topic> {
    const { source, clusterId, topicId } = origin;
    const retired = await this.#environment.meta.get(retiredKey(name));
    const promoted = retired && topicCodec.decode(retired.value, retired.key).promoted;
    if (promoted?.clusterId === clusterId && promoted.topicId === topicId)
      throw new StorageError('TOPIC_INVALID', `${name} was promoted here and then deleted`, {
        hint: `Leave it out of the source's topics, or copy it again: robust-server mirror resume ${name}`,
      });
    const mirror = { source, clusterId, topicId, settings, details: details && { ...details, datedSince: 0 } };
    return this.#changes.create(name, { overrides: { shards, ...(annotations && { annotations }) } }, mirror);
  }

  /** Lets a topic that was promoted and then deleted be mirrored again. @returns false if there is no such topic */
  async forgetPromotion(name: string): Promise<boolean> {
    const { meta, random } = this.#environment;
    if ((await meta.get(retiredKey(name))) === undefined) return false;
    await meta.commit({ id: random.uuid(), deletes: [retiredKey(name)] });
    return true;
  }

  /** Adds shards, and replaces the source's settings. Costs nothing if neither has changed. @throws as `alterTopic` */
  async update(topic: Topic, { shards = 0, settings, details }: Partial<SourceTopic>): Promise<Topic> {
    // until a mirror has details, its copies are dated by their timestamps
    const datedSince = details?.kind === 'robustmq' ? Math.floor(this.#environment.clock.wall()) : 0;
    const updated = (mirror: MirrorRow): MirrorRow => ({
      ...rememberCompaction(mirror, topic),
      settings: settings ?? mirror.settings,
      // during a rolling upgrade, only some nodes of the source tell everything
      ...(details &&
        (details.isComplete || !mirror.details?.isComplete) && {
          details: { datedSince, ...mirror.details, ...details },
        }),
    });
    if (shards <= topic.shards && isDeepStrictEqual(topic.mirror && updated(topic.mirror), topic.mirror)) return topic;
    return await this.#changes.changeMirror(topic, (row, mirror) => ({
      ...row,
      ...(shards > row.shards && { shards, overrides: { ...row.overrides, shards } }),
      mirror: updated(mirror),
    }));
  }

  async setDiffered(topic: Topic, hasDiffered: boolean): Promise<void> {
    if (hasDiffered !== (topic.mirror?.hasDiffered ?? false))
      await this.#change(topic, () => ({ hasDiffered: hasDiffered || undefined }));
  }

  /** Changes nothing unless the check is in one of the states `from`. */
  setKeyCheck(topic: Topic, from: readonly MirrorRow['keyCheck'][], to: MirrorRow['keyCheck']): Promise<Topic> {
    return this.#change(topic, ({ keyCheck }) => (from.includes(keyCheck) ? { keyCheck: to } : {}));
  }

  /** A mirror that is already stopped keeps its first cause. */
  stop(topic: Topic, stop: MirrorStop): Promise<Topic> {
    return this.#change(topic, (mirror) => ({ stop: stop.cause === 'lost' ? stop : (mirror.stop ?? stop) }));
  }

  /**
   * @param acceptedGaps stored for the shards' owners, which then call {@link skipTo}
   * @throws SEGMENT_LOST if the mirror has lost records here
   */
  resume(topic: Topic, acceptedGaps?: MirrorRow['acceptedGaps']): Promise<Topic> {
    return this.#change(topic, (mirror) => {
      if (mirror.stop?.cause === 'lost') throw new StorageError('SEGMENT_LOST', mirror.stop.message);
      return { stop: undefined, acceptedGaps: acceptedGaps ?? mirror.acceptedGaps };
    });
  }

  /** Resumes without these offsets, unless the mirror has meanwhile stopped for something else. */
  skip(topic: Topic, range: SkippedRange): Promise<Topic> {
    return this.#change(topic, ({ stop, skipped = [] }) =>
      isDeepStrictEqual(stop?.skippable, range)
        ? { stop: undefined, skipped: [...skipped, range].slice(-MAX_SKIPPED) }
        : {},
    );
  }

  /** Also for a promoted topic. @throws META_GUARD_FAILED if the topic has changed meanwhile */
  renameSource(topic: Topic, from: string, to: string): Promise<void> {
    return this.#changes.renameSource(topic, from, to);
  }

  /** The largest batch that all of the topic's engines accept. */
  maxBatchBytes({ settings }: Topic): number {
    return maxBatchBytesOf(settings, this.#environment.engines);
  }

  /**
   * Waits for the copies in flight. Call it before the first fetch and after any error.
   * @throws SEGMENT_LOST after a loss here, for which it stops the mirror; why the shard is unavailable
   */
  async position(shard: Shard): Promise<MirrorPosition> {
    const log = this.#logOf(shard);
    try {
      return await log.part(Copier).position();
    } catch (error) {
      if (isStorageError(error, 'SEGMENT_LOST') && log.store.head.mirror?.isLost)
        await this.stop(log.topic, { cause: 'lost', message: error.message });
      throw error;
    }
  }

  /**
   * Moves the log's end forward to the source's log start, which may be inside a batch. An empty log then starts there.
   * Any other gets a gap, which aborts its open transactions.
   */
  async skipTo(shard: Shard, offset: number): Promise<void> {
    await this.#logOf(shard).part(Copier).skipTo(offset);
  }

  /**
   * Keeps what the source keeps for an undo, and lowers the log start after one. Pass every answer, in order, and wait
   * for the result before {@link followLogStart}. @returns offsets that the source has, and that cannot come back here
   */
  async keepAsSource(shard: Shard, source: SourceStart): Promise<MissingOffsets | undefined> {
    const log = this.#logOf(shard);
    await log.opened();
    return await log.part(LogStart).keep(source, log.part(Copier));
  }

  /**
   * Deletes what the source has deleted, unless its own retention keeps that. It stops at what a table or a durable
   * reader still needs, so call it periodically. Costs nothing if there is nothing to delete, and else waits for the
   * readers' answer, which can take minutes.
   */
  async followLogStart(shard: Shard, sourceStart: number): Promise<void> {
    const log = this.#logOf(shard);
    await log.opened();
    await log.part(LogStart).follow(sourceStart, log.part(Copier));
  }

  /** A durable reader for which the shard may keep records below this offset. Works on any node. */
  async readerBelow({ topic, index }: Shard, offset: number): Promise<string | undefined> {
    return (await slowestReader(this.#environment.durableReaders, topic, index, offset))?.reader;
  }

  /** Records that offsets which the copy has passed are gaps at the source, so that lag leaves them out. */
  async storeGaps(shard: Shard, gaps: NonNullable<HeadRow['copiedGaps']>): Promise<void> {
    await this.#logOf(shard).part(Copier).storeGaps(gaps);
  }

  /** Aborts the open transactions of these producers at the log's end, without using an offset. */
  async abort(shard: Shard, producerIds: ReadonlySet<number>): Promise<void> {
    await this.#logOf(shard).part(Copier).abort(producerIds);
  }

  /** Step 1, which cannot be undone. Copying continues, and writes are still refused. */
  beginPromotion(topic: Topic, { id, isForced }: MirrorPromotion): Promise<Topic> {
    return this.#change(topic, ({ promotion }) => ({
      promotion: { id, isForced: isForced || promotion?.isForced === true },
    }));
  }

  /** Step 2, for each shard: ends copying, aborts open transactions and forgets the source's producers. */
  async promoteShard(shard: Shard): Promise<void> {
    await this.#logOf(shard).part(Copier).promote();
  }

  /** By shard, from Meta: where its copied records end, or undefined until it has finished step 2. */
  async promotedEnds(topic: Topic): Promise<(number | undefined)[]> {
    return (await this.headsOf(topic)).map(({ isPromoted, end }) => isPromoted && end);
  }

  /** By shard, from Meta. */
  async headsOf({ id, shards }: Topic): Promise<MirrorHead[]> {
    const heads = new Map<string, MirrorHead | undefined>();
    for await (const { key, value } of rowsOf(this.#environment.meta, `shard/${id}/`))
      heads.set(key, headCodec.decode(value, key).mirror);
    return Array.from({ length: shards }, (_, index) => heads.get(headKey(id, index)) ?? {});
  }

  /** For a promoted shard: runs one `append` at a time, and stores its result as the head's `lateEnd`. */
  async copyLate(shard: Shard, append: (head: MirrorHead) => Promise<number>): Promise<void> {
    await this.#logOf(shard).part(Copier).copyLate(append);
  }

  /** Step 3: makes the topic writable. @returns false, without a change, until all shards have finished step 2 */
  async finishPromotion(topic: Topic, queueStarts?: readonly number[]): Promise<boolean> {
    const heads = (await this.headsOf(topic)).filter(({ isPromoted }) => isPromoted);
    const at = Math.floor(this.#environment.clock.wall());
    const changed = await this.#changes.changeMirror(topic, (row, _, mirror) =>
      heads.length < row.shards ? row : promotedRow(row, mirror, topic.settings, heads, at, queueStarts),
    );
    await this.#waitUntilListed(changed);
    return changed.mirror === undefined;
  }

  /** By path: the values that a rule would give the topic, if it did not have others. */
  overriddenRule({ name, origins }: Topic): Record<string, unknown> {
    const ruled = resolveSettings(name, {}, this.#table.policy);
    const paths = Object.keys(origins).filter(
      (path) => ruled.origins[path]?.startsWith('rule ') && origins[path] !== ruled.origins[path],
    );
    return Object.fromEntries(paths.map((path) => [path, valueAt(ruled.settings, path)]));
  }

  /** What a mirror of this cluster would lack. @throws META_UNAVAILABLE */
  uncopiedState(): Promise<string[]> {
    return uncopiedState(this.#environment.meta, async (name) => {
      const id = this.#table.get(name)?.topic.id;
      return (
        id !== undefined &&
        (await this.#environment.meta.list({ prefix: `${CHAINS}${id}/`, limit: 1 })).entries.length > 0
      );
    });
  }

  #change(topic: Topic, change: (mirror: MirrorRow) => Partial<MirrorRow>): Promise<Topic> {
    return this.#changes.changeMirror(topic, (row, mirror) => ({ ...row, mirror: { ...mirror, ...change(mirror) } }));
  }

  #logOf({ topic, index }: Shard): ShardLog {
    return this.#shards.shard(topic, index).log;
  }
}
