import { otherNodeIds } from '@robustmq/broker-common/internal/net';
import { VALUE_CODEC } from '@robustmq/broker-common/internal/state';
import type { Clock, Nodes, StorageAdapter, Timer } from '@robustmq/core';
import { Service, TEXT_CODEC } from '@robustmq/core/internal/cluster';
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
  /** The prefix of service names. */
  readonly broker: string;
  readonly own: string;
  /** Notifies this node's sessions of the live brokers. @returns false if it has to be repeated */
  notifySessions(living: LiveGatewaysCommand): boolean;
  /** Called when another node has presumed this one dead. Registers this node's clients again. */
  noteAll(): void;
}

/**
 * Tracks which brokers of the cluster are alive. A restarted broker has a new name, so its old connections count as
 * gone even if its node was never seen to be down.
 */
export class OtherGateways {
  readonly #options: OtherGatewaysOptions;
  /** Takes the gateways that the caller presumes dead, and returns the name of the called gateway. */
  readonly #service: Service<{ readonly lost: readonly string[] }, string>;
  /** The name of each node's gateway, by node id. */
  readonly #known = new Map<number, string>();
  readonly #lost = new Set<string>();
  /** The state that was last reported. */
  #lastReported = '';
  #timer: Timer | undefined;
  #isClosed = false;
  readonly #unregisterService: () => void;

  constructor(options: OtherGatewaysOptions) {
    const { nodes, broker, own, noteAll } = options;
    this.#options = options;
    this.#service = new Service(nodes, `${broker}.gateway`, { request: VALUE_CODEC, response: TEXT_CODEC });
    this.#unregisterService = this.#service.serve(({ lost }) => {
      if (lost.includes(own)) noteAll();
      return own;
    });
    void this.#pollGateways();
  }

  notifyAgain(): void {
    this.#lastReported = '';
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#unregisterService();
  }

  async #pollGateways(): Promise<void> {
    const { storage, clock, node, own } = this.#options;
    const up = new Set(otherNodeIds(storage, node));
    for (const [id, gateway] of this.#known) if (!up.has(id)) this.#markLost(gateway);
    await Promise.all([...up].map((id) => this.#probe(id)));
    if (this.#isClosed) return;
    const gateways = new Set([own, ...this.#known.values()]);
    const silent = new Set([...up].filter((id) => !this.#known.has(id)));
    const text = [...gateways, ...silent].join();
    if (text !== this.#lastReported) {
      this.#lastReported = text; // set before the call, which may reset it to request another notification
      if (!this.#options.notifySessions({ type: 'living', gateways, silent })) this.#lastReported = '';
    }
    this.#timer = clock.timer(INTERVAL_MS, () => void this.#pollGateways());
  }

  #markLost(gateway: string): void {
    this.#known.delete(nodeOf(gateway));
    this.#lost.add(gateway);
    for (const oldest of this.#lost) if (this.#lost.size > MAX_LOST) this.#lost.delete(oldest);
  }

  /**
   * Asks a node for its gateway's name. If it does not respond, nothing changes: the gateway is presumed dead only when
   * its node is down.
   */
  async #probe(node: number): Promise<void> {
    const request = { lost: [...this.#lost] };
    const gateway = await this.#service.call(node, request, { timeoutMs: INTERVAL_MS }).catch(() => undefined);
    if (gateway === undefined) return;
    this.#lost.delete(gateway);
    this.#known.set(node, gateway);
  }
}
