import { encodeBatch, StorageError } from '@robustmq/core';
import { fakeAuthorizer } from '@robustmq/core/internal/testing';
import { expect, test, vi } from 'vitest';
import { at } from '../../../../core/test/mirror/source-log.ts';
import { DEFAULTS } from '../../../../core/test/storage/harness.ts';
import { freePort } from '../../../../test/support/free-port.ts';
import { rawSource } from './raw-source.ts';
import { following, Side, sourceAt, startMirror, transactional } from './sides.ts';

const MiB = 1024 * 1024;

test('records, partitions, topics and settings that appear later are followed', async () => {
  const { source, target, mirror } = await following();
  await source.storage.alterTopic('t', { shards: 2, retention: { ms: 123_000 } });
  await source.write('t', ['d'], 1);
  await source.write('later', ['e']);
  await mirror.caughtUp('t');
  await mirror.caughtUp('later');
  expect(await target.records('t')).toEqual([['0:a', '1:b', '2:c'], ['0:d']]);
  expect(await target.records('later')).toEqual([['0:e']]);
  expect(target.storage.topic('t').settings.retention.ms).toBe(123_000);
  await mirror.reaches('t', { state: 'following', lagRecords: 0, lagSeconds: 0, settingsNotTaken: [] });
});

test('a log that starts inside a batch keeps its offsets, and its start is followed', async () => {
  const [source, target] = [await Side.open(), await Side.open()];
  await source.write('t', ['a', 'b', 'c']);
  await source.shard('t').trim(1);
  await startMirror(source, target).caughtUp('t');
  expect(await target.records('t')).toEqual([['1:b', '2:c']]);
  await source.shard('t').trim(2);
  await expect.poll(() => target.records('t')).toEqual([['2:c']]);
});

test('committed, aborted and open transactions are the same on both sides', async () => {
  const { source, target, mirror } = await following();
  const shard = source.shard('t');
  for (const id of [1, 2, 3]) await shard.append([transactional(id, `of ${id}`)]);
  await shard.endTransaction({ producerId: 1, producerEpoch: 0, outcome: 'abort' });
  await shard.endTransaction({ producerId: 2, producerEpoch: 0, outcome: 'commit' });
  await mirror.caughtUp('t');
  expect(await target.records('t')).toEqual(await source.records('t'));
  expect(await target.shard('t').read(0, { maxBytes: MiB, isolation: 'stable' })).toMatchObject({
    aborted: [{ producerId: 1, first: 3 }],
    offsets: { lastStable: 5, committed: 8 },
  });
});

test('a source that compacts the last copied batch has not diverged', async () => {
  const [source, target] = [await Side.open({ tuning: { maintenanceIntervalMs: 20 } }), await Side.open()];
  await source.storage.createTopic('t', {
    overrides: { cleanup: 'compact', minDirtyRatio: 0, maxCompactionLagMs: 1, segment: { ms: 1 } },
  });
  const write = (...keys: string[]) =>
    source
      .shard('t')
      .append([encodeBatch(keys.map((key) => ({ timestamp: 1, key: Buffer.from(key), value: Buffer.from(key) })))]);
  await write('a', 'b');
  const first = startMirror(source, target);
  await first.caughtUp('t');
  await first.close();
  for (const key of ['b', 'b', 'c']) await write(key);
  await expect.poll(() => source.records('t')).toEqual([['0:a', '3:b', '4:c']]);
  await startMirror(source, target).caughtUp('t');
  expect((await target.records('t'))[0]).toEqual(expect.arrayContaining(['0:a', '3:b', '4:c']));
});

test('a gap in a source of ours is no divergence, and ends the transaction whose marker it took', async () => {
  const { source, target, mirror } = await following();
  await source.shard('t').append([transactional(1, 'open')]);
  await mirror.caughtUp('t');
  await mirror.close();
  await source.storage.alterTopic('t', { engine: 'memory' }, { allowWeakerDurability: true });
  await source.shard('t').endTransaction({ producerId: 1, producerEpoch: 0, outcome: 'commit' });
  await source.stop();
  await source.start();
  const second = startMirror(source, target);
  await second.caughtUp('t');
  const { committed } = await source.shard('t').offsets();
  await expect.poll(() => target.shard('t').offsets()).toMatchObject({ committed, lastStable: committed });
  await second.close();
  await source.write('t', ['after']);
  await startMirror(source, target).caughtUp('t');
  expect(await target.records('t')).toEqual(await source.records('t'));
});

