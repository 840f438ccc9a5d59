import type { CallOptions, Nodes } from '../../broker.ts';
import { settlesWithin } from '../../runtime/async/timeout.ts';
import { StorageError } from '../../runtime/errors.ts';
import type { Clock } from '../../runtime/world.ts';
import type { Codec } from './codec.ts';

/** How often `callOwner` checks that the called node is still the owner. */
const OWNER_POLL_INTERVAL_MS = 500;

export interface ServiceCodecs<Request, Response> {
  readonly request: Codec<Request>;
  readonly response: Codec<Response>;
}

export interface Responses<Response> {
  readonly responses: readonly { readonly node: number; readonly response: Response }[];
  /** The nodes that did not respond, or responded with an error. */
  readonly failed: readonly number[];
}

/** Both ends of a typed service between nodes. {@link Nodes} carries its bytes and its errors. */
export class Service<Request, Response> {
  readonly #nodes: Nodes | undefined;
  readonly #name: string;
  readonly #codecs: ServiceCodecs<Request, Response>;

  /** A standalone node has no `nodes`: `serve` then does nothing, and every call fails with NODE_DOWN. */
  constructor(nodes: Nodes | undefined, name: string, codecs: NoInfer<ServiceCodecs<Request, Response>>) {
    this.#nodes = nodes;
    this.#name = name;
    this.#codecs = codecs;
  }

  /** @returns a function that stops serving */
  serve(handler: (request: Request, from: number) => Response | Promise<Response>): () => void {
    if (this.#nodes === undefined) return () => {};
    const { request, response } = this.#codecs;
    return this.#nodes.serve(
      this.#name,
      // encoded by `call`
      async (bytes, from) => response.encode(await handler(request.decode(bytes) as Request, from)),
    );
  }

  /** @throws as {@link Nodes.call} */
  async call(node: number, request: Request, options?: CallOptions): Promise<Response> {
    if (this.#nodes === undefined) throw new StorageError('NODE_DOWN', `node ${node} cannot be reached`);
    const bytes = await this.#nodes.call(node, this.#name, this.#codecs.request.encode(request), options);
    return this.#codecs.response.decode(bytes) as Response; // encoded by `serve`
  }

  /** Calls the nodes concurrently, and waits for all of them. Never rejects. */
  async callAll(nodes: readonly number[], request: Request, options?: CallOptions): Promise<Responses<Response>> {
    const failed: number[] = [];
    const calls = nodes.map(async (node) => {
      try {
        return [{ node, response: await this.call(node, request, options) }];
      } catch {
        failed.push(node);
        return [];
      }
    });
    return { responses: (await Promise.all(calls)).flat(), failed };
  }

  /**
   * Calls the node that `owner` returns. If the owner changes before that node responds, aborts the call and resolves
   * to `undefined`.
   * @throws as {@link Nodes.call}
   */
  async callOwner(clock: Clock, owner: () => number, request: Request): Promise<Response | undefined> {
    const node = owner();
    const abort = new AbortController();
    try {
      const response = this.call(node, request, { signal: abort.signal });
      while (!(await settlesWithin(clock, OWNER_POLL_INTERVAL_MS, response))) if (owner() !== node) return undefined;
      return await response;
    } finally {
      abort.abort();
    }
  }
}
