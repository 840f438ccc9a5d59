import { decodeRecords, encodeBatch, forEachBatch, type StoredRecord, systemClock, systemRandom } from '@robustmq/core';
import { restoreArchive, verifyArchive } from '@robustmq/core/internal/archive';
import { expiresAt } from '@robustmq/core/internal/broker';
import { afterEach, describe, expect, it, onTestFinished } from 'vitest';
import { compact } from '../../src/shard/compaction/compact.ts';
import { mapKeys } from '../../src/shard/compaction/map-keys.ts';
import { SHELF_ENGINES, ShelfWorld } from '../archive/shelf-world.ts';
import { type Node, openNode, readAll, shardOf } from './harness.ts';

const NEVER = Number.POSITIVE_INFINITY;
const headersOf = (texts: Record<string, string>) =>
  Object.entries(texts).map(([key, value]) => ({ key, value: Buffer.from(value) }));
const record = (key: string, value: string, timestamp: number, headers: Record<string, string> = {}) => ({
  key: Buffer.from(key),
  value: Buffer.from(value),
  timestamp,
  headers: headersOf(headers),
});

let node: Node | undefined;
afterEach(async () => {
  await node?.close();
  node = undefined;
});

it.each([
  [{}, undefined, 1000, NEVER],
  [{}, -1, 1000, NEVER],
  [{}, 50, 1000, 1050],
  [{}, 50, -1, NEVER],
  [{ 'robust.ttl': '70' }, 50, 1000, 1070],
  [{ 'robust.mqtt.expiry': '2' }, 50, 1000, 3000],
  [{ 'robust.expires': '5' }, undefined, -1, 5],
  [{ 'robust.expires': '1500', 'robust.ttl': '700', 'robust.mqtt.expiry': '1' }, undefined, 1000, 1500],
  [{ 'robust.ttl': '1s', 'robust.expires': '-1', 'robust.mqtt.expiry': '4294967296' }, 50, 1000, 1050],
])('a record with headers %j, topic TTL %s and timestamp %s expires at %s', (headers, messageTtlMs, timestamp, at) => {
  const settings = messageTtlMs === undefined ? {} : { messageTtlMs };
  expect(expiresAt({ timestamp, headers: headersOf(headers) }, settings)).toBe(at);
});

describe('compaction', () => {
  async function runCompactionPass(log: Uint8Array, from: number, nowMs: number): Promise<Uint8Array> {
    const chunks = async function* () {
      yield log;
    };
    const keys = await mapKeys(chunks(), { from, maxKeys: 100 });
    const options = { keys, nowMs, deleteRetentionMs: 100, expiry: { messageTtlMs: 5000 } };
    return Buffer.concat(await Array.fromAsync(compact(chunks(), options).batches));
  }
  const recordsOf = (log: Uint8Array): StoredRecord[] => {
    const found: StoredRecord[] = [];
    forEachBatch(log, (_, at) => void found.push(...decodeRecords(log, {}, at)));
    return found;
  };
  const describeRecords = (log: Uint8Array) =>
    recordsOf(log).map(({ offset, key, value, timestamp }) => `${offset} ${key} ${value} ${timestamp}`);

  it.each(['none', 'gzip'] as const)(
    'replaces an expired record with a tombstone, keeps that for deleteRetentionMs, and never revives an older value (%s)',
    async (codec) => {
      const newer = [record('a', 'new', 1001, { 'robust.ttl': '9' }), record('b', 'b', 1002, { 'robust.ttl': '1048' })];
      const log = Buffer.concat([
        encodeBatch([record('a', 'old', 1000, { 'robust.ttl': '999999' })]),
        encodeBatch([...newer, record('c', 'c', 1003)], { baseOffset: 1, codec }),
      ]);
      const first = await runCompactionPass(log, 0, 2000);
      expect(describeRecords(first)).toEqual(['1 a null 1001', '2 b b 1002', '3 c c 1003']);
      expect(recordsOf(first).map((one) => expiresAt(one, {}))).toEqual([1010, 2050, NEVER]);
      // the batch's first tombstone expires, and the second tombstone's retention starts
      const second = await runCompactionPass(first, 4, 2100);
      expect(describeRecords(second)).toEqual(['2 b null 1002', '3 c c 1003']);
      expect(describeRecords(await runCompactionPass(second, 4, 2199))).toEqual(describeRecords(second));
      expect(describeRecords(await runCompactionPass(second, 4, 6003))).toEqual(['3 c null 1003']);
    },
  );

  it("applies the topic's default TTL, but not to internal topics", async () => {
    const defaults = { cleanup: 'compact' as const, messageTtlMs: 1000, maxCompactionLagMs: 20 };
    node = await openNode({ defaults, tuning: { maintenanceIntervalMs: 10 } });
    const own = node.storage.shard(await node.storage.internalTopic('__later'), 0);
    const shard = await shardOf(node.storage, 't');
    expect(own.topic.settings.messageTtlMs).toBeUndefined();
    await own.append([
      encodeBatch([record('a', '0', 1), record('a', '1', 1), record('a', '2', 1, { 'robust.ttl': '1' })]),
    ]);
    await shard.append([
      encodeBatch([record('a', 'gone', 1), record('b', 'stays', 1, { 'robust.expires': '9'.repeat(15) })]),
    ]);
    await expect.poll(() => readAll(shard), { timeout: 20_000 }).toEqual(['0:', '1:stays']);
    await expect.poll(() => readAll(own), { timeout: 20_000 }).toEqual(['2:2']);
  });
});

