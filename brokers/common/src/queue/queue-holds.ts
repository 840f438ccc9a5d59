import { KeyedLock } from '@robustmq/core/internal/runtime';
import { readerHoldsOn } from '@robustmq/core/internal/settings';
import { type Reader, setReaderHolds } from '../log/reader-hold.ts';
import type { HostOptions, StateHost } from '../state/state-host.ts';
import { type Ask, idOf, partsOf, type QueueCommand, type QueueFigures } from './commands.ts';

/** Stores the holds of the queues with `hold`, whose unfinished records outlast a written retention and compaction. */
export class QueueHolds {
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
      for (const { topicId, shard, floor, skipped } of details?.settings.hold === true ? details.positions : []) {
        const ofTopic = floors.get(topicId) ?? [];
        while (ofTopic.length < shard) ofTopic.push(0);
        ofTopic[shard] = Math.min(floor, skipped?.[0]?.[0] ?? floor);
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
    const onError = (err: unknown): void => logger.debug({ err }, 'cannot advance the holds of queues now');
    const holders = this.holders();
    try {
      const all = this.#host.iterateAll<QueueFigures | undefined>((to) => ({ type: 'figures', queue: '', to }));
      for await (const queue of all) if (queue?.hasHold) holders.add(idOf('queue', queue.name));
    } catch (error) {
      onError(error);
    }
    for (const queue of holders)
      if ((await this.#host.owner(queue).catch(onError)) === node.id) await this.update(queue).catch(onError);
  }
}

function readerOf(name: string): Reader {
  return { id: idOf('queue', name), name: `queue ${JSON.stringify(name)}` };
}