test('copying continues after a restart of either side, and after a failed write', async () => {
  const { source, target, mirror } = await following();
  await source.stop();
  await expect.poll(() => mirror.localStatus().sources).toMatchObject([{ state: 'unreachable' }]);
  await source.start();
  vi.spyOn(target.shard('t'), 'copy').mockRejectedValueOnce(new StorageError('DISK_FULL', 'full'));
  await source.write('t', ['d']);
  await mirror.caughtUp('t');
  await mirror.close();
  await target.stop();
  await source.write('t', ['e']);
  await target.start();
  await startMirror(source, target).caughtUp('t');
  expect(await target.records('t')).toEqual([['0:a', '1:b', '2:c', '3:d', '4:e']]);
});

test('a topic whose right is withdrawn waits for it, and delays no other', async () => {
  let denied = '';
  const authorizer = fakeAuthorizer((_user, _operation, { name }) => name !== denied);
  const { source, mirror } = await following({ context: { authorizer } });
  denied = 't';
  await source.write('t', ['d']);
  await source.write('u', ['e']);
  await mirror.caughtUp('u');
  await mirror.reaches('t', { state: 'following', error: expect.stringContaining('needs Read'), shards: [{ end: 3 }] });
  denied = '';
  await mirror.caughtUp('t');
});

test('the status names unreachable sources, skipped topics and settings that were not taken over', async () => {
  const rules = [
    { match: 'x-volatile', overrides: { engine: 'memory' } },
    { match: 'x', overrides: { retention: { ms: 999_000 } } },
  ];
  const source = await Side.open();
  const target = await Side.open({ policy: { rules, defaults: { ...DEFAULTS, engine: 'disk' }, autoCreate: true } });
  await source.storage.createTopic('x', {
    overrides: { engine: 'other', retention: { ms: 5000 }, segment: { ms: 77 } },
  });
  for (const name of ['x-taken', 'x-volatile', 'unmatched']) await source.write(name, ['theirs']);
  await target.write('x-taken', ['ours']);
  const sources = [sourceAt(await freePort(), { name: 'down' }), sourceAt(source.port, { topics: ['x*'] })];
  const mirror = startMirror(source, target, { sources });
  const skipped = [
    { topic: 'x-taken', reason: expect.stringContaining('has this name here') },
    { topic: 'x-volatile', reason: expect.stringContaining('not durable') },
  ];
  await expect
    .poll(() => mirror.status())
    .toMatchObject({
      sources: [{ state: 'unreachable' }, { state: 'connected', skipped }],
      topics: [
        { topic: 'x', settingsNotTaken: [{ name: 'retention.ms', value: '5000' }, { name: 'robustmq.engine' }] },
      ],
    });
  expect(target.storage.topic('x').settings).toMatchObject({ engine: 'disk', segment: { ms: 77 } });
  expect(await target.records('x-taken')).toEqual([['0:ours']]);
});

test.each([
  { what: 'a shard', engine: 'disk', shards: 1, least: 4, most: 8 },
  { what: 'an engine', engine: 'other', shards: 12, least: 12, most: 16 },
])('$what that hangs holds at most $most MiB, and delays no other topic', async ({ engine, shards, least, most }) => {
  const { source, target, mirror } = await following();
  await source.storage.createTopic('slow', { overrides: { shards } });
  await mirror.caughtUp('slow');
  await mirror.close();
  const { promise: released, resolve: release } = Promise.withResolvers<void>();
  let held = 0;
  for (const shard of target.storage.shards(await target.storage.alterTopic('slow', { engine }))) {
    const copy = shard.copy.bind(shard);
    shard.copy = (batches, options) => {
      for (const { length } of batches) held += length / MiB;
      return released.then(() => copy(batches, options));
    };
  }
  for (let i = 0; i < most + 12; i++) await source.write('slow', ['x'.repeat(1_000_000)], i % shards);
  const second = startMirror(source, target);
  await expect.poll(() => held).toBeGreaterThan(least);
  for (const value of ['d', 'e', 'f']) {
    await source.write('t', [value]);
    await second.caughtUp('t');
  }
  expect(held).toBeLessThanOrEqual(most);
  await second.reaches('slow', { lagRecords: most + 12 });
  release();
  await second.caughtUp('slow');
});

test("a log start that falls at another product's broker is no error", async () => {
  const source = await rawSource();
  source.add(at(0, 'a'), at(1, 'b'));
  source.start = 1;
  const target = await Side.open();
  const mirror = startMirror(source, target);
  await mirror.reaches('t', { shards: [{ end: 2 }] });
  source.start = 0;
  source.add(at(2, 'c'));
  await mirror.reaches('t', { error: undefined, shards: [{ end: 3, missing: undefined }] });
});
