import { decodeValue, encodeValue } from '@robustmq/broker-common';
import { reachableNodes } from '@robustmq/broker-common/internal';
import type { Clock, Nodes, StorageAdapter, Timer } from '@robustmq/core';
import type { LiveGatewaysCommand } from './commands.ts';
import { nodeOf } from './connection-id.ts';

const INTERVAL_MS = 1000;
/** How many gateways that were presumed dead are remembered. */
const MAX_LOST = 100;

export interface OtherGatewaysOptions {
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly nodes: Nodes;
  readonly node: number;
  readonly broker: string;
  readonly own: string;
  tell(living: LiveGatewaysCommand): boolean;
  noteAll(): void;
}

/**
 * Tracks which brokers of the cluster are alive. A restarted broker has a new name, so its old connections count as
 * gone even if its node was never seen to be down.
 */
export class OtherGateways {
  readonly #options: OtherGatewaysOptions;
  readonly #service: string;
  /** By node. */
  readonly #known = new Map<number, string>();
  readonly #lost = new Set<string>();
  /** The state that was last reported. */
  #lastReported = '';
  #timer: Timer | undefined;
  #isClosed = false;
  readonly #unserve: () => void;

  constructor(options: OtherGatewaysOptions) {
    const { nodes, broker, own, noteAll } = options;
    this.#options = options;
    this.#service = `${broker}.gateway`;
    this.#unserve = nodes.serve(this.#service, async (request) => {
      const { lost } = decodeValue(request) as { readonly lost: readonly string[] }; // encoded below
      if (lost.includes(own)) noteAll();
      return Buffer.from(own);
    });
    void this.#round();
  }

  notifyAgain(): void {
    this.#lastReported = '';
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#unserve();
  }

  async #round(): Promise<void> {
    const { storage, clock, node, own } = this.#options;
    const up = new Set(reachableNodes(storage).map(({ id }) => id));
    up.delete(node);
    for (const [id, gateway] of this.#known) if (!up.has(id)) this.#markLost(gateway);
    await Promise.all([...up].map((id) => this.#probe(id)));
    if (this.#isClosed) return;
    const gateways = new Set([own, ...this.#known.values()]);
    const silent = new Set([...up].filter((id) => !this.#known.has(id)));
    const text = [...gateways, ...silent].join();
    if (text !== this.#lastReported) {
      this.#lastReported = text; // set before the call, which may reset it to request another notification
      if (!this.#options.tell({ type: 'living', gateways, silent })) this.#lastReported = '';
    }
    this.#timer = clock.timer(INTERVAL_MS, () => void this.#round());
  }

  #markLost(gateway: string): void {
    this.#known.delete(nodeOf(gateway));
    this.#lost.add(gateway);
    for (const oldest of this.#lost) if (this.#lost.size > MAX_LOST) this.#lost.delete(oldest);
  }

  /** A gateway that does not answer keeps its state; its node's liveness decides. */
  async #probe(node: number): Promise<void> {
    const request = encodeValue({ lost: [...this.#lost] });
    const answer = await this.#options.nodes
      .call(node, this.#service, request, { timeoutMs: INTERVAL_MS })
      .catch(() => undefined);
    if (answer === undefined) return;
    const gateway = Buffer.from(answer).toString();
    this.#lost.delete(gateway);
    this.#known.set(node, gateway);
  }
}
