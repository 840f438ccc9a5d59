/**
 * Serves consumers that acknowledge each message. A consumer group is the RobustMQ queue (see `Queues`) of the same
 * name. Each `receive` call acts as a separate consumer, so a receipt handle is valid for only one delivery.
 */
import { MAX_VISIBILITY_MS, type Received, type Settlement } from '@robustmq/broker-common/internal/queue';
import { retryUntil } from '@robustmq/broker-common/internal/runtime';
import { sizeOf } from '@robustmq/broker-common/internal/state';
import type { Topic } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { RocketError } from '../errors.ts';
import { clamp, MAX_MESSAGES, MAX_WAIT_MS, type ModelDependencies, RETRY_TIMEOUT_MS } from './dependencies.ts';
import type { GroupPositions } from './group-positions.ts';
import { DEFAULT_MAX_RETRIES } from './groups.ts';
import { isLoading, whenLoaded } from './loading.ts';
import { deadLetterTopicOf, groupOfRetryTopic, topicNameOf } from './names.ts';
import type { Caller, Delivery, ReceiveRequest } from './port.ts';
import { toStored } from './record.ts';

const MAX_BYTES = 1024 * 1024;
const MAX_HANDLES = 65_536;
/** A receipt handle consists of the consumer id, the queue and the offset. */
const HANDLE_PATTERN = /^([0-9a-f]{32})-(\d{1,5})-(\d{1,15})$/;

export class ReceiveService {
  readonly #parts: ModelDependencies;
  readonly #positions: GroupPositions;

  constructor(parts: ModelDependencies, positions: GroupPositions) {
    this.#parts = parts;
    this.#positions = positions;
  }

  async receive(caller: Caller, request: ReceiveRequest): Promise<readonly Delivery[]> {
    const { ctx, callers, topics, filters, queues, sent } = this.#parts;
    const { group, queue = -1, signal } = request;
    const topic = this.#requireReadableTopic(caller, group, request.topic);
    checkInvisible(request.invisibleMs, 1);
    callers.requireQuota(caller, 'bytesOut');
    const shards = queue < 0 ? ctx.storage.shards(topic) : [topics.shard(topic, queue)];
    const consumer = ctx.random.uuid().replaceAll('-', '');
    const began = ctx.clock.monotonic();
    const options = {
      consumer,
      poller: request.clientId,
      max: clamp(request.max, 1, MAX_MESSAGES),
      maxBytes: MAX_BYTES,
      visibilityMs: Math.ceil(request.invisibleMs),
      matches: filters.of(request.filter),
      beforeRead: request.beforeRead,
      startsIn: () => this.#positions.committed(group, topic),
      ...(signal && { signal }),
      defaults: {
        from: 'earliest' as const,
        maxDeliveries: DEFAULT_MAX_RETRIES + 1,
        deadLetterTopic: topicNameOf(deadLetterTopicOf(group)),
      },
    };
    const endsAt = began + clamp(request.maxWaitMs, 0, MAX_WAIT_MS);
    const poll = async (): Promise<readonly Received[]> => {
      const maxWaitMs = clamp(endsAt - ctx.clock.monotonic(), 0, MAX_WAIT_MS);
      const { received, failed } = await queues.receive(group, shards, { ...options, maxWaitMs });
      if (received.length === 0 && failed[0] !== undefined) throw failed[0].error;
      return received;
    };
    const received = await whenLoaded({ clock: ctx.clock, giveUpAt: endsAt, signal }, () =>
      retryUntil(ctx.clock, began + RETRY_TIMEOUT_MS, poll),
    ).catch((error: unknown) => {
      // an empty poll makes the client ask again; an error would reach the application
      if (isLoading(error)) return [];
      throw error;
    });
    if (signal?.aborted) {
      // the client has gone, so release the messages
      await Promise.allSettled(received.map(({ shard }) => queues.releaseAll(group, shard, consumer)));
      return [];
    }
    if (received.length === 0) return [];
    // a permission may have been revoked during the wait
    this.#requireReadableTopic(caller, group, request.topic);
    let bytesOut = 0;
    const deliveries = received.flatMap(({ shard, messages }) =>
      messages.map(({ record, deliveries: attempt }) => {
        bytesOut += sizeOf(record);
        const handle = `${consumer}-${shard.index}-${record.offset}`;
        return Object.assign(toStored(record, shard, request.topic), { handle, attempt });
      }),
    );
    sent.value += deliveries.length;
    this.#parts.traffic.add(deliveries.length, request.topic, group);
    await callers.throttle(caller, { bytesOut, messagesOut: deliveries.length });
    return deliveries;
  }

