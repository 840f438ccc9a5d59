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

/** Both lists are in the order in which the nodes were given. */
export interface Responses<Response> {
  readonly responses: readonly { readonly node: number; readonly response: Response }[];
  /** The nodes that did not respond, or responded with an error. */
  readonly failed: readonly { readonly node: number; readonly error: unknown }[];
}

type Handler<Request, Response> = (request: Request, from: number) => Response | Promise<Response>;

/** Both ends of a typed service between nodes. {@link Nodes} carries its bytes and its errors. */
export class Service<Request, Response> {
  readonly #nodes: Nodes | undefined;
  readonly #name: string;
  readonly #codecs: ServiceCodecs<Request, Response>;
  #handler: Handler<Request, Response> | undefined;

  /** A standalone node has no `nodes`: every call then fails with NODE_DOWN, and only `gather` reaches the handler. */
  constructor(nodes: Nodes | undefined, name: string, codecs: NoInfer<ServiceCodecs<Request, Response>>) {
    this.#nodes = nodes;
    this.#name = name;
    this.#codecs = codecs;
  }

  /** @returns a function that stops serving other nodes */
  serve(handler: Handler<Request, Response>): () => void {
    this.#handler = handler;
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
    return await responsesOf(nodes, (node) => this.call(node, request, options));
  }

  /**
   * Like {@link callAll}, for nodes that may include this one, `self`. Its handler is called directly, without encoding
   * and without a time limit.
   * @throws the error of this node's handler, once the other nodes have responded
   */
  async gather(
    self: number,
    nodes: readonly number[],
    request: Request,
    options?: CallOptions,
  ): Promise<Responses<Response>> {
    const handler = this.#handler;
    if (handler === undefined) throw new Error(`this node does not serve ${this.#name}`);
    const gathered = await responsesOf(nodes, async (node) =>
      node === self ? await handler(request, self) : await this.call(node, request, options),
    );
    const own = gathered.failed.find(({ node }) => node === self);
    if (own !== undefined) throw own.error;
    return gathered;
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

async function responsesOf<Response>(
  nodes: readonly number[],
  call: (node: number) => Promise<Response>,
): Promise<Responses<Response>> {
  const results = await Promise.all(
    nodes.map((node) =>
      call(node).then(
        (response) => ({ node, response }),
        (error: unknown) => ({ node, error }),
      ),
    ),
  );
  return {
    responses: results.filter((result) => 'response' in result),
    failed: results.filter((result) => 'error' in result),
  };
}
