import { otherNodeIds } from '@robustmq/broker-common/internal/net';
import { valueService } from '@robustmq/broker-common/internal/state';
import type { BrokerContext, Nodes } from '@robustmq/core';
import type { Service } from '@robustmq/core/internal/cluster';
import type { Entry } from './entries.ts';

/**
 * An update that sets or removes one of the sender's in-memory entries. The updates between `begin` and `end` are the
 * sender's full state.
 */
export type EntryUpdate = readonly [key: string, entry: Entry | null] | 'begin' | 'end';

/** The requests that the topologies of two nodes send each other. */
export interface PeerRequests {
  /**
   * Applies a page of entry updates. Returns false if an earlier page is missing, so the sender must start a new
   * stream.
   */
  news(body: { readonly stream: string; readonly index: number; readonly news: EntryUpdate[] }, from: number): boolean;
  /** The caller has just started. Resolves when it has been sent the full state. */
  hello(body: null, from: number): Promise<void>;
  /** Resolves when the node has caught up with this Meta revision. */
  reach(revision: number): Promise<void>;
  /** Resolves when the node has applied the policies that it knows of. */
  applied(body: null): Promise<void>;
  /** Whether the node is currently declaring or deleting a queue with this key. */
  isBusy(key: string): boolean;
  /** The node's count of the connections or channels with this key. */
  usage(key: string): number;
  /** Sent to the node that holds an in-memory queue: sets or removes one of its bindings, or removes the queue. */
  change(body: { readonly key: string; readonly entry: Entry | null }): Promise<void>;
}

type Body<Name extends keyof PeerRequests> = Parameters<PeerRequests[Name]>[0];
type PeerResponse<Name extends keyof PeerRequests> = Awaited<ReturnType<PeerRequests[Name]>>;

const TIMEOUT_MS = 3000;

/** The other nodes. A node that failed to answer is not waited for until it responds again. */
export class Peers {
  readonly #ctx: BrokerContext;
  readonly #service: Service<[name: keyof PeerRequests, body: unknown], [response: unknown]>;
  readonly #unresponsive = new Set<number>();

  constructor(ctx: BrokerContext, nodes: Nodes) {
    this.#ctx = ctx;
    this.#service = valueService(nodes, `${ctx.instance}.topology`);
  }

  /** @returns a function that stops serving */
  serve(handlers: PeerRequests): () => void {
    return this.#service.serve(async ([name, body], from) => {
      this.#unresponsive.delete(from);
      return [(await handlers[name](body as never, from)) ?? null]; // `call` pairs each name with its body
    });
  }

  reachable(): number[] {
    return otherNodeIds(this.#ctx.storage, this.#ctx.node.id);
  }

  isUnresponsive(node: number): boolean {
    return this.#unresponsive.has(node);
  }

  async call<Name extends keyof PeerRequests>(node: number, name: Name, body: Body<Name>): Promise<PeerResponse<Name>> {
    try {
      // the handler of `change` itself waits for the other nodes, and that of `applied` for every queue
      const timeoutMs = name === 'change' || name === 'applied' ? 4 * TIMEOUT_MS : TIMEOUT_MS;
      const [response] = await this.#service.call(node, [name, body], { timeoutMs });
      this.#unresponsive.delete(node);
      return response as PeerResponse<Name>; // the result of the handler with this name
    } catch (error) {
      // forget the nodes that have left, since disposable brokers never return
      const up = this.reachable();
      for (const other of this.#unresponsive) if (!up.includes(other)) this.#unresponsive.delete(other);
      this.#unresponsive.add(node);
      throw error;
    }
  }

  /** @returns the responses of the nodes that answered */
  async callAll<Name extends keyof PeerRequests>(name: Name, body: Body<Name>): Promise<PeerResponse<Name>[]> {
    const targets = this.reachable().filter((node) => !this.#unresponsive.has(node));
    const results = await Promise.allSettled(targets.map((node) => this.call(node, name, body)));
    return results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
  }
}
