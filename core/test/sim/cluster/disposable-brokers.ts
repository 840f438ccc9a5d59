import { rowsOf } from '@robustmq/core/internal/meta';
import { segmentCodec as journalCodec } from '../../../../engines/journal/src/rows.ts';
import { admit, admitted } from '../../../../meta/src/raft/join.ts';
import { segmentCodec } from '../../../src/chain/chain.ts';
import { FIRST_DISPOSABLE_ID, removeDisposable } from '../../../src/membership/disposable-rows.ts';
import { REMOVE_AFTER_MS } from './sim-cluster.ts';

/** The failure timeout, the removal delay, and time to delete the rows. */
const REMOVAL_MS = REMOVE_AFTER_MS + 15_000;

/** The disposable brokers of a simulated cluster. A broker's disks are destroyed when it ends. */
export class DisposableBrokers {
  readonly #cluster;
  readonly #everJoined = new Set();

  constructor(cluster) {
    this.#cluster = cluster;
  }

  get ids() {
    return [...this.#cluster.machines.keys()].filter((node) => node >= FIRST_DISPOSABLE_ID);
  }

  /** @returns the new broker's id */
  async join() {
    const cluster = this.#cluster;
    const traits = { roles: ['broker'], isDisposable: true };
    const request = { disk: cluster.random.uuid(), address: '', ...traits };
    const { id } = admitted(await admit(cluster.meta, cluster.random, request));
    if (this.#everJoined.has(id)) cluster.violation(`the id ${id} was assigned twice`);
    this.#everJoined.add(id);
    return await cluster.join(traits, id);
  }

  /** As on SIGTERM. */
  async stop(node) {
    const cluster = this.#cluster;
    const handedOver = cluster.machines.get(node).storage.cluster.handOverShards(5000);
    await Promise.race([handedOver.catch(() => {}), cluster.pause(5000)]);
    await cluster.stop(node);
    cluster.machines.delete(node);
    await removeDisposable(cluster, node);
  }

  kill(node) {
    this.#cluster.kill(node);
    this.#cluster.machines.delete(node);
  }

  /** Pauses the broker until it is removed. It then runs on, even with access to Meta, and must not return. */
  async pauseUntilRemoved(node) {
    const cluster = this.#cluster;
    const { process } = cluster.machines.get(node);
    cluster.say(`node ${node} is paused`);
    process.pause();
    if (await cluster.within(REMOVAL_MS, async () => (await this.#rowsOf(node)).length === 0)) {
      process.resume();
      await cluster.pause(3000);
      if ((await cluster.meta.get(`node/${node}`)) !== undefined) cluster.violation(`node ${node} has returned`);
    }
    this.kill(node);
  }

  /** Checks that no segment relies on the disk of a disposable broker. */
  async checkSegments() {
    const { meta } = this.#cluster;
    const check = (node, key) =>
      node >= FIRST_DISPOSABLE_ID && this.#cluster.violation(`${key} is on the disk of disposable broker ${node}`);
    for await (const { key, value } of rowsOf(meta, 'chain/')) check(segmentCodec.decode(value, key).node, key);
    for await (const { key, value } of rowsOf(meta, 'engines/journal/segment/'))
      for (const { node } of journalCodec.decode(value, key).replicas) check(node, key);
  }

  /** Checks that the brokers that have ended leave no row. */
  async checkRemoved() {
    const ended = [...this.#everJoined].filter((node) => !this.ids.includes(node));
    let left = [];
    const isClean = await this.#cluster.within(REMOVAL_MS, async () => {
      left = await this.#rowsOf(...ended);
      return left.length === 0;
    });
    if (!isClean) this.#cluster.violation(`removed brokers have left the rows ${left}`);
  }

  async #rowsOf(...nodes) {
    const keys = [];
    for await (const { key } of rowsOf(this.#cluster.meta, ''))
      if (key.split(/[/@]/).some((part) => nodes.some((node) => part === `${node}`))) keys.push(key);
    return keys;
  }
}
