import { checkedEngine } from '@robustmq/core/internal/config';
import { expect, test } from 'vitest';
import { freePort } from '../../../test/support/free-port.ts';
import { cgroupLimitBytes } from '../../src/memory/cgroup-limit.ts';
import { GarbageLimit } from '../../src/memory/garbage-limit.ts';
import { unregisterPools } from '../../src/memory/memory-account.ts';
import { MemoryPlan } from '../../src/memory/memory-plan.ts';
import { POOL_SETTINGS, TABLES } from '../../src/memory/pool-settings.ts';
import { RequestShare } from '../../src/memory/request-share.ts';
import { FIRST_PARTY_BROKERS, FIRST_PARTY_ENGINES } from '../../src/node/plugins.ts';
import { connectionTo, withStore } from '../support/engine-stores.ts';
import { command, configIn, urlOf, withNode } from '../support/node-fixture.ts';

const MiB = 2 ** 20;
const SMALL = ['memory.totalBytes=512MiB', 'brokers.amqp.port=0'];

const planOf = async (containerBytes, ...sets) => new MemoryPlan(await configIn('.', sets), containerBytes);
const memoryOf = async (node) => JSON.parse((await command(['status', '--json'], { node })).out).memory;
const limitsOf = async (node) =>
  Object.fromEntries((await memoryOf(node)).pools.map(({ name, limitBytes }) => [name, limitBytes / MiB]));

test.each([0, 2 ** 63 - 4096, 2 ** 64])(
  'a cgroup that reports %d has no limit, and the defaults stay',
  async (none) => {
    const config = await configIn('.');
    const plan = new MemoryPlan(config, none);
    expect([plan.totalBytes, plan.requestBytes, plan.sectionBytes(TABLES)]).toEqual([undefined, 128 * MiB, 256 * MiB]);
    expect(config.engines.map((engine) => plan.sized('engines', engine))).toEqual(config.engines);
  },
);

test.each([
  ['its own cgroup', '0::/', { 'memory.max': 512 }],
  ['a slice', '0::/a/b', { 'a/b/memory.max': 'max', 'a/memory.max': 512, 'memory.max': 1024 }],
  ['a throttled unit', '0::/a', { 'a/memory.max': 1024, 'a/memory.high': 512 }],
  ['a hidden v1 parent', '4:memory:/a/b\n0::/', { 'memory/memory.stat': 'rss 1\nhierarchical_memory_limit 512' }],
  [
    'a v1 cgroup with a reservation',
    '4:cpu,memory:/a',
    { 'memory/a/memory.limit_in_bytes': 512, 'memory/a/memory.soft_limit_in_bytes': 128 },
  ],
])('a process finds the limit of %s', (_, own, files) => {
  const read = (path) => `${path === '/proc/self/cgroup' ? own : (files[path.replace('/sys/fs/cgroup/', '')] ?? '')}\n`;
  expect(cgroupLimitBytes(read)).toBe(512);
});

test("without a cgroup, the total is a small machine's memory", async () => {
  const [config, none] = [await configIn('.'), cgroupLimitBytes(() => '')];
  const on = (size) => new MemoryPlan(config, none, size * MiB);
  expect(on(512)).toMatchObject({ totalBytes: 512 * MiB, requestBytes: 32 * MiB });
  expect(on(256).warnings()).toEqual([expect.stringContaining("the machine's memory is 256 MiB")]);
  expect(on(4096).totalBytes).toBeUndefined();
});

test("the total is the container's limit unless it is set, and never raises a limit", async () => {
  expect(await planOf(512 * MiB)).toMatchObject({ totalBytes: 512 * MiB, requestBytes: 32 * MiB });
  expect((await planOf(1024 * MiB)).requestBytes).toBe(81 * MiB);
  const plan = await planOf(512 * MiB, 'memory.totalBytes=64GiB');
  expect(plan.requestBytes).toBe(128 * MiB);
  expect(plan.warnings()).toEqual([expect.stringContaining("the container's limit is 512 MiB")]);
});