  async ack(caller: Caller, group: string, topic: string, handles: readonly string[]): Promise<readonly boolean[]> {
    if (handles.length > MAX_HANDLES)
      throw new RocketError('BAD_REQUEST', `a request can acknowledge at most ${MAX_HANDLES} receipt handles`);
    return await this.#settle(group, this.#requireReadableTopic(caller, group, topic), handles, { outcome: 'accept' });
  }

  async changeInvisible(caller: Caller, group: string, topic: string, handle: string, ms: number): Promise<void> {
    checkInvisible(ms, 0);
    const how = { outcome: 'renew', delayMs: Math.ceil(ms) } as const;
    requireHeld(await this.#settle(group, this.#requireReadableTopic(caller, group, topic), [handle], how));
  }

  async release(caller: Caller, group: string, topic: string, handle: string, ms: number): Promise<void> {
    checkInvisible(ms, 0);
    const how = { outcome: 'release', delayMs: Math.ceil(ms) } as const;
    requireHeld(await this.#settle(group, this.#requireReadableTopic(caller, group, topic), [handle], how));
  }

  async deadLetter(caller: Caller, group: string, topic: string, handle: string): Promise<void> {
    requireHeld(
      await this.#settle(group, this.#requireReadableTopic(caller, group, topic), [handle], { outcome: 'reject' }),
    );
  }

  #requireReadableTopic(caller: Caller, group: string, name: string): Topic {
    this.#parts.callers.requireGroup(caller, 'read', group);
    // Permission on a group is not enough here for its retry topic, whose messages cannot be checked before delivery.
    return this.#parts.topics.require(caller, 'read', groupOfRetryTopic(name) === undefined ? name : topicNameOf(name));
  }

  /**
   * Applies `how` to the messages of these receipt handles, with one command for each pair of `receive` call and queue.
   * Returns, for each handle, whether it was still valid.
   */
  async #settle(
    group: string,
    topic: Topic,
    handles: readonly string[],
    how: Omit<Settlement, 'offset'>,
  ): Promise<boolean[]> {
    const { ctx, queues } = this.#parts;
    const held = handles.map(() => false);
    const together = new Map<string, { consumer: string; queue: number; all: { at: number; offset: number }[] }>();
    for (const [at, handle] of handles.entries()) {
      const [, consumer, queue, offset] = HANDLE_PATTERN.exec(handle) ?? [];
      if (consumer === undefined || Number(queue) >= topic.shards) continue;
      const some = together.get(consumer + queue) ?? { consumer, queue: Number(queue), all: [] };
      some.all.push({ at, offset: Number(offset) });
      together.set(consumer + queue, some);
    }
    const giveUpAt = ctx.clock.monotonic() + RETRY_TIMEOUT_MS;
    await new Pace(ctx.clock).map(
      together.values(),
      async ({ consumer, queue, all }) => {
        const settlements = [...new Set(all.map(({ offset }) => offset))].map((offset) => ({ ...how, offset }));
        const settle = () => queues.settle(group, ctx.storage.shard(topic, queue), consumer, settlements);
        const notHeld = new Set(await retryUntil(ctx.clock, giveUpAt, settle));
        for (const { at, offset } of all) held[at] = !notHeld.has(offset);
      },
      64,
    );
    return held;
  }
}

function checkInvisible(ms: number, minMs: number): void {
  if (ms >= minMs && ms <= MAX_VISIBILITY_MS) return;
  throw new RocketError('INVISIBLE_TIME_INVALID', `the invisible time must be from ${minMs} ms to 12 hours`);
}

function requireHeld([isHeld]: readonly boolean[]): void {
  if (!isHeld)
    throw new RocketError('HANDLE_INVALID', 'the receipt handle has expired, or its message is already settled');
}
