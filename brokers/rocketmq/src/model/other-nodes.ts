import { otherNodeIds } from '@robustmq/broker-common/internal/net';
import { valueService } from '@robustmq/broker-common/internal/state';
import { type BrokerContext, isStorageError } from '@robustmq/core';

const TIMEOUT_MS = 2000;

export interface NodeService<Request, Answer> {
  /** The other nodes that are up. */
  nodes(): readonly number[];
  /** Undefined when the node is down, or has no such broker. @throws TIMEOUT */
  ask(node: number, request: Request): Promise<Answer | undefined>;
  /** The answers of the other nodes, then this node's. Leaves out the same nodes as {@link ask}. @throws TIMEOUT */
  gather(request: Request): Promise<Answer[]>;
  /** This node's answer, then those of the other nodes. A node that does not answer is left out, and logged. */
  gatherAvailable(request: Request): Promise<Answer[]>;
}

/** Calls other nodes for information about the clients connected to them. Requests and responses are plain values. */
export class OtherNodes {
  readonly #ctx: BrokerContext;
  readonly #unregisterServices: (() => void)[] = [];

  constructor(ctx: BrokerContext) {
    this.#ctx = ctx;
  }

  serve<Request, Answer>(name: string, answer: (request: Request) => Answer): NodeService<Request, Answer> {
    const { nodes, node: self, storage, logger } = this.#ctx;
    const service = valueService<Request, [Answer]>(nodes, `rocketmq.${name}`);
    this.#unregisterServices.push(service.serve((request) => [answer(request)]));
    const others = (): number[] => otherNodeIds(storage, self.id);
    const options = { timeoutMs: TIMEOUT_MS };
    return {
      nodes: others,
      ask: async (node, request) => {
        try {
          return (await service.call(node, request, options))[0];
        } catch (error) {
          if (hasNoClients(error)) return undefined;
          throw error;
        }
      },
      gather: async (request) => {
        const { responses, failed } = await service.gather(self.id, [...others(), self.id], request, options);
        for (const { error } of failed) if (!hasNoClients(error)) throw error;
        return responses.map(({ response }) => response[0]);
      },
      gatherAvailable: async (request) => {
        const { responses, failed } = await service.gather(self.id, [self.id, ...others()], request, options);
        const silent = failed.flatMap(({ node, error }) => (isStorageError(error, 'NOT_SUPPORTED') ? [] : node));
        // RocketMQ's responses have no field that marks them as incomplete
        if (silent.length > 0)
          logger.warn({ request: name, nodes: silent }, 'some nodes did not respond, so their clients are left out');
        return responses.map(({ response }) => response[0]);
      },
    };
  }

  close(): void {
    for (const unserve of this.#unregisterServices.splice(0)) unserve();
  }
}

/** Whether the called node is down or has no such broker. One that is only slow may still have clients. */
function hasNoClients(error: unknown): boolean {
  return isStorageError(error, 'NODE_DOWN', 'NOT_SUPPORTED');
}
