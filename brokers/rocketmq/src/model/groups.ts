/**
 * Consumer groups. A group's settings are those of the RobustMQ queue (see `Queues`) with the same name. Offsets and
 * locks are stored in the RocketMQ broker's own state machine.
 */
import { MAX_DELIVERIES, type QueueSettings } from '@robustmq/broker-common/internal/queue';
import { RobustError } from '@robustmq/core';
import { RocketError } from '../errors.ts';
import type { ModelDependencies } from './dependencies.ts';
import { withRetries } from './loading.ts';
import type { Members } from './members.ts';
import { toTopicName } from './names.ts';
import type { Caller, GroupChanges, GroupSettings, Queue } from './port.ts';
import { type ShardRef, STATE_TOPIC } from './state/commands.ts';

/** RocketMQ's default. */
export const DEFAULT_MAX_RETRIES = 16;
/** The maximum number of queue locks per request, because a request's records are written in one step. */
const MAX_LOCKS = 1024;

export class Groups {
  readonly #parts: ModelDependencies;
  readonly #members: readonly Members[];

  constructor(parts: ModelDependencies, members: readonly Members[]) {
    this.#parts = parts;
    this.#members = members;
  }

  async settings(caller: Caller, group: string): Promise<GroupSettings> {
    this.#parts.callers.requireGroup(caller, 'describe', group);
    return await this.settingsOf(group);
  }

  async settingsOf(group: string): Promise<GroupSettings> {
    return settingsIn((await withRetries(this.#parts.ctx, () => this.#parts.queues.describe(group)))?.settings);
  }

  async set(caller: Caller, group: string, { fifo, maxRetries, retryPolicy }: GroupChanges): Promise<GroupSettings> {
    this.#parts.callers.requireGroup(caller, 'alter-configs', group);
    const changes = {
      ...(fifo !== undefined && { order: fifo ? ('key' as const) : ('none' as const) }),
      ...(maxRetries !== undefined && { maxDeliveries: Math.min(maxRetries + 1, MAX_DELIVERIES) }),
      ...(retryPolicy !== undefined && { retryPolicy }),
    };
    const settings = settingsIn(await withRetries(this.#parts.ctx, () => this.#parts.queues.alter(group, changes)));
    await this.#parts.callers.changed(
      caller,
      'alter-configs',
      { type: 'group', name: group },
      `updateSubGroup ${JSON.stringify(settings)}`,
    );
    return settings;
  }

  async delete(caller: Caller, group: string, keepsPositions = false): Promise<void> {
    const { callers, queues, ask } = this.#parts;
    callers.requireGroup(caller, 'delete', group);
    await withRetries(this.#parts.ctx, async () => {
      const isKept = keepsPositions && ((await queues.describe(group))?.positions.length ?? 0) > 0;
      if (isKept) await queues.alter(group, { order: null, maxDeliveries: DEFAULT_MAX_RETRIES + 1, retryPolicy: null });
      else await queues.delete(group);
    }).catch((error: unknown) => {
      if (!(error instanceof RobustError && error.code === 'QUEUE_UNKNOWN')) throw error;
    });
    for (let isDone = keepsPositions || !this.#hasStateTopic; !isDone;) isDone = await ask(group, 'forget', { group });
    await callers.changed(caller, 'delete', { type: 'group', name: group }, 'deleteSubGroup');
  }

  async list(caller: Caller, topic?: string): Promise<readonly string[]> {
    const { ctx, callers, queues, ask } = this.#parts;
    const shards = Array.from({ length: ctx.storage.topic(STATE_TOPIC)?.shards ?? 0 }, (_, shard) => ({ shard }));
    // consumers can subscribe to a topic that does not exist
    const topicId = topic && (ctx.storage.topic(toTopicName(topic) ?? '')?.id ?? '');
    const listed = () => (topicId === undefined ? queues.list('all') : queues.list('all', { reading: topicId }));
    const lists = await Promise.all([
      withRetries(ctx, async () => (await listed()).map(({ name }) => name)),
      ...this.#members.map((members) => members.groups(topic)),
      ...shards.map((shard) => ask(shard, 'groups', { topicId })),
    ]);
    return [...new Set(lists.flat())].filter((name) => callers.may(caller, 'describe', { type: 'group', name })).sort();
  }

  async lock(
    caller: Caller,
    group: string,
    clientId: string,
    queues: readonly Queue[],
    signal?: AbortSignal,
  ): Promise<readonly Queue[]> {
    const { ctx, ask } = this.#parts;
    const wanted = this.#resolveShards(caller, group, clientId, queues);
    const request = { group, clientId, places: wanted.map(({ place }) => place), requestId: ctx.random.uuid() };
    const held = await ask(group, 'lock', request);
    // If the client has disconnected, give up the new locks. The Java client disconnects after one second, which is
    // shorter than a failover.
    const freed = signal?.aborted ? await ask(group, 'abandon', request) : [];
    return wanted.filter((_, at) => held[at] && !freed[at]).map(({ queue }) => queue);
  }

  async unlock(caller: Caller, group: string, clientId: string, queues: readonly Queue[]): Promise<void> {
    const places = this.#resolveShards(caller, group, clientId, queues).map(({ place }) => place);
    await this.#parts.ask(group, 'unlock', { group, clientId, places });
  }

  /** Resolves the queues to shards, omitting those that do not exist. */
  #resolveShards(
    caller: Caller,
    group: string,
    clientId: string,
    queues: readonly Queue[],
  ): { queue: Queue; place: ShardRef }[] {
    const { callers, topics } = this.#parts;
    callers.requireGroup(caller, 'read', group);
    if (queues.length > MAX_LOCKS || Buffer.byteLength(JSON.stringify(clientId)) > 300)
      throw new RocketError('BAD_REQUEST', `a client id of up to 255 bytes can lock ${MAX_LOCKS} queues at once`);
    return queues.flatMap((queue) => {
      callers.requireTopic(caller, 'read', queue.topic);
      const topic = topics.find(queue.topic);
      const exists = Number.isInteger(queue.queue) && queue.queue >= 0 && queue.queue < (topic?.shards ?? 0);
      return topic !== undefined && exists ? { queue, place: { topicId: topic.id, shard: queue.queue } } : [];
    });
  }

  get #hasStateTopic(): boolean {
    return this.#parts.ctx.storage.topic(STATE_TOPIC) !== undefined;
  }
}

function settingsIn(queue: QueueSettings | undefined): GroupSettings {
  return {
    fifo: queue?.order === 'key',
    maxRetries: (queue?.maxDeliveries ?? DEFAULT_MAX_RETRIES + 1) - 1,
    ...(queue?.retryPolicy && { retryPolicy: queue.retryPolicy }),
  };
}
