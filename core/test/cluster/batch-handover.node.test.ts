import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, onTestFinished, test, vi } from 'vitest';
import { OWNERS } from '../../src/membership/rows.ts';
import { ChainStore } from '../../src/shard/chain-store.ts';
import { advanceUntil } from '../advance-until.ts';
import { batch, readAll } from '../storage/harness.ts';
import { Nodes } from './nodes.ts';

const TIMEOUT_MS = 8000;

test('a stopping node hands 64 shards over in each commit, and loads none of them', async () => {
  const { nodes, staying, topic, run, owned, append, handOver } = await startCluster();
  const [written] = owned();
  await run(append(written, 'a'));
  const { epoch } = staying.ownerOf(topic, written);
  const commits = vi.spyOn(nodes.meta, 'commit');
  const loads = vi.spyOn(ChainStore.prototype, 'load');
  await handOver();
  expect(owned()).toEqual([]);
  expect(commits.mock.calls.filter(([mutation]) => isBatch(mutation))).toHaveLength(5);
  expect(loads).not.toHaveBeenCalled();
  expect(staying.ownerOf(topic, written).epoch).toBe(epoch + 1);
  await run(append(written, 'b'));
  expect(await run(readAll(staying.shard(topic, written)))).toEqual(['0:a', '1:b']);
});

test('a shard accepts appends until its own batch is sealed', async () => {
  const { staying, topic, run, owned, append, handOver, beforeBatches } = await startCluster();
  const last = owned().at(-1);
  beforeBatches(() => append(last, 'a'));
  await handOver();
  expect(owned()).toEqual([]);
  expect(await run(readAll(staying.shard(topic, last)))).toEqual(['0:a']);
});

test('a shard whose owner row has changed is handed over in a later batch', async () => {
  const { nodes, owned, handOver, beforeBatches } = await startCluster();
  beforeBatches(async ({ puts }) => nodes.meta.commit({ id: 'other', puts: [await nodes.meta.get(puts[0].key)] }));
  await handOver();
  expect(owned()).toEqual([]);
});

test('no batch starts after the timeout', async () => {
  const { clock, owned, handOver, beforeBatches } = await startCluster();
  beforeBatches(() => new Promise((resolve) => clock.timer(50, resolve)));
  await handOver(40);
  expect(owned()).toHaveLength(320 - 64);
});

test('shards without an open segment are handed over first', async () => {
  const { clock, run, owned, append, handOver, beforeBatches } = await startCluster();
  const [written] = owned();
  await run(append(written, 'a'));
  beforeBatches(() => new Promise((resolve) => clock.timer(50, resolve)));
  await handOver(40);
  expect(owned()).toContain(written);
});

test("a shard with a segment on the node's own disk stays, and accepts appends", async () => {
  const { leaving, staying, run, owned, append, handOver } = await startCluster({ engine: 'disk' });
  const [pinned] = owned();
  await run(append(pinned, 'a'));
  // the segment cannot move to the bucket
  vi.spyOn(leaving.engines.get('bucket').engine, 'ingest').mockRejectedValue(new Error('refused'));
  await run(staying.alterTopic('wide', { engine: 'bucket' }));
  await handOver();
  expect(owned()).toEqual([pinned]);
  await run(append(pinned, 'b'));
});

test('a node keeps its shards if the other broker is stopping too', async () => {
  const { staying, run, owned, handOver } = await startCluster();
  await run(staying.cluster.drain(1, { force: true }));
  await handOver();
  expect(owned()).toHaveLength(320);
});

test('a handover ends when the last other broker begins to stop', async () => {
  const { staying, owned, handOver, beforeBatches } = await startCluster();
  beforeBatches(() => staying.handOverInBatches(TIMEOUT_MS));
  await handOver();
  expect(owned()).toHaveLength(320 - 64);
});

test('a stopping broker gets no shards, even if it has too few to hand over', async () => {
  const { clock, nodes, staying, topic, run, handOver } = await startCluster();
  const { storage: small } = await run(nodes.start(3, { clock }));
  await run(small.handOverInBatches(TIMEOUT_MS));
  await handOver();
  expect(new Set(staying.shards(topic).map(({ owner }) => owner))).toEqual(new Set([1]));
});

/** Two nodes with 320 shards each. The second one is about to stop. */
async function startCluster({ engine = 'bucket' } = {}) {
  const clock = new VirtualClock();
  const nodes = new Nodes();
  const run = (work) => advanceUntil(clock, work, 5);
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await run(nodes.close());
  });
  const options = { clock, tuning: { maintenanceIntervalMs: 30_000 } };
  const { storage: staying } = await run(nodes.start(1, options));
  const leaving = await run(nodes.start(2, options));
  const topic = await run(staying.createTopic('wide', { overrides: { shards: 640, engine } }));
  const indexes = Array.from({ length: topic.shards }, (_, index) => index);
  return {
    clock,
    nodes,
    staying,
    leaving,
    topic,
    run,
    owned: () => indexes.filter((index) => staying.ownerOf(topic, index).node === 2),
    append: (index, value) => leaving.storage.shard(topic, index).append([batch([value])], {}),
    handOver: (timeoutMs = TIMEOUT_MS) => run(leaving.storage.handOverInBatches(timeoutMs)),
    /** Runs `step` once, and holds the batches' commits until it has ended. */
    beforeBatches(step) {
      const commit = nodes.meta.commit.bind(nodes.meta);
      let done: Promise<unknown> | undefined;
      nodes.meta.commit = async (mutation) => {
        if (isBatch(mutation)) {
          done ??= step(mutation);
          await done;
        }
        return commit(mutation);
      };
    },
  };
}

function isBatch({ puts = [] }) {
  return puts.length > 1 && puts.every(({ key }) => key.startsWith(OWNERS));
}