test("a total lowers a mirror's fetched records, and the other pools make room for them", async () => {
  const source = ['sources.old.servers=["127.0.0.1:1"]', 'sources.old.topics=t'];
  expect((await planOf(0, ...source)).mirrorBytes).toBe(32 * MiB);
  expect((await planOf(512 * MiB, ...source)).mirrorBytes).toBe(12 * MiB);
  expect((await planOf(1024 * MiB, ...source)).requestBytes).toBeLessThan((await planOf(1024 * MiB)).requestBytes);
});

test('the sizes agree with the defaults and minimums of the settings', async () => {
  for (const [plugIn, settings] of Object.entries(POOL_SETTINGS)) {
    const { default: definition } = await (FIRST_PARTY_ENGINES.get(plugIn) ?? FIRST_PARTY_BROKERS.get(plugIn))();
    const { properties } = definition.configSchema;
    for (const { name, full, least, follows } of settings) {
      expect(follows === undefined ? properties[name].default : 4 * properties[follows].default).toBe(full);
      expect(least).toBeGreaterThanOrEqual(properties[name].minimum);
    }
  }
});

test('a total lowers the pools, except for the memory engine and explicit settings', () => {
  const explicit = ['engines.local.ringBytes=32MiB', 'brokers.amqp.maxTransactionBytes=50MiB'];
  return withNode({ sets: [...SMALL, ...explicit, 'brokers.amqp.maxMessageBytes=40MiB'] }, async (node) => {
    expect(await limitsOf(node)).toMatchObject({
      'node.requests': 32,
      'engines.local.log-buffer': 72,
      'engines.memory.records': 256,
      'brokers.kafka.responses': 16,
      'brokers.mqtt.name-index': 12,
      'brokers.amqp.queues': 50,
      'brokers.amqp.unacknowledged': 16,
      'brokers.amqp.uncommitted': 200,
      'brokers.amqp.delayed': 8,
    });
  });
});

test("a total lowers RocketMQ's key index", () =>
  withNode({ sets: [...SMALL, 'brokers.rocketmq.port=0', 'brokers.rocketmq.remoting.port=0'] }, async (node) => {
    expect((await limitsOf(node))['brokers.rocketmq.key-index']).toBe(12);
  }));

test('an instance from the Admin API keeps the limits that it was given', async () => {
  const config = await configIn('.', SMALL);
  const local = config.engines.find(({ name }) => name === 'local');
  const added = checkedEngine({ ...local, name: 'added', config: { ringBytes: 32 * MiB } });
  const sized = new MemoryPlan(config).sized('engines', added);
  expect(sized.config).toMatchObject({ ringBytes: 32 * MiB, tailBytes: 20 * MiB });
});

test('an instance that a reload adds is sized without a restart', () =>
  withStore((store) =>
    withNode({ sets: SMALL }, async (node, folder) => {
      const cold = `engines.cold=${JSON.stringify({ ...connectionTo(store, 'first'), bucket: 'archive' })}`;
      expect(await node.reload(await configIn(folder, [...SMALL, cold]))).toEqual([]);
      expect((await limitsOf(node))['engines.cold.cache']).toBe(24);
      unregisterPools(node.metrics, 'engines.cold');
      expect(Object.keys(await limitsOf(node)).join()).not.toContain('cold');
    }),
  ));

test('check warns only if the pools cannot fit', async () => {
  const check = (...sets) => command(['check', ...[...SMALL, ...sets].flatMap((set) => ['--set', set])]);
  expect(await check()).toMatchObject({ code: 0, error: '' });
  expect((await check('memory.requestBytes=1GiB')).error).toContain('memory.totalBytes is 512 MiB, but the node may');
  expect((await check('defaults.engine=memory')).error).toContain('256 MiB for memory engines');
});

