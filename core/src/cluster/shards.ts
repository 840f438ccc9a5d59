/**
 * The shards in use on this node. They are created on first use, opened and closed as their owner changes, and
 * announced to followers.
 */
import type { ShardFollower, ShardOwner, TopicEvent } from '../adapter.ts';
import { readStoredEpochs } from '../chain/stored-epochs.ts';
import { notOwner, ownerDown, ownerUnknown } from '../membership/errors.ts';
import { Pace } from '../runtime/async/pace.ts';
import { StorageError } from '../runtime/errors.ts';
import { type LogListener, ShardLog } from '../shard/log.ts';
import type { LogEnvironment } from '../shard/log-parts.ts';
import { LogShard } from '../shard/shard.ts';
import type { Topic } from '../topic.ts';
import { unknownTopic } from '../topics/changes.ts';
import type { TopicView } from '../topics/table.ts';
import { Followers } from './followers.ts';
import { OpenAhead } from './open-ahead.ts';
import { RoutedShard } from './routed-shard.ts';

/** How many shards of each instance a bulk open handles concurrently, so that other opens can interleave. */
const OPEN_CONCURRENCY = 64;

export class Shards {
  readonly #environment: LogEnvironment;
  readonly #table: TopicView;
  readonly #allocateProducerId: () => Promise<number>;
  /** By topic id. */
  readonly #shards = new Map<string, LogShard[]>();
  readonly #followers = new Followers();
  /** On a single node, the epochs at start, by topic id and shard index. In a cluster the owner rows have them. */
  #storedEpochs = new Map<string, number[]>();
  /** Shared by all shards of this node that were never written. */
  readonly #ownerOfUnwritten: ShardOwner;
  readonly #openAhead: OpenAhead;
  readonly #listener: LogListener = {
    waitedForSegment: ({ topic }) => this.#openAhead.onWait(topic),
    leaving: async ({ topic, index }) => {
      if (this.#followers.has(topic.id)) await this.#followers.leaving(this.shard(topic, index));
    },
    staying: ({ topic, index }) => {
      if (this.#followers.has(topic.id)) this.#followers.staying(this.shard(topic, index));
    },
  };

  constructor(environment: LogEnvironment, table: TopicView, allocateProducerId: () => Promise<number>) {
    this.#environment = environment;
    this.#allocateProducerId = allocateProducerId;
    this.#table = table;
    this.#openAhead = new OpenAhead((topic, from) => this.#ownLogs(topic, from));
    this.#ownerOfUnwritten = { node: environment.nodeId, epoch: 0, unavailable: undefined };
  }

  /** Reads what {@link ownerOf} needs to report epochs without opening shards. @throws META_UNAVAILABLE */
  async start(): Promise<void> {
    const { cluster, meta } = this.#environment;
    if (cluster === undefined) this.#storedEpochs = await readStoredEpochs(meta);
  }

  /** @returns `undefined` if the shard has not been requested yet */
  log(topicId: string, index: number): ShardLog | undefined {
    return this.#shards.get(topicId)?.[index]?.log;
  }

  /**
   * Whether the shard is in use on this node. False for a shard that was requested but never opened, for example while
   * another node owned it. Maintenance skips such shards.
   */
  isInUse(topicId: string, index: number): boolean {
    return (this.log(topicId, index)?.phase ?? 'new') !== 'new';
  }

  *logs(): Iterable<ShardLog> {
    for (const shards of this.#shards.values()) for (const shard of shards) if (shard !== undefined) yield shard.log;
  }

  logsOf(topicId: string): ShardLog[] {
    return (this.#shards.get(topicId) ?? []).flatMap((shard) => shard?.log ?? []);
  }

  /** @throws SHARD_UNKNOWN, TOPIC_UNKNOWN */
  shard(topic: Topic, index: number): LogShard {
    checkIndex(topic, index);
    const current = this.#table.byId(topic.id)?.topic;
    if (current === undefined) throw unknownTopic(topic.name);
    let shards = this.#shards.get(topic.id);
    if (shards === undefined) {
      shards = [];
      this.#shards.set(topic.id, shards);
    }
    let shard = shards[index];
    if (shard === undefined) {
      const log = this.#newLog(current, index);
      const { peers } = this.#environment;
      shard = peers === undefined ? new LogShard(log) : new RoutedShard(log, peers, this.#allocateProducerId);
      shards[index] = shard;
    }
    return shard;
  }

  ownerOf(topic: Topic, index: number): ShardOwner {
    checkIndex(topic, index);
    const { cluster, engines } = this.#environment;
    const owner = cluster?.ownerOf(topic.id, index);
    if (cluster?.isStale === true && owner !== undefined) {
      const isOnOwnDisk =
        owner.node === cluster.node && engines.get(topic.settings.engine)?.capabilities.placement === 'node';
      if (!isOnOwnDisk) return { ...owner, unavailable: ownerUnknown(`${topic.name}/${index}`) };
    }
    if (cluster === undefined || cluster.owns(topic.id, index)) {
      const log = this.log(topic.id, index);
      const stored = owner?.epoch ?? this.#storedEpochs.get(topic.id)?.[index] ?? 0;
      if (log === undefined && stored === 0) return this.#ownerOfUnwritten;
      return {
        node: this.#ownerOfUnwritten.node,
        epoch: Math.max(stored, log?.epoch ?? 0),
        unavailable: log?.refusal(),
      };
    }
    const where = `${topic.name}/${index}`;
    if (owner === undefined) return { node: -1, epoch: -1, unavailable: notOwner(where, undefined) };
    const isUp = cluster.stateOf(owner.node) === 'up';
    return { ...owner, unavailable: isUp ? undefined : ownerDown(where, owner.node) };
  }

  owns({ topic, index }: Pick<ShardLog, 'topic' | 'index'>): boolean {
    return this.#environment.cluster?.owns(topic.id, index) ?? true;
  }

  /** Opens the shards that can be opened. An unavailable one reports its error when it is used. */
  async open(logs: readonly ShardLog[], onEach = (): void => {}): Promise<void> {
    const pace = new Pace(this.#environment.clock);
    const open = (log: ShardLog): Promise<void> => log.opened().then(onEach, onEach);
    const instances = new Set(logs.map(({ topic }) => topic.settings.engine));
    const logsOn = (instance: string): ShardLog[] => logs.filter(({ topic }) => topic.settings.engine === instance);
    await Promise.all([...instances].map((instance) => pace.map(logsOn(instance), open, OPEN_CONCURRENCY)));
  }

  /** Opens the shards of the topic that this node owns. */
  async openOwn(topic: Topic): Promise<ShardLog[]> {
    const all = Array.from({ length: topic.shards }, (_, index) => this.shard(topic, index).log);
    const logs = all.filter((log) => this.owns(log));
    await this.open(logs);
    return logs;
  }

  follow(topic: Topic, on: ShardFollower): () => void {
    const current = this.#table.byId(topic.id)?.topic ?? topic;
    for (let index = 0; index < current.shards; index++) {
      const shard = this.shard(current, index);
      if (shard.log.refusal()?.code !== 'NOT_OWNER') on.gained(shard);
    }
    return this.#followers.add(current, on);
  }

  topicChanged(event: TopicEvent): void {
    const { topic, type } = event;
    // in a cluster, other new shards are announced when they get an owner, which may be known before the topic lists
    // them
    const { cluster } = this.#environment;
    if (type === 'altered')
      this.#followers.grown(topic, (index) =>
        cluster?.owns(topic.id, index) === false ? undefined : this.shard(topic, index),
      );
    if (type === 'deleted') {
      this.#storedEpochs.delete(topic.id);
      this.#openAhead.forget(topic.id);
    }
    const shards = this.#shards.get(topic.id);
    if (shards === undefined) return;
    if (type !== 'deleted') {
      // a failed roll surfaces at the next append
      for (const shard of shards) shard?.log.updateTopic(topic).catch(() => {});
      return;
    }
    // these shards can no longer be requested; stop them gradually, since a topic may have thousands
    const gone = unknownTopic(topic.name);
    void new Pace(this.#environment.clock)
      .map(shards, (shard) => shard?.log.stop(gone))
      .then(() => this.#shards.delete(topic.id));
  }

  /** Called when a log finds that it has lost ownership. */
  lost(topicId: string, index: number): void {
    const shard = this.#shards.get(topicId)?.[index];
    if (shard === undefined) return;
    this.#followers.lost(shard);
    this.#restartLogIfOwned(shard);
  }

  /** Called when Meta reports a new owner or move target for the shard. */
  ownerChanged(topicId: string, index: number): void {
    const { cluster } = this.#environment;
    const topic = this.#table.byId(topicId)?.topic;
    if (cluster === undefined || topic === undefined || index >= topic.shards) return;
    const shard = this.#shards.get(topicId)?.[index];
    if (shard instanceof RoutedShard) shard.ownerChanged();
    if (!cluster.owns(topicId, index)) {
      if (shard === undefined) return;
      const wasOurs = shard.log.phase !== 'stopped';
      const error = notOwner(shard.log.where, cluster.ownerOf(topicId, index));
      shard.log.stop(error);
      shard.log.unavailable = error;
      if (wasOurs) this.#followers.lost(shard);
      return;
    }
    if (shard !== undefined) {
      this.#restartLogIfOwned(shard);
      void shard.log.onOwnerAssigned(cluster.ownerGuard(topicId, index).revision);
    } else if (this.#followers.has(topicId)) this.#followers.gained(this.shard(topic, index));
    const to = cluster.targetOf(topicId, index);
    if (to !== undefined) this.#handOver(this.shard(topic, index), to);
  }

  /** Ends early if the topic is deleted or the node stops. */
  *#ownLogs(topic: Topic, from: number): Generator<ShardLog> {
    if (this.#table.byId(topic.id) === undefined) return;
    for (let step = 0; step < topic.shards; step++) {
      const index = (from + step) % topic.shards;
      if (this.owns({ topic, index })) yield this.shard(topic, index).log;
    }
  }

  /** A log stops when ownership is lost. If this node owns the shard again, this starts a new log. */
  #restartLogIfOwned(shard: LogShard): void {
    const { cluster } = this.#environment;
    const { log } = shard;
    const hasLostOwnership = log.phase === 'stopped' && log.unavailable?.code === 'NOT_OWNER';
    if (!hasLostOwnership || cluster?.owns(log.topic.id, log.index) !== true) return;
    shard.log = new ShardLog(this.#environment, log.topic, log.index, this.#listener);
    this.#followers.gained(shard);
  }

  #newLog(topic: Topic, index: number): ShardLog {
    const { cluster, signal } = this.#environment;
    const log = new ShardLog(this.#environment, topic, index, this.#listener);
    // a request that outlives the storage must not open a segment on an engine that is being closed
    if (signal.aborted) log.stop(new StorageError('CLOSED', 'the node is stopping', { where: log.where }));
    else if (cluster?.owns(topic.id, index) === false) log.stop(notOwner(log.where, cluster.ownerOf(topic.id, index)));
    return log;
  }

  #handOver({ log }: LogShard, to: number): void {
    log.handOver(to).catch((error: unknown) => {
      this.#environment.logger.warn({ shard: log.where, to, err: error }, 'a shard could not be handed over yet');
    });
  }
}

/** @throws SHARD_UNKNOWN */
function checkIndex({ name, shards }: Topic, index: number): void {
  if (!Number.isSafeInteger(index) || index < 0 || index >= shards)
    throw new StorageError('SHARD_UNKNOWN', `topic ${name} has ${shards} shards, there is no shard ${index}`);
}
