import { shardOf } from '@robustmq/broker-common/internal/topics';
import { StorageError, systemClock } from '@robustmq/core';
import { scopedMeta } from '@robustmq/core/internal/engine';
import { LocalNodes } from '@robustmq/core/internal/testing';
import { expect } from 'vitest';
import { Nodes } from '../../../core/test/cluster/nodes.ts';
import { readAll } from '../../../core/test/storage/harness.ts';
import { startOn } from './start-broker.ts';

/** Runs a cluster of MQTT brokers in this process. */
export class Cluster {
  readonly #nodes = new Nodes();
  readonly #links = new LocalNodes(systemClock);
  readonly #running = new Map();

  async start(
    id,
    {
      settings = {},
      clock = systemClock,
      authenticator = undefined,
      authorize = undefined,
      isAlone = false,
      storageClock = systemClock,
      ...options
    } = {},
  ) {
    const { storage } = await this.#nodes.start(id, { ...options, clock: storageClock });
    const process = { isDead: false };
    const nodeLinks = this.#links.of(id);
    const link = { call: (...request) => nodeLinks.call(...request) };
    const call = async (...request) => {
      if (process.isDead) throw new StorageError('NODE_DOWN', 'the node was killed');
      return link.call(...request);
    };
    const meta = scopedMeta(this.#nodes.meta, 'brokers/mqtt/');
    // timers of a dead node fire immediately
    const timer = (ms, run) => clock.timer(process.isDead ? 0 : ms, run);
    const started = await startOn(storage, settings, {
      clock: { ...clock, timer },
      authenticator,
      authorize,
      node: id,
      nodes: isAlone ? undefined : { ...nodeLinks, call },
      meta: { ...meta, commit: async (mutation) => (process.isDead ? { ok: false } : meta.commit(mutation)) },
    });
    const kill = async () => {
      process.isDead = true;
      this.#links.stop(id);
      void started.broker.close();
      await this.#nodes.kill(id);
    };
    const stop = async () => {
      await started.broker.close();
      this.#links.stop(id);
      await this.#nodes.stop(id);
    };
    this.#running.set(id, started);
    return Object.assign(started, { id, kill, stop, link });
  }

  /**
   * Moves the shard for `key` of an internal topic to a node. The key is the client id for a session, or the topic id
   * and shard for retained messages.
   */
  async own(key, { id, storage }, name = '__sessions') {
    const topic = storage.topic(name) ?? (await storage.internalTopic(name));
    const shard = shardOf(Buffer.from(key), topic.shards);
    if (storage.ownerOf(topic, shard).node !== id) await storage.moveShard(topic, shard, id);
    await expect.poll(() => storage.ownerOf(topic, shard).node, { timeout: 20_000 }).toBe(id);
  }

  /** Returns the contents of the shard that holds this client's session. */
  async stored(client, { storage }) {
    const topic = await storage.internalTopic('__sessions');
    return (await readAll(storage.shard(topic, shardOf(Buffer.from(client), topic.shards)))).join('\n');
  }

  /** Returns the broker's rows in Meta. */
  async rows() {
    const { entries } = await this.#nodes.meta.list({ prefix: 'brokers/mqtt/' });
    return entries;
  }

  deleteRow(key) {
    return this.#nodes.meta.commit({ id: `delete ${key}`, deletes: [`brokers/mqtt/${key}`] });
  }

  async close() {
    await Promise.all([...this.#running.values()].map(({ broker }) => broker.close()));
    await this.#nodes.close();
  }
}
