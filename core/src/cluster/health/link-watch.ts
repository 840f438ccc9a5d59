import type { Nodes } from '../../broker.ts';
import { MTU_PROBE } from './mtu-probe.ts';

const SERVICE = 'cluster.ping';
/** Working links take turns at large pings, so that a node's traffic does not grow with the cluster. */
const LARGE_PINGS_PER_TICK = 4;
const EMPTY = new Uint8Array(0);

/** What a node says about itself when it answers a ping. */
interface Answer {
  hasMeta: boolean;
  /** Its own pings to the caller fail. */
  cannotReachCaller: boolean;
}

interface Link extends Answer {
  /**
   * Ticks since the last answer. Counting ticks instead of time keeps a pause of this process from looking like a
   * broken link.
   */
  missed: number;
  /** Those of the missed ticks at which the node had just sent a heartbeat, and so had time to answer. */
  missedAwake: number;
  isWaiting: boolean;
  /** The last ping failed. Only a large one can show that the link works again. */
  hasFailed: boolean;
}

/** Pings the other nodes on their data port. */
export class LinkWatch {
  readonly #nodes: Pick<Nodes, 'call' | 'serve'>;
  readonly #timeoutMs: number;
  readonly #links = new Map<number, Link>();
  readonly close: () => void;
  #turn = 0;

  constructor(nodes: Pick<Nodes, 'call' | 'serve'>, timeoutMs: number, answerTo: (caller: number) => Answer) {
    this.#nodes = nodes;
    this.#timeoutMs = timeoutMs;
    this.close = nodes.serve(SERVICE, async (_padding, caller) => {
      const { hasMeta, cannotReachCaller } = answerTo(caller);
      return Uint8Array.of(Number(hasMeta), Number(cannotReachCaller));
    });
  }

  /** Pings each of `peers` that has no ping in flight, and forgets all other nodes. */
  tick(peers: readonly number[], isAwake: (node: number) => boolean): void {
    for (const node of this.#links.keys()) if (!peers.includes(node)) this.#links.delete(node);
    this.#turn += LARGE_PINGS_PER_TICK;
    for (const [index, node] of peers.entries()) {
      const link = this.#links.get(node) ?? {
        missed: 0,
        missedAwake: 0,
        isWaiting: false,
        hasFailed: false,
        hasMeta: false,
        cannotReachCaller: false,
      };
      this.#links.set(node, link);
      link.missed++;
      if (isAwake(node)) link.missedAwake++;
      const isLarge = link.hasFailed || (index + this.#turn) % peers.length < LARGE_PINGS_PER_TICK;
      if (!link.isWaiting) void this.#ping(node, link, isLarge ? MTU_PROBE : EMPTY);
    }
  }

  links(): ReadonlyMap<number, Readonly<Link>> {
    return this.#links;
  }

  async #ping(node: number, link: Link, padding: Uint8Array): Promise<void> {
    link.isWaiting = true;
    try {
      const answer = await this.#nodes.call(node, SERVICE, padding, { timeoutMs: this.#timeoutMs });
      link.missed = 0;
      link.hasMeta = answer[0] === 1;
      link.cannotReachCaller = answer[1] === 1;
    } catch {
      link.hasMeta = false;
    } finally {
      link.hasFailed = link.missed > 0;
      if (!link.hasFailed) link.missedAwake = 0;
      link.isWaiting = false;
    }
  }
}
