import { otherNodeIds } from '@robustmq/broker-common/internal/net';
import { valueService } from '@robustmq/broker-common/internal/state';
import { isStorageError, type Nodes, type Topic } from '@robustmq/core';
import type { Service } from '@robustmq/core/internal/cluster';
import { sleep } from '@robustmq/core/internal/runtime';
import { servicesOf } from '@robustmq/core/internal/storage';
import type { TableContext } from './context.ts';

const LEASE_MS = 15_000;
const RENEW_INTERVAL_MS = 2000;
const CALL_TIMEOUT_MS = 4000;

interface FenceRequest {
  readonly topicId: string;
  /** Identifies a deletion. */
  readonly holder: string;
  readonly isRelease?: true;
}

/** Stops appends to a topic on all nodes, so that the ends of its log are final. */
export class TopicFence {
  readonly #context: TableContext;
  readonly #nodeId: number;
  readonly #service: Service<FenceRequest, { readonly isDrained: boolean }>;

  constructor(context: TableContext, nodeId: number, nodes: Nodes | undefined) {
    this.#context = context;
    this.#nodeId = nodeId;
    this.#service = valueService(nodes, 'tables.fence');
    const stopServing = this.#service.serve(async (request) => ({ isDrained: await this.#applyHere(request) }));
    context.signal.addEventListener('abort', stopServing, { once: true });
  }

  /** Runs `task` even if a node does not answer. */
  async during({ id, name }: Topic, task: () => Promise<void>): Promise<void> {
    const { clock, logger, random } = this.#context;
    const request = { topicId: id, holder: random.uuid() };
    if (!(await this.#applyEverywhere(request)))
      logger.warn({ topic: name }, "a node has not stopped appends, so the table may lack the topic's last records");
    const done = new AbortController();
    const { signal } = done;
    const renew = async (): Promise<void> => {
      while (!signal.aborted) {
        await sleep({ clock, signal }, RENEW_INTERVAL_MS);
        if (!signal.aborted) await this.#applyEverywhere(request);
      }
    };
    const renewing = renew();
    try {
      await task().finally(() => done.abort());
    } catch (error) {
      // with an unknown outcome, the topic may yet be deleted
      if (isStorageError(error) && error.outcome === 'none')
        await renewing.then(() => this.#applyEverywhere({ ...request, isRelease: true }));
      throw error;
    }
  }

  /** Never rejects. */
  async #applyEverywhere(request: FenceRequest): Promise<boolean> {
    const self = this.#nodeId;
    const nodes = [self, ...otherNodeIds(this.#context.storage, self)];
    const { responses, failed } = await this.#service.gather(self, nodes, request, { timeoutMs: CALL_TIMEOUT_MS });
    return failed.length === 0 && responses.every(({ response }) => response.isDrained);
  }

  async #applyHere({ topicId, holder, isRelease }: FenceRequest): Promise<boolean> {
    const { fences } = servicesOf(this.#context.storage);
    if (isRelease) fences.release(topicId, holder);
    return isRelease ?? (await fences.fence(topicId, LEASE_MS, holder));
  }
}
