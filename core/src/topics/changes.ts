import type { AlterTopicOptions, CreateTopicOptions, InternalTopic, Topic, TopicOverrides } from '../adapter.ts';
import { checkEnginesEverywhere } from '../cluster/engines-everywhere.ts';
import { refuseLocalTopic } from '../cluster/local-topics.ts';
import { isStorageError, StorageError } from '../errors.ts';
import { liveKey } from '../shard/chain.ts';
import { instanceOf, type ShardEnvironment } from '../shard/environment.ts';
import { internalEngine, internalSettings, isInternal } from './internal.ts';
import { mergeOverrides, resolveSettings } from './settings.ts';
import { checkShardLimit } from './shard-limit.ts';
import { deletingKey, type TopicRow, type TopicTable, topicCodec, topicKey, topicOf } from './table.ts';
import { checkInternalCleanup, checkSettings, checkShards, checkTopicName, weakerStorage } from './validate.ts';

/** Creates, alters and deletes topics. Each change is one commit to Meta, which is then applied to the table. */
export class TopicChanges {
  readonly #environment: ShardEnvironment;
  readonly #table: TopicTable;

  constructor(environment: ShardEnvironment, table: TopicTable) {
    this.#environment = environment;
    this.#table = table;
  }

  async create(name: string, options: CreateTopicOptions = {}): Promise<Topic> {
    checkTopicName(name);
    if (isInternal(name)) throw new StorageError('TOPIC_INVALID', `${name} is reserved for an internal topic`);
    return this.#create(name, options);
  }

  async internal(name: InternalTopic): Promise<Topic> {
    const known = this.#table.get(name);
    const { engines, cluster } = this.#environment;
    const engine = internalEngine(engines, this.#table.policy.defaults.engine, cluster !== undefined);
    const { maxBatchBytes } = instanceOf(this.#environment, engine).definition.capabilities;
    const settings = internalSettings(name, engine, maxBatchBytes);
    if (known !== undefined) return this.#moveToSharedEngine(known.topic, settings);
    return this.#orExisting(name, this.#create(name, { overrides: settings }));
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

  async #create(name: string, options: CreateTopicOptions): Promise<Topic> {
    const overrides = mergeOverrides({}, options.overrides ?? {});
    const { settings } = resolveSettings(name, overrides, this.#table.policy);
    checkSettings(settings, this.#environment.engines);
    if (this.#table.get(name) !== undefined) throw new StorageError('TOPIC_EXISTS', `topic ${name} exists already`);
    if (!isInternal(name)) checkEnginesEverywhere(overrides, this.#environment.cluster);
    await refuseLocalTopic(this.#environment, settings);
    this.#checkShardLimit(name, settings.shards);
    const row: TopicRow = { id: this.#environment.random.uuid(), name, shards: settings.shards, overrides };
    if (options.validateOnly) return topicOf(row, this.#table.policy);
    const result = await this.#environment.meta.commit({
      id: this.#environment.random.uuid(),
      guards: [{ key: topicKey(name), revision: 0 }],
      puts: [
        { key: topicKey(name), value: topicCodec.encode(row) },
        { key: liveKey(row.id), value: new Uint8Array(0) },
      ],
    });
    if (!result.ok) throw new StorageError('TOPIC_EXISTS', `topic ${name} exists already`);
    return this.#table.put(row, result.revision);
  }

  #checkShardLimit(name: string, added: number): void {
    if (!isInternal(name)) checkShardLimit(this.#table.shards, added, this.#environment.tuning.maxShards);
  }

  async ensure(name: string): Promise<Topic> {
    const known = this.#table.get(name);
    if (known !== undefined) return known.topic;
    if (!this.#table.policy.autoCreate) throw unknownTopic(name, 'Create it first: robust-server topic create');
    return this.#orExisting(name, this.create(name));
  }

  /** Returns the topic being created, or the existing one if someone else created it first. */
  async #orExisting(name: string, created: Promise<Topic>): Promise<Topic> {
    try {
      return await created;
    } catch (error) {
      if (!isStorageError(error, 'TOPIC_EXISTS')) throw error;
      // read the row from Meta, since the watch may not have delivered it yet
      const row = await this.#environment.meta.get(topicKey(name));
      if (row === undefined) throw error;
      return this.#table.put(topicCodec.decode(row.value, row.key), row.revision);
    }
  }

  async alter(name: string, changes: TopicOverrides, options: AlterTopicOptions = {}): Promise<Topic> {
    const known = this.#table.get(name);
    if (known === undefined) throw unknownTopic(name);
    checkShards(changes, known.topic);
    const row: TopicRow = {
      ...known.row,
      shards: changes.shards ?? known.row.shards,
      overrides: mergeOverrides(known.row.overrides, changes),
    };
    const changed = topicOf(row, this.#table.policy);
    const { settings } = changed;
    checkSettings(settings, this.#environment.engines);
    if (!isInternal(name)) checkEnginesEverywhere(changes, this.#environment.cluster);
    if (changes.engine !== undefined || changes.archive !== undefined)
      await refuseLocalTopic(this.#environment, settings);
    this.#checkShardLimit(name, row.shards - known.row.shards);
    checkInternalCleanup(known.topic, settings);
    const weaker = weakerStorage(known.topic.settings, settings, this.#environment.engines);
    if (weaker !== undefined && options.allowWeakerDurability !== true)
      throw new StorageError('WEAKER_DURABILITY', weaker, {
        hint: 'Pass --allow-weaker-durability if this is intended',
      });
    if (options.validateOnly) return changed;
    const result = await this.#environment.meta.commit({
      id: this.#environment.random.uuid(),
      guards: [{ key: topicKey(name), revision: known.revision }],
      puts: [{ key: topicKey(name), value: topicCodec.encode(row) }],
    });
    if (!result.ok)
      throw new StorageError('META_GUARD_FAILED', `topic ${name} was changed concurrently`, {
        retryable: true,
      });
    return this.#table.put(row, result.revision);
  }

  async delete(name: string): Promise<void> {
    const known = this.#table.get(name);
    if (known === undefined) throw unknownTopic(name);
    if (known.topic.internal)
      throw new StorageError('TOPIC_INVALID', `brokers keep their state in ${name}: it cannot be deleted`);
    const { row } = known;
    const result = await this.#environment.meta.commit({
      id: this.#environment.random.uuid(),
      guards: [{ key: topicKey(name), revision: known.revision }],
      puts: [{ key: deletingKey(row.id), value: topicCodec.encode(row) }],
      deletes: [topicKey(name), liveKey(row.id)],
    });
    if (!result.ok)
      throw new StorageError('META_GUARD_FAILED', `topic ${name} was changed concurrently`, {
        retryable: true,
      });
    this.#table.remove(name, result.revision);
  }
}

/** @returns TOPIC_UNKNOWN */
export function unknownTopic(name: string, hint?: string): StorageError {
  return new StorageError('TOPIC_UNKNOWN', `there is no topic ${name}`, hint === undefined ? {} : { hint });
}
