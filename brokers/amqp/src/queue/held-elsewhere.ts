import { otherNodeIds } from '@robustmq/broker-common/internal/net';
import { valueService } from '@robustmq/broker-common/internal/state';
import { type BrokerContext, isStorageError } from '@robustmq/core';
import type { Service } from '@robustmq/core/internal/cluster';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import type { HeldCounts, QueueIdentity } from '../model/stored-queue.ts';
import type { QueueServices } from './backing.ts';
import { topicOfQueue } from './topics.ts';

const REUSE_MS = 1000;
/** After this time, the previous counts are used. */
const WAIT_MS = 200;
const CALL_TIMEOUT_MS = 2000;

/** By the id of a queue's topic, or of an in-memory queue. */
type Counts = (readonly [id: string, count: number])[];

/**
 * Counts the held messages that a queue's dispatcher does not know of: delayed messages that are overdue, and messages
 * that wait for a dead-letter topic. Any node may have them.
 */
export class HeldElsewhere {
  readonly #shared: QueueServices;
  readonly #later: BrokerContext['later'];
  readonly #service: Service<null, Counts>;
  #counts = new Map<string, number>();
  #incomplete: readonly number[] = [];
  #refreshed: Promise<unknown> | undefined;
  #refreshAt = Number.NEGATIVE_INFINITY;

  constructor(shared: QueueServices, { later, instance }: Pick<BrokerContext, 'later' | 'instance'>) {
    this.#shared = shared;
    this.#later = later;
    this.#service = valueService(shared.nodes, `${instance}.held-counts`);
  }

  /** @returns a function that stops serving */
  serve(): () => void {
    return this.#service.serve(() => this.#countLocal());
  }

  async of(identity: QueueIdentity): Promise<number> {
    return (await this.counts()).of(identity);
  }

  /** Like {@link of}, for many queues. */
  async counts(): Promise<HeldCounts> {
    const { clock, storage } = this.#shared;
    if (clock.monotonic() >= this.#refreshAt) this.#refreshed = settlesWithin(clock, WAIT_MS, this.#refresh());
    await this.#refreshed;
    const counts = this.#counts;
    const idOf = (queue: QueueIdentity): string =>
      queue.node === undefined ? (storage.topic(topicOfQueue(queue))?.id ?? '') : queue.id;
    return { of: (queue) => (counts.size === 0 ? 0 : (counts.get(idOf(queue)) ?? 0)), incomplete: this.#incomplete };
  }

  /** Never rejects. */
  async #refresh(): Promise<void> {
    const { clock, storage, node } = this.#shared;
    this.#refreshAt = Number.POSITIVE_INFINITY;
    const nodes = [node.id, ...otherNodeIds(storage, node.id)];
    const { responses, failed } = await this.#service.gather(node.id, nodes, null, { timeoutMs: CALL_TIMEOUT_MS });
    const counts = new Map<string, number>();
    for (const { response } of responses)
      for (const [id, count] of response) counts.set(id, (counts.get(id) ?? 0) + count);
    this.#counts = counts;
    // a node without this broker holds none of its messages
    this.#incomplete = failed.flatMap(({ node: id, error }) => (isStorageError(error, 'NOT_SUPPORTED') ? [] : id));
    this.#refreshAt = clock.monotonic() + REUSE_MS;
  }

  async #countLocal(): Promise<Counts> {
    const { queues, topology, logger } = this.#shared;
    const counts = [...this.#later.overdue(), ...topology.overdue()];
    try {
      for await (const entry of queues.dispatchedDeadLetters()) counts.push(entry);
    } catch (err) {
      logger.debug({ err }, 'cannot count all pending dead letters now');
    }
    return counts;
  }
}
