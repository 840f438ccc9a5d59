import type { BrokerContext } from '@robustmq/core';
import { type NodeService, OtherNodes } from '../model/other-nodes.ts';
import { Request } from './codes.ts';
import type { ClientInfo, RegisteredClient } from './registrations.ts';
import { type Reply, type ReplyOutcome, Requesters } from './requesters.ts';

interface Reset {
  readonly group: string;
  readonly topic: string;
  readonly table: Uint8Array;
}

/** Operations on the client connections of all nodes. A node that does not answer is skipped. */
export class AllClients {
  readonly producers: (request: { readonly group: string }) => Promise<ClientInfo[]>;
  /** Notifies running consumers of an offset reset. Otherwise they would commit their own offsets again. */
  readonly reset: (request: Reset) => Promise<unknown>;
  /** Passes a reply to its requester, on whichever node that is. */
  readonly reply: (reply: Reply) => Promise<ReplyOutcome[]>;
  readonly requesters: Requesters = new Requesters();
  readonly #others: OtherNodes;

  constructor(ctx: BrokerContext, clients: Iterable<RegisteredClient>) {
    this.#others = new OtherNodes(ctx);
    this.producers = this.#broadcast('remoting.producers', ({ group }) =>
      [...clients].flatMap(({ registrations: each }) => (each.isProducerOf(group) && each.info) || []),
    );
    this.reply = this.#broadcast('remoting.reply', (reply) => this.requesters.deliver(reply));
    this.reset = this.#broadcast('remoting.reset', ({ group, topic, table }) => {
      for (const client of clients)
        if (client.registrations.subscription(group, topic) !== undefined)
          client.sendOneWay(
            Request.RESET_CONSUMER_CLIENT_OFFSET,
            { group, topic, timestamp: '0', isForce: 'true' },
            table,
          );
      return [];
    });
  }

  close(): void {
    this.#others.close();
  }

  #broadcast<Payload, Item>(
    name: string,
    handleLocally: (request: Payload) => Item[],
  ): (request: Payload) => Promise<Item[]> {
    const service: NodeService<Payload, Item[]> = this.#others.serve(name, handleLocally);
    return async (request) => (await service.gatherAvailable(request)).flat();
  }
}
