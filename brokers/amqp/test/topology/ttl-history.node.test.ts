import { noopMetrics, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { brokerContextDefaults } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { parseTable } from '../../src/management/json.ts';
import { NO_FIELDS } from '../../src/model/message.ts';
import { periodOf, withPeriod } from '../../src/model/ttl-history.ts';
import { saveTable } from '../../src/topology/fields.ts';
import { Topology } from '../../src/topology/topology.ts';

function policy(name, priority, json) {
  const definition = saveTable(parseTable(json));
  return { kind: 'policy', vhost: '/', name, isOperator: false, pattern: '', applyTo: 'all', priority, definition };
}

/** Opens a topology with one queue, whose only shard answers with `offsets`. */
async function open(offsets) {
  const meta = new MemoryMeta();
  const store = {
    topicOf: (_, name) => name,
    open: () => ({ argumentsChanged() {}, close() {} }),
    async create() {},
    async destroy() {},
    async releaseAbandoned() {},
  };
  const storage = {
    topic: (name) => (name === 'q' ? { settings: {} } : undefined),
    shards: () => [{ index: 0, offsets }],
  };
  const world = { clock: systemClock, random: systemRandom, logger: silentLogger, metrics: noopMetrics };
  const topology = new Topology(
    { ...brokerContextDefaults(), ...world, config: {}, node: { id: 1 }, storage },
    meta,
    store,
  );
  await topology.open();
  onTestFinished(() => topology.close());
  const { identity } = await topology.addQueue('/', { name: 'q', durable: true, arguments: NO_FIELDS }, 'id', true);
  const rows = async () =>
    (await meta.list({ prefix: '-ttl' })).entries.map(({ value }) => JSON.parse(`${Buffer.from(value.subarray(4))}`));
  return { topology, identity, rows };
}

test('a history is stored inside a row of the kind head, until its queue is deleted', async () => {
  const { topology, identity, rows } = await open(async () => ({ committed: 5 }));
  await topology.putPolicy(policy('p', 0, { 'max-length': 9 }));
  expect(await rows()).toEqual([]);
  await topology.putPolicy(policy('p', 0, { 'message-ttl': 0 }));
  await topology.repair();
  expect(await rows()).toEqual([{ kind: 'head', ttlHistory: expect.anything() }]);
  await topology.deleteQueue(identity);
  await topology.repair();
  expect(await rows()).toEqual([]);
});

test('two concurrent changes that only together set a TTL end the period', async () => {
  const { topology, identity } = await open(async () => ({ committed: 5 }));
  const high = policy('high', 1, { 'max-length': 9 });
  await topology.putPolicy(high);
  await Promise.all([topology.putPolicy(policy('low', 0, { 'message-ttl': 0 })), topology.deletePolicy(high)]);
  expect(identity.ttlHistory).toMatchObject([{ ttlMs: null, ends: [5] }]);
});

test('timestamps decide for a shard that was unavailable during the change', async () => {
  const { topology, identity } = await open(() => Promise.reject(new Error('no owner')));
  await topology.putPolicy(policy('p', 0, { 'message-ttl': 0 }));
  const [period] = identity.ttlHistory;
  expect([0, 1].map((ms) => periodOf([period], 0, 7, period.endedAt + ms))).toEqual([period, undefined]);
});

test('offsets decide despite clock skew, unless they were reused much later', () => {
  const period = { ttlMs: null, ends: [5], endedAt: 1000 };
  expect(periodOf([period], 0, 4, 2000)).toBe(period);
  expect(periodOf([period], 0, 5, 0)).toBeUndefined();
  expect(periodOf([period], 0, 4, 100_000)).toBeUndefined();
});

test('messages keep their TTLs through many changes, and periods end with their messages', async () => {
  const offsets = { logStart: 0, committed: 0 };
  const { topology, identity } = await open(async () => offsets);
  const ttls = Array.from({ length: 100 }, (_, at) => at || null);
  const change = () => topology.putPolicy(policy('p', 0, { 'message-ttl': ++offsets.committed }));
  for (const _ of ttls) await change();
  expect(ttls.map((_, offset) => periodOf(identity.ttlHistory, 0, offset, 0).ttlMs)).toEqual(ttls);
  offsets.logStart = 99;
  await change();
  expect(identity.ttlHistory.map(({ ttlMs }) => ttlMs)).toEqual([99, 100]);
});

test('a history is bounded, and never shortens the TTL of a message', () => {
  const ttls = Array.from({ length: 1068 }, (_, at) => (at * 37) % 101);
  const history = ttls.reduce((all, ttlMs, at) => withPeriod(all, { ttlMs, ends: [at + 1], endedAt: 0 }), []);
  expect(history).toHaveLength(1000);
  expect(withPeriod(history, { ttlMs: 1, ends: [1068], endedAt: 0 })).toBe(history);
  const kept = ttls.map((_, offset) => periodOf(history, 0, offset, 0).ttlMs);
  expect(kept).toEqual([...Array(69).fill(100), ...ttls.slice(69)]);
});
