import { decodeValue, encodeValue } from '@robustmq/broker-common';
import { reachableNodes } from '@robustmq/broker-common/internal';
import { type BrokerContext, isStorageError } from '@robustmq/core';

const TIMEOUT_MS = 2000;

export interface NodeService<Request, Answer> {
  /** The other nodes that are up. */
  nodes(): readonly number[];
  /** Undefined when the node is down, or has no such broker. @throws TIMEOUT */
  ask(node: number, request: Request): Promise<Answer | undefined>;
}

/** Calls other nodes about clients that only they are connected to. Requests and responses are plain values. */
export class OtherNodes {
  readonly #ctx: BrokerContext;
  readonly #unserve: (() => void)[] = [];

  constructor(ctx: BrokerContext) {
    this.#ctx = ctx;
  }

  serve<Request, Answer>(name: string, answer: (request: Request) => Answer): NodeService<Request, Answer> {
    const { nodes, node: self, storage } = this.#ctx;
    const service = `rocketmq.${name}`;
    // the casts are safe because both ends of a service are defined here
    const unserve = nodes?.serve(service, async (bytes) => encodeValue([answer(decodeValue(bytes) as Request)]));
    if (unserve !== undefined) this.#unserve.push(unserve);
    return {
      nodes: () =>
        reachableNodes(storage)
          .map(({ id }) => id)
          .filter((id) => id !== self.id),
      ask: async (node, request) => {
        try {
          const bytes = await nodes?.call(node, service, encodeValue(request), { timeoutMs: TIMEOUT_MS });
          return bytes && (decodeValue(bytes) as [Answer])[0];
        } catch (error) {
          if (isStorageError(error, 'NODE_DOWN', 'NOT_SUPPORTED')) return undefined;
          throw error;
        }
      },
    };
  }

  close(): void {
    for (const unserve of this.#unserve.splice(0)) unserve();
  }
}
