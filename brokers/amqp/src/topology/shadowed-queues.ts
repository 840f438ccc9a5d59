import type { BrokerContext } from '@robustmq/core';
import type { QueueIdentity } from '../model/stored-queue.ts';
import type { Catalog, KnownQueue } from './catalog.ts';

/** What draining a queue needs from the topology. */
interface TopologyChanges {
  dropBindingsOf(id: string): Promise<void>;
  deleteQueue(queue: QueueIdentity): Promise<void>;
}

/** This node's in-memory queues that have lost their names to other queues. */
export class ShadowedQueues {
  readonly #ctx: BrokerContext;
  readonly #catalog: Catalog;
  readonly #topology: TopologyChanges;
  /** A queue that regains its name stays here, because it still lacks its bindings. */
  readonly #draining = new Set<KnownQueue>();

  constructor(ctx: BrokerContext, catalog: Catalog, topology: TopologyChanges) {
    this.#ctx = ctx;
    this.#catalog = catalog;
    this.#topology = topology;
  }

  /** Unbinds the queues, and deletes each once its consumers have drained it or left. */
  async drain(): Promise<void> {
    const { node, logger } = this.#ctx;
    for (const known of this.#catalog.shadowed) if (known.identity.node === node.id) this.#draining.add(known);
    for (const known of this.#draining) {
      const { id, name, identity, queue } = known;
      await this.#topology.dropBindingsOf(id);
      if (this.#catalog.byId(id) === known) {
        const { messages, unacknowledged, consumers } = await queue.counts({ isUse: false });
        if (unacknowledged > 0 || (messages > 0 && consumers > 0)) continue;
        await this.#topology.deleteQueue(identity);
        const about = { vhost: identity.vhost, queue: name, messages };
        logger.warn(about, 'an in-memory AMQP queue was deleted, because another node has declared the same name');
      }
      this.#draining.delete(known);
    }
  }
}
