import { decodeValue, encodeValue, reachableNodes } from '@robustmq/broker-common';
import type { BrokerContext, Nodes } from '@robustmq/core';
import type { Entry } from './entries.ts';

/** An entry in the sender's memory came or went. Between `begin` and `end` it names all that it has. */
export type News = readonly [key: string, entry: Entry | null] | 'begin' | 'end';

/** What the topologies of two nodes ask each other. */
export interface Questions {
  /** False: something is missing before it; begin anew. */
  news(body: { readonly stream: string; readonly index: number; readonly news: News[] }, from: number): boolean;
  /** The asker has started: answered when it has been told everything. */
  hello(body: null, from: number): Promise<void>;
  /** Answered when the node has followed Meta so far. */
  reach(revision: number): Promise<void>;
  /** Whether the node is declaring or deleting a queue of this key just now. */
  isBusy(key: string): boolean;
  /** Of the node that has a queue in its memory: sets or removes a binding of it, or removes the queue. */
  change(body: { readonly key: string; readonly entry: Entry | null }): Promise<void>;
}

type Body<Name extends keyof Questions> = Parameters<Questions[Name]>[0];
type Answer<Name extends keyof Questions> = Awaited<ReturnType<Questions[Name]>>;

const PATIENCE_MS = 3000;

/** The other nodes. One that has not answered is not waited for again until it has. */
export class Peers {
  readonly #ctx: BrokerContext;
  readonly #nodes: Nodes;
  readonly #service: string;
  readonly #silent = new Set<number>();

  constructor(ctx: BrokerContext, nodes: Nodes) {
    this.#ctx = ctx;
    this.#nodes = nodes;
    this.#service = `${ctx.instance}.topology`;
  }

  /** @returns what ends it */
  serve(answers: Questions): () => void {
    return this.#nodes.serve(this.#service, async (request, from) => {
      const [name, body] = decodeValue(request) as [keyof Questions, never]; // as `ask` has written it
      this.#silent.delete(from);
      return encodeValue([(await answers[name](body, from)) ?? null]);
    });
  }

  up(): number[] {
    return reachableNodes(this.#ctx.storage)
      .map(({ id }) => id)
      .filter((id) => id !== this.#ctx.node.id);
  }

  isSilent(node: number): boolean {
    return this.#silent.has(node);
  }

  async ask<Name extends keyof Questions>(node: number, name: Name, body: Body<Name>): Promise<Answer<Name>> {
    try {
      // a change waits for the other nodes in its turn
      const timeoutMs = name === 'change' ? 4 * PATIENCE_MS : PATIENCE_MS;
      const answer = await this.#nodes.call(node, this.#service, encodeValue([name, body]), { timeoutMs });
      this.#silent.delete(node);
      return (decodeValue(answer) as [Answer<Name>])[0]; // as `serve` has written it
    } catch (error) {
      this.#silent.add(node);
      throw error;
    }
  }

  /** @returns the answers of those that gave one */
  async askAll<Name extends keyof Questions>(name: Name, body: Body<Name>): Promise<Answer<Name>[]> {
    const asked = this.up().filter((node) => !this.#silent.has(node));
    const results = await Promise.allSettled(asked.map((node) => this.ask(node, name, body)));
    return results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
  }
}
