import { otherNodeIds } from '@robustmq/broker-common/internal/net';
import { valueService } from '@robustmq/broker-common/internal/state';
import type { Service } from '@robustmq/core/internal/cluster';
import { Pace } from '@robustmq/core/internal/runtime';
import type { QueueCounts } from '../model/port.ts';
import type { QueueServices } from './backing.ts';
import type { QueueHandle } from './handle.ts';

const CALL_TIMEOUT_MS = 1000;

type Entries = (readonly [id: string, counts: QueueCounts])[];

/** Collects the counts that dispatchers know without reading, with one call for each node instead of each queue. */
export class IdleCounts {
  readonly #shared: QueueServices;
  readonly #handles: ReadonlyMap<string, QueueHandle>;
  readonly #service: Service<number, Entries>;

  constructor(shared: QueueServices, broker: string, handles: ReadonlyMap<string, QueueHandle>) {
    this.#shared = shared;
    this.#handles = handles;
    this.#service = valueService(shared.nodes, `${broker}.idle-counts`);
  }

  /** @returns a function that stops serving */
  serve(): () => void {
    return this.#service.serve((idleMs) => this.#countLocal(idleMs));
  }

  /** The queues of a node that does not answer are absent, like busy ones, so the caller asks each of them. */
  async collect(idleMs: number): Promise<Map<string, QueueCounts>> {
    const { storage, node } = this.#shared;
    const nodes = [node.id, ...otherNodeIds(storage, node.id)];
    const { responses } = await this.#service.gather(node.id, nodes, idleMs, { timeoutMs: CALL_TIMEOUT_MS });
    return new Map(responses.flatMap(({ response }) => response));
  }

  async #countLocal(idleMs: number): Promise<Entries> {
    const { storage, clock } = this.#shared;
    const entries: Entries = [];
    // an isolated node does not learn that another node has taken over
    if (storage.placement.isIsolated()) return entries;
    const since = clock.monotonic() - idleMs;
    await new Pace(clock).map(this.#handles.values(), ({ served, identity }) => {
      const counts = served?.countsIfIdle(since);
      if (counts !== undefined) entries.push([identity.id, counts]);
    });
    return entries;
  }
}
