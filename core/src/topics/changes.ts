import { isDeepStrictEqual } from 'node:util';
import type { AlterTopicOptions, CreateTopicOptions } from '../adapter.ts';
import { ALL_INTERNAL_TOPICS, type InternalTopic, isHeldTopic } from '../broker/internal-names.ts';
import type { MirrorRow, TopicMirror } from '../broker/mirrored.ts';
import { liveKey } from '../chain/chain.ts';
import { checkEnginesEverywhere, nodesLacking } from '../membership/engines-everywhere.ts';
import { refuseLocalTopic } from '../membership/local-topics.ts';
import type { Put } from '../meta/put-all.ts';
import { isStorageError, messageWithHint, StorageError } from '../runtime/errors.ts';
import { deletesMore } from '../settings/deletes-more.ts';
import {
  DEFAULT_INTERNAL_SHARDS,
  existingInternalShards,
  internalEngine,
  internalSettings,
  isInternal,
} from '../settings/internal.ts';
import { alteredOverrides } from '../settings/retention-origin.ts';
import { mergeOverrides, resolveSettings } from '../settings/settings.ts';
import { instancesOf } from '../settings/tiers.ts';
import { instanceOf, type ShardEnvironment } from '../shard/environment.ts';
import { canUndo } from '../shard/upkeep/removals.ts';
import type { Topic, TopicOverrides } from '../topic.ts';
import { commitDeletion, finalRow, untilSealed } from './deletion.ts';
import { deletedRow, recreatedRow } from './kept-topics.ts';
import { checkMirrorChanges, checkMirrorEngines } from './mirrored/refusal.ts';
import { rememberCompaction } from './mirrored/settings.ts';
import { checkProtectedChange, checkProtectionFormat, refuseIfProtected } from './protection.ts';
import { checkShardLimit } from './shard-limit.ts';
import {
  type KnownTopic,
  restoringKey,
  retiredKey,
  type TopicRow,
  type TopicTable,
  topicCodec,
  topicKey,
  topicOf,
} from './table.ts';
import { checkInternalCleanup, checkRequest, checkShards, checkTopicName, weakerStorage } from './validate.ts';

/** How often a change is tried while other nodes change the same row. */
const MAX_TRIES = 10;

/** What a deletion keeps: the whole topic for an undo, the segments that backups need, or nothing. */
type Keeps = 'undo' | 'backups' | 'nothing';

export interface AlterOptions extends AlterTopicOptions {
  /** Runs once the change is known to be valid, and can refuse it by throwing. */
  review?(before: Topic, after: Topic): Promise<void>;
}

/** Creates, alters and deletes topics. Each change is one commit to Meta, which is then applied to the table. */
export class TopicChanges {
  /** The source for whose mirror a name is reserved. */
  reservedFor: ((name: string) => string | undefined) | undefined;
  readonly #environment: ShardEnvironment;
  readonly #table: TopicTable;

  constructor(environment: ShardEnvironment, table: TopicTable) {
    this.#environment = environment;
    this.#table = table;
  }

  async create(name: string, options: CreateTopicOptions = {}, mirror?: MirrorRow): Promise<Topic> {
    checkTopicName(name);
    if (isInternal(name)) throw new StorageError('TOPIC_INVALID', `${name} is reserved for an internal topic`);
    const source = mirror || this.#table.get(name) ? undefined : this.reservedFor?.(name);
    if (source !== undefined)
      throw new StorageError('TOPIC_MIRRORED', `the name ${name} is reserved for a mirror of the source ${source}`, {
        hint: "Create the topic at the source, or leave it out of the source's topics",
      });
    return this.#create(name, options, [name], mirror);
  }

