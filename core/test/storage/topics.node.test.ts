import type { EngineDefinition, Meta } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import memoryEngine from '@robustmq/engine-memory';
import { afterEach, expect, it, vi } from 'vitest';
import { batch, type Node, openInstanceOf, openNode, shardOf } from './harness.ts';

const nodes: Node[] = [];
afterEach(async () => {
  for (const node of nodes.splice(0)) await node.close();
});

/** Creates a Meta whose watch events are delayed until the gate opens. */
function metaWithDelayedEvents(gate: Promise<void>): Meta {
  const meta = new MemoryMeta();
  return {
    get: (key) => meta.get(key),
    list: (options) => meta.list(options),
    commit: (mutation) => meta.commit(mutation),
    commitEach: (mutations) => meta.commitEach(mutations),
    watch: async function* (options) {
      for await (const events of meta.watch(options)) {
        await gate;
        yield events;
      }
    },
  };
}

it('a deleted topic does not reappear when its creation event arrives late', async () => {
  let open = (): void => {};
  const node = await openNode({
    meta: metaWithDelayedEvents(
      new Promise((resolve) => {
        open = resolve;
      }),
    ),
  });
  nodes.push(node);
  const { storage } = node;
  const abort = new AbortController();
  const seen: string[] = [];
  const watching = (async () => {
    for await (const { type, topic } of storage.watch(abort.signal)) {
      seen.push(`${type} ${topic.name}`);
      if (topic.name === 'last') return;
    }
  })();
  await storage.createTopic('t');
  await storage.alterTopic('t', { retention: { ms: 1000 } });
  await storage.deleteTopic('t');
  open();
  await new Promise(setImmediate); // Meta is in memory, so all events have arrived by now
  expect(storage.topic('t')).toBeUndefined();
  const second = await storage.createTopic('t');
  await storage.createTopic('last');
  await watching;
  expect(seen).toEqual(['created t', 'altered t', 'deleted t', 'created t', 'created last']);
  expect(storage.topic('t')?.id).toBe(second.id);
});

it('a segment that was being created when its topic was deleted does not stay in the engine', async () => {
  const meta = new MemoryMeta();
  let signalCreating = (): void => {};
  let openGate = (): void => {};
  const creating = new Promise<void>((resolve) => {
    signalCreating = resolve;
  });
  const gate = new Promise<void>((resolve) => {
    openGate = resolve;
  });
  const definition: EngineDefinition = {
    ...(memoryEngine as EngineDefinition),
    open: async (ctx) => {
      const engine = await (memoryEngine as EngineDefinition).open(ctx);
      const create = engine.create.bind(engine);
      engine.create = async (id, options) => {
        signalCreating();
        await gate;
        return create(id, options);
      };
      return engine;
    },
  };
  const instance = await openInstanceOf(definition, 'memory', meta);
  const opened = await openNode({
    meta,
    engines: new Map([['memory', instance]]),
    tuning: { maintenanceIntervalMs: 5, deleteGraceMs: 300 },
  });
  nodes.push(opened);
  const shard = await shardOf(opened.storage, 't');
  const append = shard.append([batch(['a'])]).catch(() => {}); // may fail because the topic is deleted
  await creating;
  await opened.storage.deleteTopic('t');
  await expect.poll(async () => (await meta.list({ prefix: 'chain/' })).entries.length).toBe(0);
  openGate();
  await append;
  await expect.poll(async () => (await meta.list({ prefix: 'deleting/' })).entries.length).toBe(0);
  expect(await instance.engine.list({ prefix: '', limit: 10 })).toEqual([]);
});

it('offsetsInMemory reports loaded shards without opening any', async () => {
  const node = await openNode();
  nodes.push(node);
  const topic = await node.storage.createTopic('t', { overrides: { shards: 2 } });
  expect(node.storage.offsetsInMemory(topic, 0)).toBeUndefined();
  await node.storage.shard(topic, 0).append([batch(['a', 'b', 'c'])]);
  expect(node.storage.offsetsInMemory(topic, 0)).toMatchObject({ logStart: 0, committed: 3 });
  expect(node.storage.offsetsInMemory(topic, 1)).toBeUndefined();
});

it('ownerOf neither opens the shard nor reads Meta', async () => {
  const meta = new MemoryMeta();
  const reads = [vi.spyOn(meta, 'get'), vi.spyOn(meta, 'list')];
  const node = await openNode({ meta });
  nodes.push(node);
  const { storage } = node;
  const topic = await storage.createTopic('t', { overrides: { shards: 10_000 } });
  for (const read of reads) read.mockClear();
  const owners = new Set(Array.from({ length: topic.shards }, (_, index) => storage.ownerOf(topic, index)));
  expect([...owners]).toEqual([{ node: 1, epoch: 0, unavailable: undefined }]);
  for (const read of reads) expect(read).not.toHaveBeenCalled();
  expect(() => storage.ownerOf(topic, 10_000)).toThrow(/SHARD_UNKNOWN|there is no shard 10000/);
  await storage.shard(topic, 3).append([batch(['a'])]);
  const { epoch } = await storage.shard(topic, 3).offsets();
  expect(storage.ownerOf(topic, 3)).toEqual({ node: 1, epoch, unavailable: undefined });
});
