import { otherNodeIds } from '@robustmq/broker-common/internal/net';
import { valueService } from '@robustmq/broker-common/internal/state';
import { type BrokerContext, isStorageError } from '@robustmq/core';

const TIMEOUT_MS = 2000;

export interface NodeService<Request, Answer> {
  /** The other nodes that are up. */
  nodes(): readonly number[];
  /** Undefined when the node is down, or has no such broker. @throws TIMEOUT */
  ask(node: number, request: Request): Promise<Answer | undefined>;
}

/** Calls other nodes for information about the clients connected to them. Requests and responses are plain values. */
export class OtherNodes {
  readonly #ctx: BrokerContext;
  readonly #unregisterServices: (() => void)[] = [];

  constructor(ctx: BrokerContext) {
    this.#ctx = ctx;
  }

  serve<Request, Answer>(name: string, answer: (request: Request) => Answer): NodeService<Request, Answer> {
    const { nodes, node: self, storage } = this.#ctx;
    const service = valueService<Request, [Answer]>(nodes, `rocketmq.${name}`);
    this.#unregisterServices.push(service.serve((request) => [answer(request)]));
    return {
      nodes: () => otherNodeIds(storage, self.id),
      ask: async (node, request) => {
        try {
          return (await service.call(node, request, { timeoutMs: TIMEOUT_MS }))[0];
        } catch (error) {
          if (isStorageError(error, 'NODE_DOWN', 'NOT_SUPPORTED')) return undefined;
          throw error;
        }
      },
    };
  }

  close(): void {
    for (const unserve of this.#unregisterServices.splice(0)) unserve();
  }
}