  async internal(name: InternalTopic): Promise<Topic> {
    const known = this.#table.get(name);
    const { engines, cluster } = this.#environment;
    // a node that lacks the engine, as during a rolling change, could not serve its part of the topic
    const usable = [...engines].filter(
      ([instance, { capabilities }]) =>
        capabilities.placement !== 'cluster' || nodesLacking(instance, cluster).length === 0,
    );
    const engine = internalEngine(new Map(usable), this.#table.policy.defaults.engine, cluster !== undefined);
    const { maxBatchBytes } = instanceOf(this.#environment, engine).definition.capabilities;
    const settings = internalSettings(name, engine, maxBatchBytes);
    if (known !== undefined) return this.#moveToSharedEngine(known.topic, settings);
    return this.#orExisting(name, this.#createInternal(name, settings));
  }

  /** Logs a warning if this node's `internalShards` has no effect, because internal topics with another count exist. */
  warnIfInternalShardsDiffer(): void {
    const configured = this.#environment.tuning.internalShards;
    const shards = this.#existingInternalShards();
    if (configured === undefined || shards === undefined || shards === configured) return;
    this.#environment.logger.warn(
      { configured, shards },
      'storage.internalShards is ignored: internal topics keep the shard count that they were created with',
    );
  }

  /** The first internal topic fixes the shard count for all, whatever the configuration of other nodes says. */
  async #createInternal(name: InternalTopic, settings: TopicOverrides): Promise<Topic> {
    if (isHeldTopic(name)) return this.#create(name, { overrides: settings });
    const configured = this.#environment.tuning.internalShards ?? DEFAULT_INTERNAL_SHARDS;
    if (this.#existingInternalShards() === undefined) {
      try {
        return await this.#create(name, { overrides: { ...settings, shards: configured } }, ALL_INTERNAL_TOPICS);
      } catch (error) {
        if (!isStorageError(error, 'TOPIC_EXISTS')) throw error;
        await Promise.all(ALL_INTERNAL_TOPICS.map((other) => this.#load(other)));
        this.warnIfInternalShardsDiffer();
      }
    }
    return this.#create(name, { overrides: { ...settings, shards: this.#existingInternalShards() ?? configured } });
  }

  #existingInternalShards(): number | undefined {
    return existingInternalShards((name) => this.#table.get(name)?.topic);
  }

  /** Moves an internal topic from a node's own disk to an engine that all nodes can reach, once there is a cluster. */
  async #moveToSharedEngine(topic: Topic, settings: TopicOverrides): Promise<Topic> {
    const { maxMessageBytes } = settings;
    const engine = settings.engine ?? '';
    const { engines, logger } = this.#environment;
    const isNodeLocal = engines.get(topic.settings.engine)?.capabilities.placement === 'node';
    if (!isNodeLocal || engines.get(engine)?.capabilities.placement !== 'cluster') return topic;
    try {
      return await this.alter(
        topic.name,
        { engine, ...(maxMessageBytes && { maxMessageBytes }) },
        { allowWeakerDurability: true },
      );
    } catch (error) {
      // another node may have moved the topic first
      if (!isStorageError(error, 'META_GUARD_FAILED'))
        logger.warn({ topic: topic.name, engine, err: error }, 'an internal topic remains on the disk of one node');
      return topic;
    }
  }

  /** @throws TOPIC_EXISTS if one of the topics in `absent` exists */
  async #create(
    name: string,
    options: CreateTopicOptions,
    absent: readonly string[] = [name],
    mirror?: MirrorRow,
    tries = 1,
  ): Promise<Topic> {
    const overrides = mergeOverrides({}, options.overrides ?? {});
    const { settings } = resolveSettings(name, overrides, this.#table.policy);
    checkRequest(overrides, settings, this.#environment, name);
    checkProtectionFormat(overrides, this.#environment);
    if (this.#table.get(name) !== undefined) throw new StorageError('TOPIC_EXISTS', `topic ${name} exists already`);
    if (!isInternal(name)) checkEnginesEverywhere(overrides, this.#environment.cluster);
    await refuseLocalTopic(this.#environment, settings);
    this.#checkShardLimit(name, settings.shards);
    const row: TopicRow = {
      id: this.#environment.random.uuid(),
      name,
      shards: settings.shards,
      overrides,
      ...(mirror && { mirror }),
    };
    if (mirror !== undefined) this.#checkMirror(row);
    if (options.validateOnly) return topicOf(row, this.#table.policy);
    const deleted = this.#table.stored.get(name);
    if (deleted !== undefined && deleted.row.undo?.deletedAt !== undefined) {
      const recreated = options.continues ? await this.#recreate(deleted, overrides) : await this.releaseName(name);
      if (recreated !== undefined) return recreated;
    }
    for (const owner of this.#environment.holds.owners()) await owner.beforeCreate(name);
    const result = await this.#environment.meta.commit({
      id: this.#environment.random.uuid(),
      guards: [...absent.map(topicKey), restoringKey(name)].map((key) => ({ key, revision: 0 })),
      puts: [
        { key: topicKey(name), value: topicCodec.encode(row) },
        { key: liveKey(row.id), value: new Uint8Array(0) },
      ],
    });
    if (result.ok) return this.#table.put(row, result.revision);
    if (result.key === restoringKey(name))
      throw new StorageError('TOPIC_EXISTS', `topic ${name} is being restored`, { hint: 'Wait for the restore' });
    // the caller may want to use the topic, and the watch may not have delivered it yet
    await this.#load(name);
    const isDeleted = this.#table.get(name) === undefined && this.#table.stored.get(name) !== undefined;
    if (!isDeleted) throw new StorageError('TOPIC_EXISTS', `topic ${name} exists already`);
    if (tries >= MAX_TRIES) throw changedConcurrently(name);
    return await this.#create(name, options, absent, mirror, tries + 1);
  }

  /** @returns undefined if the deleted topic's row has changed, or if it cannot continue and has lost its name */
  async #recreate(deleted: KnownTopic, wanted: TopicOverrides): Promise<Topic | undefined> {
    await this.#environment.keepTime.refresh();
    const row = recreatedRow(deleted.row, wanted, this.#table.policy, (at) => this.#environment.keepTime.keeps(at));
    const topic = topicOf(row, this.#table.policy);
    const hasInstances = instancesOf(topic.settings).every((instance) => this.#environment.engines.has(instance));
    if (!hasInstances || !canUndo(this.#environment, topic)) return await this.releaseName(row.name);
    this.#checkShardLimit(row.name, row.shards);
    return await this.#replace(row, deleted.revision).catch((error: unknown) => {
      if (!isStorageError(error, 'META_GUARD_FAILED')) throw error;
      return undefined;
    });
  }

  /** Takes the name from a deleted topic that is kept for an undo. It can then only be copied. */
  async releaseName(name: string): Promise<undefined> {
    await this.#load(name);
    const deleted = this.#table.stored.get(name);
    if (deleted?.row.undo?.deletedAt === undefined) return;
    await untilSealed(this.#environment, deleted.row.id);
    const result = await commitDeletion(this.#environment, { ...deleted, key: topicKey(name) });
    if (result.ok) this.#table.remove(name, result.revision);
  }

  #checkShardLimit(name: string, added: number): void {
    if (!isInternal(name)) checkShardLimit(this.#table.shards, added, this.#environment.tuning.maxShards);
  }

  async ensure(name: string, overrides: TopicOverrides = {}): Promise<Topic> {
    const known = this.#table.get(name);
    if (known !== undefined) return known.topic;
    if (!this.#table.policy.autoCreate) throw unknownTopic(name, 'Create it first: robust-server topic create');
    return this.#orExisting(name, this.create(name, { overrides, continues: true })).catch((error: unknown) => {
      // clients retry a missing topic, so they find the mirror or the restored topic once it exists
      const isReserved = isStorageError(error, 'TOPIC_MIRRORED', 'TOPIC_EXISTS');
      throw isReserved ? new StorageError('TOPIC_UNKNOWN', messageWithHint(error)) : error;
    });
  }

  async exists(name: string): Promise<boolean> {
    if (this.#table.get(name) === undefined) await this.#load(name);
    return this.#table.get(name) !== undefined;
  }

  /** Returns the topic being created, or the existing one if someone else created it first. */
  async #orExisting(name: string, created: Promise<Topic>): Promise<Topic> {
    try {
      return await created;
    } catch (error) {
      if (!isStorageError(error, 'TOPIC_EXISTS')) throw error;
      const topic = this.#table.get(name)?.topic;
      if (topic === undefined) throw error;
      return topic;
    }
  }

  /** Reads a topic's row from Meta, since the watch may not have delivered it yet. */
  async #load(name: string): Promise<Topic | undefined> {
    const row = await this.#environment.meta.get(topicKey(name));
    return row && this.#table.put(topicCodec.decode(row.value, row.key), row.revision);
  }

  async alter(name: string, changes: TopicOverrides, options: AlterOptions = {}): Promise<Topic> {
    const known = this.#table.get(name);
    if (known === undefined) throw unknownTopic(name);
    checkMirrorChanges(known.topic, changes);
    checkShards(changes, known.topic);
    const row: TopicRow = {
      ...known.row,
      shards: changes.shards ?? known.row.shards,
      overrides: alteredOverrides(known.row.overrides, changes),
    };
    const changed = topicOf(row, this.#table.policy);
    const { settings } = changed;
    checkRequest(changes, settings, this.#environment, name);
    checkProtectionFormat(changes, this.#environment);
    checkProtectedChange(known.topic, changed, this.#environment.engines);
    if (!isInternal(name)) checkEnginesEverywhere(changes, this.#environment.cluster);
    if (changes.engine !== undefined || changes.archive !== undefined)
      await refuseLocalTopic(this.#environment, settings);
    this.#checkShardLimit(name, row.shards - known.row.shards);
    checkMirrorEngines(changed, this.#environment.engines);
    checkInternalCleanup(known.topic, settings);
    const weaker = weakerStorage(known.topic.settings, settings, this.#environment.engines);
    if (weaker !== undefined && options.allowWeakerDurability !== true)
      throw new StorageError('WEAKER_DURABILITY', weaker, {
        hint: 'Pass --allow-weaker-durability if this is intended',
      });
    await options.review?.(known.topic, changed);
    if (options.validateOnly) return changed;
    const takes = deletesMore(known.topic, changed);
    const lowered = takes ? { ...row.lowered, [takes]: Math.floor(this.#environment.clock.wall()) } : row.lowered;
    return this.#replace(
      { ...row, lowered, ...(row.mirror && { mirror: rememberCompaction(row.mirror, known.topic) }) },
      known.revision,
    );
  }

  /** Changes a mirror's row as it is in Meta now. Any other topic is left as it is. @throws TOPIC_UNKNOWN */
  changeMirror(
    mirrored: Topic,
    change: (row: TopicRow, mirror: MirrorRow, resolved: TopicMirror) => TopicRow,
  ): Promise<Topic> {
    return this.#update(mirrored, (before, topic) => {
      if (before.mirror === undefined || topic.mirror === undefined) return undefined;
      const row = change(before, before.mirror, topic.mirror);
      if (isDeepStrictEqual(topicCodec.encode(row), topicCodec.encode(before))) return undefined;
      if (row.shards > before.shards || (row.mirror ?? before.mirror).settings !== before.mirror.settings) {
        this.#checkMirror(row);
        this.#checkShardLimit(row.name, row.shards - before.shards);
      }
      return row;
    });
  }

  /** Unlike {@link alter}, this works if the topic's settings are no longer valid. @throws TOPIC_UNKNOWN */
  annotate(topic: Topic, annotations: Readonly<Record<string, string>>): Promise<Topic> {
    return this.#update(topic, (row) => ({ ...row, overrides: mergeOverrides(row.overrides, { annotations }) }));
  }

  notePurge(topic: Topic): Promise<Topic> {
    const purge = Math.floor(this.#environment.clock.wall());
    return this.#update(topic, (row) => ({ ...row, lowered: { ...row.lowered, purge } }));
  }

  #update({ id, name }: Topic, change: (row: TopicRow, topic: Topic) => TopicRow | undefined): Promise<Topic> {
    return retryAfterChanges(async () => {
      const known = (await this.#load(name)) && this.#table.byId(id);
      if (known === undefined) throw unknownTopic(name);
      const row = change(known.row, known.topic);
      return row === undefined ? known.topic : await this.#replace(row, known.revision);
    });
  }

  async renameSource({ id }: Topic, from: string, source: string): Promise<void> {
    const known = this.#table.byId(id);
    if (known === undefined) return;
    const { row, revision } = known;
    if (row.mirror?.source === from) await this.#replace({ ...row, mirror: { ...row.mirror, source } }, revision);
    if (row.promoted?.source === from) await this.#replace({ ...row, promoted: { ...row.promoted, source } }, revision);
  }

  #checkMirror(row: TopicRow): void {
    const topic = topicOf(row, this.#table.policy);
    checkRequest({ ...topic.mirror?.taken, shards: row.shards }, topic.settings, this.#environment, row.name);
    checkMirrorEngines(topic, this.#environment.engines);
  }

  async #replace(row: TopicRow, revision: number, others: readonly Put[] = []): Promise<Topic> {
    const { name } = row;
    const result = await this.#environment.meta.commit({
      id: this.#environment.random.uuid(),
      guards: [{ key: topicKey(name), revision }],
      puts: [{ key: topicKey(name), value: topicCodec.encode(row) }, ...others],
    });
    if (!result.ok) throw changedConcurrently(name);
    return this.#table.put(row, result.revision);
  }

  /** A queue changes its topic as it makes progress, so this tries again after a change, unless `ifUnchanged`. */
  async delete({ name, id }: Topic, keeps: Keeps, ifUnchanged = false): Promise<void> {
    if (ifUnchanged) return await this.#delete(name, keeps);
    await retryAfterChanges(async (isRetry) => {
      if (isRetry && (await this.#load(name))?.id !== id) throw unknownTopic(name);
      await this.#delete(name, keeps);
    });
  }

  async #delete(name: string, keeps: Keeps): Promise<void> {
    const known = this.#table.get(name);
    if (known === undefined) throw unknownTopic(name);
    if (known.topic.internal && !isHeldTopic(name))
      throw new StorageError('TOPIC_INVALID', `brokers keep their state in ${name}: it cannot be deleted`);
    refuseIfProtected(known.topic);
    const { clock } = this.#environment;
    if (keeps === 'undo') {
      const retired = known.row.promoted ? [{ key: retiredKey(name), value: topicCodec.encode(known.row) }] : [];
      return void (await this.#replace(deletedRow(known.row, Math.floor(clock.wall())), known.revision, retired));
    }
    const row = finalRow(known.row, keeps === 'backups');
    const result = await commitDeletion(this.#environment, { row, key: topicKey(name), revision: known.revision });
    if (!result.ok) throw changedConcurrently(name);
    this.#table.remove(name, result.revision);
  }
}

async function retryAfterChanges<T>(attempt: (isRetry: boolean) => Promise<T>): Promise<T> {
  for (let tries = 1; ; tries++) {
    try {
      return await attempt(tries > 1);
    } catch (error) {
      if (!isStorageError(error, 'META_GUARD_FAILED') || tries >= MAX_TRIES) throw error;
    }
  }
}

/** @returns META_GUARD_FAILED */
export function changedConcurrently(name: string): StorageError {
  return new StorageError('META_GUARD_FAILED', `topic ${name} was changed concurrently`, { retryable: true });
}

/** @returns TOPIC_UNKNOWN */
export function unknownTopic(name: string, hint?: string): StorageError {
  return new StorageError('TOPIC_UNKNOWN', `there is no topic ${name}`, hint === undefined ? {} : { hint });
}
