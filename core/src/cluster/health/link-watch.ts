import type { Nodes } from '../../broker.ts';
import { isStorageError } from '../../errors.ts';

const SERVICE = 'cluster.ping';

interface Link {
  /**
   * Ticks since the last answer. Counting ticks instead of time keeps a pause of this process from looking like a
   * broken link.
   */
  missed: number;
  isWaiting: boolean;
  /** In its last answer the other node said that it reaches Meta. */
  hasMeta: boolean;
}

/** Pings the other nodes on their data port. */
export class LinkWatch {
  readonly #nodes: Nodes;
  readonly #timeoutMs: number;
  readonly #links = new Map<number, Link>();
  readonly close: () => void;

  /** @param hasMeta whether this node reaches Meta, for its answers */
  constructor(nodes: Nodes, timeoutMs: number, hasMeta: () => boolean) {
    this.#nodes = nodes;
    this.#timeoutMs = timeoutMs;
    this.close = nodes.serve(SERVICE, async () => Uint8Array.of(Number(hasMeta())));
  }

  /** Pings each of `peers` that has no ping in flight, and forgets all other nodes. */
  tick(peers: readonly number[]): void {
    for (const node of this.#links.keys()) if (!peers.includes(node)) this.#links.delete(node);
    for (const node of peers) {
      const link = this.#links.get(node) ?? { missed: 0, isWaiting: false, hasMeta: false };
      this.#links.set(node, link);
      link.missed++;
      if (!link.isWaiting) void this.#ping(node, link);
    }
  }

  links(): ReadonlyMap<number, Readonly<Link>> {
    return this.#links;
  }

  async #ping(node: number, link: Link): Promise<void> {
    link.isWaiting = true;
    try {
      const answer = await this.#nodes.call(node, SERVICE, new Uint8Array(0), { timeoutMs: this.#timeoutMs });
      link.missed = 0;
      link.hasMeta = answer[0] === 1;
    } catch (error) {
      // an earlier release has no such service, but it has answered
      if (isStorageError(error, 'NOT_SUPPORTED')) link.missed = 0;
      link.hasMeta = false;
    } finally {
      link.isWaiting = false;
    }
  }
}
