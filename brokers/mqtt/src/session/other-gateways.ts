import { decodeValue, encodeValue, reachableNodes } from '@robustmq/broker-common';
import type { Clock, Nodes, StorageAdapter, Timer } from '@robustmq/core';
import type { LivingCommand } from './commands.ts';
import { nodeOf } from './connection-id.ts';

const INTERVAL_MS = 1000;
/** Of those that were taken for dead. */
const MAX_LOST = 100;

export interface OtherGatewaysOptions {
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly nodes: Nodes;
  readonly node: number;
  readonly broker: string;
  readonly own: string;
  tell(living: LivingCommand): boolean;
  noteAll(): void;
}

/** Which brokers of the cluster live. One that was started again has another name: its old connections are gone, though its node was never seen to be down. */
export class OtherGateways {
  readonly #options: OtherGatewaysOptions;
  readonly #service: string;
  /** By node. */
  readonly #known = new Map<number, string>();
  readonly #lost = new Set<string>();
  /** What was told last. */
  #told = '';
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

  tellAgain(): void {
    this.#told = '';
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
    for (const [id, gateway] of this.#known) if (!up.has(id)) this.#lose(gateway);
    await Promise.all([...up].map((id) => this.#ask(id)));
    if (this.#isClosed) return;
    const gateways = new Set([own, ...this.#known.values()]);
    const silent = new Set([...up].filter((id) => !this.#known.has(id)));
    const text = [...gateways, ...silent].join();
    if (text !== this.#told) {
      this.#told = text; // before it is told: it may have to be told again at once
      if (!this.#options.tell({ type: 'living', gateways, silent })) this.#told = '';
    }
    this.#timer = clock.timer(INTERVAL_MS, () => void this.#round());
  }

  #lose(gateway: string): void {
    this.#known.delete(nodeOf(gateway));
    this.#lost.add(gateway);
    for (const longest of this.#lost) if (this.#lost.size > MAX_LOST) this.#lost.delete(longest);
  }

  /** One that does not answer is as it was: its node decides. */
  async #ask(node: number): Promise<void> {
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