test("a cluster node's default journal counts in the total like a configured one", async () => {
  const sets = ['memory.totalBytes=1GiB', `meta.port=${await freePort()}`];
  const world = { begin: { kind: 'init' } };
  const configured = await withNode({ sets: [...sets, 'engines.journal.use=journal'], world }, limitsOf);
  expect(await withNode({ sets, world }, limitsOf)).toEqual(configured);
  const all = [...SMALL, 'brokers.rocketmq.port=0', 'meta.use=raft'];
  expect((await command(['check', ...all.flatMap((set) => ['--set', set])])).error).toContain('the node may need');
});

test("check warns that 512 MiB is too little for a member of Raft, but not for a cluster's other nodes", async () => {
  const check = async (...sets) => {
    const all = ['memory.totalBytes=512MiB', 'meta.addrs=[127.0.0.1:1]', ...sets];
    return (await command(['check', ...all.flatMap((set) => ['--set', set])])).error;
  };
  expect(await check()).toContain('384 MiB for code and heaps');
  expect(await check('roles=[broker,journal]')).not.toContain('the node may need');
});

test("cost counts a Raft member's thread in the memory total, which limits the size of table files", async () => {
  const puts = async (...sets) => {
    const all = ['memory.totalBytes=1500MiB', 'meta.addrs=[127.0.0.1:1]', 'defaults.table.to=directory', ...sets];
    const { out } = await command(['cost', '--load', '10MB/s', '--json', ...all.flatMap((set) => ['--set', set])]);
    return JSON.parse(out).table.putsPerHour;
  };
  expect(await puts()).toBe(await puts('meta.use=raft'));
});

test('a request above a lowered limit is admitted beside others, one at a time', () => {
  const share = new RequestShare(32, 128);
  expect([20, 100, 8, 1].map((bytes) => share.tryTake(bytes))).toEqual([true, true, false, false]);
  const explicit = new RequestShare(32, 32);
  expect([20, 20].map((bytes) => explicit.tryTake(bytes))).toEqual([true, false]);
});

test('garbage is collected near the total, but not again for live data, and never by pausing a large heap', () => {
  const limit = new GarbageLimit(512 * MiB);
  const run = (heap, ...buffers) => buffers.map((size) => limit.check(heap * MiB, size * MiB) ?? '-').join(' ');
  expect(run(50, 100, 150, 100, 150, 150, 150, 160, 200)).toBe('- minor - minor major - - minor');
  expect(run(200, 300, 300)).toBe('- -');
});

test('status and metrics split the resident memory into pools, heaps and the rest', () =>
  withNode({ sets: [...SMALL, 'defaults.engine=memory'] }, async (node) => {
    await command(['pub', 'events', 'x'.repeat(MiB)], { node });
    await expect.poll(async () => (await memoryOf(node)).heaps.length).toBeGreaterThan(1);
    const { pools, heaps, residentBytes, unexplainedBytes, mappedFileBytes } = await memoryOf(node);
    if (process.platform === 'linux') {
      expect(mappedFileBytes).toBeGreaterThan(MiB);
      expect(mappedFileBytes).toBeLessThan(unexplainedBytes);
      expect((await command(['status'], { node })).out).toMatch(
        /\nbuffers +main \d+ MiB.*\nfiles +[1-9]\d* MiB mapped/,
      );
    }
    const parts = [...pools.map((pool) => pool.usedBytes), ...heaps.map((heap) => heap.heapBytes)];
    expect(parts.reduce((sum, bytes) => sum + bytes, unexplainedBytes)).toBe(residentBytes);
    expect((await command(['status'], { node })).out).toMatch(/of 512 MiB resident.*memory.records: [12] of 256 MiB/s);
    const metrics = await (await fetch(`${urlOf(node)}/metrics`)).text();
    expect(metrics).toContain(`robust_memory_pool_limit_bytes{pool="node.requests"} ${32 * MiB}`);
    expect(metrics).toMatch(
      /robust_memory_heap_bytes\{thread="main"\} [1-9].*\nrobust_memory_unexplained_bytes [1-9]/s,
    );
  }));
