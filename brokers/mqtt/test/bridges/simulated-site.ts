/** A real broker on a virtual clock, with a bridge to a simulated peer. */
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import { recordsAt } from '@robustmq/broker-common/internal/log';
import { TopicMapping, TopicRouter, toRecord } from '@robustmq/broker-common/internal/mqtt';
import { encodeBatch } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { afterAll, beforeAll, vi } from 'vitest';
import { World } from '../../../common/test/state/world.ts';
import { startOn } from '../start-broker.ts';
import { bridgeTo } from './helpers.ts';

let current = null;

beforeAll(() => {
  vi.spyOn(net, 'connect').mockImplementation(() => current.accept());
  syncBuiltinESMExports();
});
afterAll(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

export async function openSite(peer, clock, random, version, own = {}) {
  current = peer;
  // the jitter of reconnects would make fractions of a millisecond
  clock.wall = () => Math.floor(VirtualClock.prototype.wall.call(clock));
  const [world, meta] = [new World(), new MemoryMeta()];
  const topics = ['out', 'in'].map((direction) => ({
    ...bridgeTo('', direction, [`${direction}/#`]).topics[0],
    qos: 2,
  }));
  const protocolVersion = version === 5 ? 'mqttv50' : 'mqttv311';
  const bridges = [{ ...bridgeTo('127.0.0.1:1', 'out'), topics, protocolVersion, maxRestartDelayMs: 1000, ...own }];
  const mappings = [
    { match: 'in/#', topic: 'in' },
    { match: 'out/#', topic: 'out', shards: 2 },
  ];
  let [host, storage, broker] = [];
  const run = async (promise) => {
    let isDone = false;
    void promise.finally(() => (isDone = true)).catch(() => {});
    for (let turn = 0; !isDone; turn++) await clock.advance(turn < 10 ? 0 : turn < 100 ? 1 : 100);
    return promise;
  };
  const start = async () => {
    host = await run(world.host({ nodeId: 1, clock, random, storageClock: clock }));
    storage = host.node.storage;
    ({ broker } = await run(startOn(storage, { bridges, mappings }, { meta, clock, random, outsideTest: true })));
  };
  const close = async () => {
    await run(broker.close().catch(() => {}));
    await run(host.close());
  };
  await start();
  return {
    close,
    info: () => broker.clients.bridges()[0] ?? {},
    async restart(isCrash) {
      if (isCrash) {
        host.steps.crashed = true;
        peer.cut();
      }
      await close();
      await start();
    },
    async publish({ name, payload, qos, retain = false }) {
      const router = new TopicRouter(storage, new TopicMapping(mappings, 'mqtt'));
      const route = await run(Promise.resolve(router.route(name)));
      const message = {
        topic: name,
        payload: Buffer.from(payload),
        qos,
        retain,
        properties: {},
        timestamp: clock.wall(),
      };
      const record = toRecord(message, route.destination);
      await run(router.shard(route, record).append([encodeBatch([record])]));
    },
    async values(name) {
      if (storage.topic(name) === undefined) return [];
      const shard = storage.shard(storage.topic(name), 0);
      const offsets = Array.from({ length: (await run(shard.offsets())).lastStable }, (_, at) => at);
      const found = await run(Array.fromAsync(recordsAt(shard, offsets, { clock, gone() {} })));
      return found.flat().map(({ value }) => `${Buffer.from(value)}`);
    },
    /** Gives up after ten minutes. */
    async until(isMet) {
      for (let second = 0; second < 600; second++) {
        await clock.advance(second === 0 ? 100 : 1000);
        if (await isMet(second)) return true;
      }
      return false;
    },
  };
}
