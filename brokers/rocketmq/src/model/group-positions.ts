/**
 * A group has one position in each queue, which two stores hold: remoting consumers commit an offset, and gRPC
 * consumers advance the RobustMQ queue of the group's name. The group has finished everything below the higher one.
 */
import type { QueueDetails, QueuePosition } from '@robustmq/broker-common/internal/queue';
import type { Shard, Topic } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { RocketError } from '../errors.ts';
import type { ModelDependencies } from './dependencies.ts';
import { whenLoaded, withRetries } from './loading.ts';
import { rocketNameOf } from './names.ts';
import type { Caller, GroupPosition, Queue } from './port.ts';
import { STATE_TOPIC } from './state/commands.ts';
import { placeKey } from './state/records.ts';

/**
 * How long to wait for a group's offsets to load, since a consumer cannot start without them. Clients time out sooner
 * than this and retry.
 */
const OFFSETS_WAIT_MS = 30_000;
const MAX_CONCURRENT_RESETS = 16;

export class GroupPositions {
  readonly #parts: ModelDependencies;

  constructor(parts: ModelDependencies) {
    this.#parts = parts;
    parts.queues.linkedOffsets.resetListeners.add(this.#followReset);
  }

  close(): void {
    this.#parts.queues.linkedOffsets.resetListeners.delete(this.#followReset);
  }

  async list(caller: Caller, group: string, name?: string, queue?: number): Promise<readonly GroupPosition[]> {
    const { ctx, callers, topics, ask } = this.#parts;
    callers.requireGroup(caller, 'describe', group);
    // An empty answer would make a consumer ignore its committed offsets and start elsewhere. So a topic unknown to
    // this node is an error, and the state machine is queried even if it looks unused.
    const topicId = name === undefined ? undefined : topics.require(caller, 'describe', name).id;
    const wait = { clock: ctx.clock, giveUpAt: ctx.clock.monotonic() + OFFSETS_WAIT_MS };
    const [committed, received] = await whenLoaded(wait, () =>
      Promise.all([ask(group, 'offsets', { group, topicId, shard: queue }), this.#received(group, topicId)]),
    );
    const all = new Map(committed.map((each) => [placeKey(each), { ...each, next: each.offset, unfinished: 0 }]));
    for (const position of received) {
      const { shard, floor, next, taken, available, dying } = position;
      const offset = Math.max(floor, all.get(placeKey(position))?.offset ?? 0);
      if (offset > next || (queue ?? shard) !== shard) continue;
      const unfinished = Math.min(taken + available + dying, next - offset);
      all.set(placeKey(position), { ...position, offset, unfinished });
    }
    return [...all.values()].flatMap(({ topicId: id, shard, offset, next, unfinished }) => {
      const stored = ctx.storage.topicById(id);
      const topic = name ?? (stored && rocketNameOf(stored.name));
      return topic !== undefined && callers.mayAccessTopic(caller, 'describe', topic)
        ? { topic, queue: shard, offset, ...(next > offset && { delivered: { next, unfinished } }) }
        : [];
    });
  }

  /** The committed offsets in a topic, by queue. With `queue`, the others may be left out. */
  async committed(group: string, topic: Topic, queue?: number): Promise<ReadonlyMap<number, number>> {
    const { ctx, ask } = this.#parts;
    if (ctx.storage.topic(STATE_TOPIC) === undefined) return new Map();
    const offsets = await ask(group, 'offsets', { group, topicId: topic.id, shard: queue });
    return new Map(offsets.map(({ shard, offset }) => [shard, offset]));
  }

  async committedIn(group: string, { topic, index }: Shard): Promise<number | undefined> {
    return (await this.committed(group, topic, index)).get(index);
  }

  /** The offsets below which gRPC consumers have finished everything, by `placeKey`. */
  async floors(group: string): Promise<ReadonlyMap<string, number>> {
    const positions = receivedIn(await this.#parts.queues.describe(group), undefined);
    return new Map(positions.map((position) => [placeKey(position), position.floor]));
  }

  async commit(caller: Caller, group: string, queue: Queue, offset: number): Promise<void> {
    const shard = this.#requireShard(caller, group, queue, offset);
    // remoting consumers must be able to commit while the state of queues is unavailable
    await this.#moveReceivers(group, shard, offset).catch((err: unknown) =>
      this.#parts.ctx.logger.debug({ err, group }, 'cannot apply a committed offset to gRPC consumers now'),
    );
    await this.#store(group, shard, offset);
  }

  async reset(caller: Caller, group: string, offsets: readonly (readonly [Queue, number])[]): Promise<void> {
    const { ctx, callers, queues } = this.#parts;
    const all = offsets.map(([queue, offset]) => ({ shard: this.#requireShard(caller, group, queue, offset), offset }));
    const topic = all[0]?.shard.topic;
    if (topic === undefined) return;
    const isReceived = (await this.#received(group, topic.id)).length > 0;
    await new Pace(ctx.clock).map(
      all,
      ({ shard, offset }) =>
        isReceived ? withRetries(ctx, () => queues.reset(group, shard, offset)) : this.#store(group, shard, offset),
      MAX_CONCURRENT_RESETS,
    );
    const about = `resetOffset ${offsets.map(([{ topic, queue }, offset]) => `${topic}/${queue}=${offset}`).join(' ')}`;
    await callers.changed(caller, 'alter', { type: 'group', name: group }, about);
  }

  #requireShard(caller: Caller, group: string, queue: Queue, offset: number): Shard {
    this.#parts.callers.requireGroup(caller, 'read', group);
    const shard = this.#parts.topics.requireShard(caller, 'read', queue);
    if (Number.isSafeInteger(offset) && offset >= 0) return shard;
    throw new RocketError('BAD_REQUEST', `${offset} is not a valid offset`);
  }

  /** A commit below the previous one rewinds gRPC consumers. A remoting consumer that is only slower does not. */
  async #moveReceivers(group: string, shard: Shard, offset: number): Promise<void> {
    const { queues } = this.#parts;
    const next = await queues.linkedOffsets.next(group, shard);
    if (next === undefined) return;
    if (offset < next && offset < ((await this.committedIn(group, shard)) ?? 0))
      await queues.reset(group, shard, offset);
    else await queues.linkedOffsets.skipTo(group, shard, Math.min(offset, (await shard.offsets()).lastStable));
  }

  /** Adds no offset, because that would list a group of gRPC consumers as a pull group too. */
  readonly #followReset = async (group: string, shard: Shard, offset: number): Promise<void> => {
    if ((await this.#parts.queues.linkedOffsets.next(group, shard)) === undefined) return;
    if ((await this.committedIn(group, shard)) !== undefined) await this.#store(group, shard, offset);
  };

  async #store(group: string, { topic, index }: Shard, offset: number): Promise<void> {
    if (!(await this.#parts.ask(group, 'commit', { group, topicId: topic.id, shard: index, offset })))
      throw new RocketError('BUSY', 'the limit of stored offsets is reached: delete unused groups');
  }

  async #received(group: string, topicId: string | undefined): Promise<readonly QueuePosition[]> {
    return receivedIn(await withRetries(this.#parts.ctx, () => this.#parts.queues.describe(group)), topicId);
  }
}

/** A queue without its own dead-letter topic belongs to another protocol's consumers, and only shares the name. */
function receivedIn(queue: QueueDetails | undefined, topicId: string | undefined): readonly QueuePosition[] {
  if (queue?.own.deadLetterTopic === undefined) return [];
  return queue.positions.filter((position) => (topicId ?? position.topicId) === position.topicId);
}