it('the archive of a topic with messageTtlMs omits expired records, and can be verified and restored as usual', async () => {
  const world = await ShelfWorld.open();
  onTestFinished(() => world.remove());
  const now = systemClock.wall();
  const batchOf = (id: number, sequence: number, ...records: ReturnType<typeof record>[]) =>
    encodeBatch(records, { codec: 'zstd', producer: { id, epoch: 0, sequence }, transactional: id > 1 });
  const fullyExpiredBatch = () => batchOf(1, 3, record('k', 'd', 1));
  const archive = async (name: string, messageTtlMs: number | null): Promise<void> => {
    await world.node?.storage.createTopic(name, { overrides: { messageTtlMs, archive: { to: 'none' } } });
    const shard = await world.shard(name);
    const own = record('k', 'c', now, { 'robust.expires': '1' });
    await shard.append([batchOf(1, 0, record('k', 'a', 1), record('k', 'b', now), own)]);
    await shard.append([fullyExpiredBatch()]);
    for (const [producerId, outcome] of [
      [2, 'abort'],
      [3, 'commit'],
    ] as const) {
      await shard.append([batchOf(producerId, 0, record('k', outcome, 1))]);
      await shard.endTransaction({ producerId, producerEpoch: 0, outcome });
    }
    await shard.append([batchOf(1, 4, record('k', 'e', 1), record('k', 'last', 1))]);
    await world.node?.storage.alterTopic(name, { archive: { to: 'cold' } });
    await expect.poll(() => world.listed(name), { timeout: 30_000 }).toEqual(['0-10']);
  };
  await archive('plain', null);
  await archive('t', 3_600_000);
  const marker = '\0'.repeat(6);
  const remaining = ['1:b', '4:abort', `5:${marker}`, `7:${marker}`, '9:last'];
  await world.stop();
  await world.start();
  expect(await world.read('plain')).toHaveLength(10);
  expect(await world.read()).toEqual(remaining);
  expect(await (await world.shard()).append([fullyExpiredBatch()])).toMatchObject({ base: 3, duplicate: true });

  await world.loseAllButArchive();
  const [reader, manifest] = [await world.archive(), await world.manifest()];
  const findings = await Array.fromAsync(verifyArchive(reader, manifest));
  expect(findings.flatMap((one) => (one.kind === 'segment' ? [one.error] : []))).toEqual([undefined, undefined]);
  const options = { clock: systemClock, random: systemRandom, engines: SHELF_ENGINES, defaultEngine: 'hot' };
  await restoreArchive({ ...options, meta: world.meta, reader, manifest, instance: 'cold' });
  await world.start();
  expect(await world.read()).toEqual(remaining);
});
