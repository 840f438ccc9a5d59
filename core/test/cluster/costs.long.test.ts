import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, onTestFinished, test, vi } from 'vitest';
import { headCodec, headKey } from '../../src/chain/chain.ts';
import { Cluster } from '../../src/membership/cluster.ts';
import { ShardLog } from '../../src/shard/log.ts';
import { batch } from '../storage/harness.ts';
import { heldWatch } from './held-watch.ts';
import { Nodes } from './nodes.ts';

const MINUTE = 60_000;

/** Three nodes on a virtual clock, with a topic `big` whose first `written` shards hold a record. */
async function startCluster({ shards, written, engine = 'bucket', wrap = (meta) => meta }) {
  const clock = new VirtualClock();
  const nodes = new Nodes();
  const run = async (promise) => {
    let isSettled = false;
    const settled = promise.finally(() => {
      isSettled = true;
    });
    settled.catch(() => {});
    while (!isSettled) await clock.advance(5);
    return settled;
  };
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await run(nodes.close());
  });
  const storages = new Map();
  const start = async (id) => {
    const options = {
      clock,
      tuning: { maintenanceIntervalMs: 30_000 },
      meta: id === 1 ? wrap(nodes.meta) : nodes.meta,
    };
    storages.set(id, (await run(nodes.start(id, options))).storage);
  };
  for (const id of [1, 2, 3]) await start(id);
  const storage = storages.get(1);
  const write = (topic, index) =>
    run(
      storages
        .get(storage.ownerOf(topic, index).node)
        .shard(topic, index)
        .append([batch(['a'])], {}),
    );
  const topic = await run(storage.createTopic('big', { overrides: { shards, engine } }));
  for (let index = 0; index < written; index++) await write(topic, index);
  await clock.advance(10_000);
  return { clock, nodes, storage, storages, topic, run, write, start };
}

/** Counts the requests to Meta, the rows that they return, and the owner lookups while `work` runs. */
async function costOf({ meta }, work) {
  const [gets, lists, calls] = ['get', 'list', 'commitEach'].map((method) => vi.spyOn(meta, method));
  const owners = ['ownerByName', 'assignedNodeOf'].map((method) => vi.spyOn(Cluster.prototype, method));
  const overdue = vi.spyOn(ShardLog.prototype, 'timeOutOverdue');
  await work();
  const cost = {
    requests: gets.mock.calls.length + lists.mock.calls.length,
    rows: lists.mock.settledResults.reduce((sum, { value }) => sum + value.entries.length, 0),
    visitedShards: [...owners, overdue].reduce((sum, spy) => sum + spy.mock.calls.length, 0),
    commitsPerCall: calls.mock.calls.map(([mutations]) => mutations.length),
  };
  vi.restoreAllMocks();
  return cost;
}

test('an idle cluster visits no shard, reads no row, and makes no more requests when it is larger', async () => {
  const idleCost = async (size) => {
    const { clock, nodes } = await startCluster(size);
    // a shard's first round of upkeep looks for unfinished copies
    await clock.advance(MINUTE);
    return costOf(nodes, () => clock.advance(MINUTE));
  };
  const small = await idleCost({ shards: 3, written: 3 });
  expect(small).toMatchObject({ rows: 0, visitedShards: 0 });
  expect(await idleCost({ shards: 600, written: 30 })).toEqual(small);
});

test('unopened shards are scanned again only when a segment passes its retention', async () => {
  const { clock, nodes, storage, topic, run, start } = await startCluster({ shards: 3, written: 0 });
  const overrides = { shards: 3, engine: 'disk', retention: { ms: 15 * MINUTE } };
  const brief = await run(storage.createTopic('brief', { overrides }));
  const index = [0, 1, 2].find((at) => storage.ownerOf(brief, at).node === 2);
  await run(storage.shard(brief, index).append([batch(['a'])], {}));
  await run(nodes.stop(2));
  await start(2);
  await clock.advance(10_000);
  expect(storage.ownerOf(topic, 0).unavailable).toBeUndefined();
  expect(await costOf(nodes, () => clock.advance(11 * MINUTE))).toMatchObject({ rows: 0 });
  await clock.advance(12 * MINUTE);
  const { key, value } = await nodes.meta.get(headKey(brief.id, index));
  expect(headCodec.decode(value, key).logStart).toBe(1);
});

test('shards that wait for a node, or cannot be balanced, cost nothing while nothing changes', async () => {
  const { clock, nodes, storage, run, start } = await startCluster({ shards: 60, written: 60, engine: 'disk' });
  await start(4);
  await run(nodes.kill(3));
  await clock.advance(70_000);
  const { waiting } = await run(storage.cluster.status());
  expect(waiting.map(({ node, shards }) => [node, shards.length])).toEqual([[3, 20]]);
  expect(await costOf(nodes, () => clock.advance(MINUTE))).toMatchObject({ rows: 0, visitedShards: 0 });
});

test("a dead node's 1,000 shards get their owners in one round trip", async () => {
  const { clock, nodes, storage, run } = await startCluster({ shards: 3000, written: 0 });
  await run(nodes.kill(3));
  const cost = await costOf(nodes, () => clock.advance(4000));
  expect(cost.commitsPerCall).toEqual([24]);
  expect((await run(storage.cluster.status())).nodes.map(({ shards }) => shards)).toEqual([1500, 1500, 0]);
});

test('after the first status, neither status nor drain reads the chains', async () => {
  const { nodes, storage, run } = await startCluster({ shards: 90, written: 90 });
  expect((await costOf(nodes, () => run(storage.cluster.status()))).rows).toBeGreaterThanOrEqual(90);
  expect(await costOf(nodes, () => run(storage.cluster.status()))).toMatchObject({ rows: 1, visitedShards: 0 });
  expect((await costOf(nodes, () => run(storage.cluster.drain(3)))).rows).toBeLessThan(10);
});

test.each(['is current', 'hangs', 'has failed'])('drain sees a new only copy when the watch %s', async (state) => {
  let watch: ReturnType<typeof heldWatch>;
  const wrap = (meta) => {
    watch = heldWatch(meta, '');
    return watch.meta;
  };
  const { storage, run, write } = await startCluster({ shards: 3, written: 3, wrap });
  expect((await run(storage.cluster.status())).onlyCopies).toEqual([]);
  if (state !== 'is current') watch.hold();
  const local = await run(storage.createTopic('local', { overrides: { engine: 'disk' } }));
  await write(local, 0);
  if (state === 'has failed') watch.fail();
  const { node } = storage.ownerOf(local, 0);
  await expect(run(storage.cluster.drain(node))).rejects.toMatchObject({ code: 'ONLY_COPY' });
  await run(storage.deleteTopic('local'));
  expect((await run(storage.cluster.status())).onlyCopies).toEqual([]);
  watch.fail();
});
