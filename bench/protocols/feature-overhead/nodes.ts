import { join } from 'node:path';
import { ClusterNodes } from '../../../test/support/cluster-nodes.ts';
import { ServerProcess, type StartOptions } from '../../../test/support/server-process.ts';

/** Starts each node on first use, and keeps it running. */
export class Nodes {
  readonly #folder: string;
  readonly #bin: { readonly bin?: string };
  readonly #single = new Map<string, ServerProcess>();
  #cluster: ClusterNodes | undefined;

  constructor(folder: string, bin: string | undefined) {
    this.#folder = folder;
    this.#bin = bin === undefined ? {} : { bin };
  }

  async single(options: Pick<StartOptions, 'tls' | 'sets'> = {}): Promise<ServerProcess> {
    const key = JSON.stringify(options);
    let node = this.#single.get(key);
    if (node !== undefined) return node;
    const data = join(this.#folder, `single-${this.#single.size}`);
    node = new ServerProcess({ ...options, ...this.#bin, data, amqp: true, rocketmq: true });
    this.#single.set(key, node);
    await node.ready();
    return node;
  }

  async cluster(): Promise<ClusterNodes> {
    if (this.#cluster !== undefined) return this.#cluster;
    this.#cluster = new ClusterNodes({ ...this.#bin, folder: this.#folder, sets: [], amqp: true, rocketmq: true });
    await this.#cluster.begin();
    return this.#cluster;
  }

  async kill(): Promise<void> {
    await Promise.all([...this.#single.values(), this.#cluster].map((each) => each?.kill()));
  }
}

/** Calls the Admin API: a POST if there is a body, and otherwise a GET. */
export async function admin<Answer>(node: ServerProcess, path: string, body?: object): Promise<Answer> {
  const post = body && { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  const answer = await fetch(`http://127.0.0.1:${node.ports.admin}${path}`, post);
  if (!answer.ok) throw new Error(await answer.text());
  return await answer.json();
}
