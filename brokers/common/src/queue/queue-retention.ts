import { type BrokerWarning, Pace } from '@robustmq/core';
import { KeyedLock, readerHoldsOn, settlesWithin } from '@robustmq/core/internal';
import { type Reader, setReaderHolds } from '../log/reader-hold.ts';
import type { HostOptions, StateHost } from '../state/state-host.ts';
import { type Ask, idOf, partsOf, type QueueCommand, type QueueFigures } from './commands.ts';
import { retentionWarning } from './retention-warning.ts';

const MAX_WARNINGS = 20;
const CHECK_TIMEOUT_MS = 2000;

/** Holds the unfinished records of the queues that ask for it, and warns before retention overtakes the others. */
export class QueueRetention {
  /** As of the last round, for the queues that this node coordinates. */
  warnings: readonly BrokerWarning[] = [];
  readonly #host: StateHost<QueueCommand>;
  readonly #ask: Ask;
  readonly #options: HostOptions;
  readonly #locks = new KeyedLock();

  constructor(host: StateHost<QueueCommand>, ask: Ask, options: HostOptions) {
    this.#host = host;
    this.#ask = ask;
    this.#options = options;
  }

  /** Makes a queue's holds match its setting and positions. If this fails or is overtaken, the next round does it. */
  update(queue: string): Promise<void> {
    return this.#locks.run(queue, async () => {
      const details = await this.#ask(queue, 'describe', {});
      const floors = new Map<string, number[]>();
      for (const { topicId, shard, floor } of details?.settings.hold === true ? details.positions : []) {
        const ofTopic = floors.get(topicId) ?? [];
        while (ofTopic.length < shard) ofTopic.push(0);
        ofTopic[shard] = floor;
        floors.set(topicId, ofTopic);
      }
      await setReaderHolds(this.#options.storage, readerOf(partsOf(queue).name), floors);
    });
  }

  /** The ids of the queues that hold a topic now. */
  holders(): Set<string> {
    const ids = [...this.#options.storage.topics()].flatMap(readerHoldsOn).map(({ id }) => id);
    return new Set(ids.filter((id) => partsOf(id).kind === 'queue'));
  }

  async round(): Promise<void> {
    const { node, logger } = this.#options;
    const onError = (err: unknown): void => logger.debug({ err }, 'cannot compare a queue with retention now');
    const holders = this.holders();
    const slowest = new Map<string, Floor>();
    try {
      const all = this.#host.iterateAll<QueueFigures | undefined>((to) => ({ type: 'figures', queue: '', to }));
      for await (const queue of all) {
        if (queue?.hasHold) holders.add(idOf('queue', queue.name));
        else if (queue !== undefined) keepSlowest(slowest, queue);
      }
    } catch (error) {
      onError(error);
    }
    for (const queue of holders)
      if ((await this.#host.owner(queue).catch(onError)) === node.id) await this.update(queue).catch(onError);
    this.warnings = await this.#warningsFor(slowest.values(), onError);
  }

  async #warningsFor(floors: Iterable<Floor>, onError: (error: unknown) => void): Promise<BrokerWarning[]> {
    const { storage, clock } = this.#options;
    const byTopic = new Map<string, BrokerWarning>();
    const check = async ({ name, topicId, shard, floor }: Floor): Promise<void> => {
      const topic = storage.topicById(topicId);
      if (topic === undefined || byTopic.has(topicId) || byTopic.size >= MAX_WARNINGS) return;
      const warning = await retentionWarning(readerOf(name).name, storage.shard(topic, shard), floor, this.#options);
      if (warning !== undefined) byTopic.set(topicId, warning);
    };
    await new Pace(clock).map(floors, (one) => settlesWithin(clock, CHECK_TIMEOUT_MS, check(one).catch(onError)), 8);
    return [...byTopic.values()];
  }
}

interface Floor {
  readonly name: string;
  readonly topicId: string;
  readonly shard: number;
  readonly floor: number;
}

/** Only the slowest queue of each shard is checked, so that a round's reads do not grow with the number of queues. */
function keepSlowest(slowest: Map<string, Floor>, { name, shards }: QueueFigures): void {
  for (const { topicId, shard, floor } of shards) {
    const key = `${topicId}/${shard}`;
    if (floor <= (slowest.get(key)?.floor ?? floor)) slowest.set(key, { name, topicId, shard, floor });
  }
}

function readerOf(name: string): Reader {
  return { id: idOf('queue', name), name: `queue ${JSON.stringify(name)}` };
}
