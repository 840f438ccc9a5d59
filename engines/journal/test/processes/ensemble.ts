/**
 * Three processes connected over TCP: the one under test and two hosts. The hosts are reused across checks, because the
 * suite opens an engine a thousand times.
 */
import { fork } from 'node:child_process';
import { join } from 'node:path';
import { StorageError, systemRandom } from '@robustmq/core';
import { serveMeta } from '../../../../conformance/src/process/remote-meta.ts';
import { asOneEngine } from '../ensemble.ts';
import { openLinked } from './linked.ts';

const hosts = [];

export default asOneEngine('journal-of-processes', () => {
  const cluster = systemRandom.uuid();
  const addresses = new Map();
  const hosted = [];
  return async (ctx, member) => {
    if (member > 0) hosts[member] ??= new Host();
    const opened = await (member > 0 ? hosts[member].open(ctx, cluster) : openLinked(ctx, cluster, addresses));
    if (member > 0) hosted.push(opened);
    addresses.set(ctx.node, opened.address);
    await Promise.all(hosted.map(({ tell }) => tell(addresses)));
    return opened;
  };
});

class Host {
  readonly #child = fork(join(import.meta.dirname, 'host.ts'), { serialization: 'advanced', execArgv: [] });
  readonly #waiting = new Map();
  readonly #metas = new Map();
  #count = 0;

  constructor() {
    this.#child.unref();
    this.#child.on('message', (message) => this.#onMessage(message));
    this.#child.on('exit', (code, signal) => {
      throw new Error(`a replica host process exited: ${signal ?? code}`);
    });
  }

  async open({ instance, node, dir, config, meta }, cluster) {
    const key = this.#count++;
    this.#metas.set(key, meta);
    return {
      address: await this.#call('open', key, { instance, node, dir, config, cluster }),
      tell: (addresses) => this.#call('addresses', key, addresses),
      engine: { maintain: ({ requestBudget }) => this.#call('maintain', key, requestBudget) },
      close: () => this.#call('close', key).finally(() => this.#metas.delete(key)),
    };
  }

  #call(call, key, argument) {
    const id = this.#count++;
    this.#child.channel.ref();
    this.#child.send({ id, call, key, argument });
    return new Promise((resolve, reject) => this.#waiting.set(id, { resolve, reject }));
  }

  async #onMessage({ key, request, id, value, error }) {
    if (request !== undefined) return await this.#call('meta', key, await serveMeta(this.#metas.get(key), request));
    const { resolve, reject } = this.#waiting.get(id);
    this.#waiting.delete(id);
    if (this.#waiting.size === 0) this.#child.channel.unref();
    return error === undefined ? resolve(value) : reject(new StorageError(error.code, error.message));
  }
}
