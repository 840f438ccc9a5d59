import { StorageError } from '@robustmq/core';
import { servicesOf } from '@robustmq/core/internal/storage';
import { expect, test, vi } from 'vitest';
import { following, Side, startMirror } from './sides.ts';

const COPIED = [['0:a', '1:b', '2:c']];

/** Stops the source, and opens one with the same address and ids, whose topic is empty. */
async function replace(source: Side): Promise<Side> {
  const { id } = source.storage.topic('t');
  await source.stop();
  const other = await Side.open({ port: source.port });
  other.nextId = id;
  await other.storage.createTopic('t');
  return other;
}

test.each([
  ['is empty', [], 'ends at offset 0'],
  ['lacks the last record', [['a', 'b']], 'ends at offset 2'],
  ['has grown to the same length', [['a', 'b'], ['x']], 'other records'],
  ['has grown past the copy', [['a', 'b'], ['x'], ['y']], 'other records'],
  [
    'has a batch across the end of the copy',
    [
      ['a', 'b'],
      ['c', 'y'],
    ],
    'other records',
  ],
])('a source that was truncated during our restart and %s stops the mirror', async (_, batches, evidence) => {
  const { source, target, mirror } = await following();
  await mirror.close();
  await target.stop();
  const other = await replace(source);
  for (const values of batches) await other.write('t', values);
  await target.start();
  const stop = { cause: 'truncated', message: expect.stringContaining(evidence) };
  await startMirror(other, target).reaches('t', { state: 'stopped', stop });
  expect(await target.records('t')).toEqual(COPIED);
});

test('the leader epoch reveals a truncation after which the last batch was sent again', async () => {
  const { source, target, mirror } = await following();
  await mirror.close();
  const other = await replace(source);
  await other.write('t', ['a']);
  await other.stop();
  await other.start();
  for (const value of ['x', 'c', 'd']) await other.write('t', [value]);
  await startMirror(other, target).reaches('t', { stop: { message: expect.stringContaining('from offset 1 on') } });
  expect(await target.records('t')).toEqual(COPIED);
});

test('a running mirror notices a truncation, and stops again if it is resumed', async () => {
  const { source, mirror } = await following();
  await replace(source);
  await mirror.reaches('t', { stop: { cause: 'truncated' } });
  await mirror.resume('t', { acceptGap: true });
  await mirror.reaches('t', { stop: { cause: 'truncated' } });
});

test('a recreated topic stops its mirror, until the copy is deleted', async () => {
  const { source, target, mirror } = await following();
  await source.storage.deleteTopic('t');
  await mirror.reaches('t', { error: expect.stringContaining('has deleted t') });
  await source.write('t', ['w', 'x', 'y', 'z']);
  await mirror.reaches('t', { stop: { cause: 'recreated' } });
  expect(await target.records('t')).toEqual(COPIED);
  await target.storage.deleteTopic('t');
  await mirror.caughtUp('t');
  expect(await target.records('t')).toEqual(await source.records('t'));
});

test('another cluster at the address stops the mirror, which resumes once the right one is back', async () => {
  const { source, mirror } = await following();
  await source.stop();
  const other = await Side.open({ port: source.port, context: { node: { id: 1, clusterId: 'other' } } });
  await mirror.reaches('t', { stop: { cause: 'other-cluster' } });
  await other.stop();
  await source.start();
  await source.write('t', ['d']);
  await mirror.resume('t');
  await mirror.caughtUp('t');
});

test.each([
  ['t', ['0:a', '1:b', '2:c', '4:kept']],
  ['empty', ['1:kept']],
])('records of %s that the source deleted unread stop the mirror until the gap is accepted', async (name, records) => {
  const { source, target, mirror } = await following();
  await source.storage.ensureTopic(name);
  await mirror.caughtUp(name);
  await mirror.close();
  await target.storage.alterTopic(name, { retention: { ms: -1 } });
  const { base } = await source.write(name, ['deleted', 'kept']);
  await source.shard(name).trim(base + 1);
  const second = startMirror(source, target);
  await second.reaches(name, { stop: { cause: 'overtaken', message: expect.stringContaining('--accept-gap') } });
  await second.resume(name, { acceptGap: true });
  await second.caughtUp(name);
  expect((await target.records(name))[0]).toEqual(expect.arrayContaining(records));
});

test('only the repartition topics of Kafka Streams continue by themselves after a gap', async () => {
  const { source, target, mirror } = await following();
  const skipped = ['app-counts-repartition', 'app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic'];
  const stopped = ['orders', 'expiring-repartition', 'capped-repartition', 'kept-repartition'];
  for (const name of [...skipped, ...stopped]) {
    const retention = { ms: name.startsWith('expiring') ? 1e9 : -1, bytes: name.startsWith('capped') ? 1e9 : -1 };
    await source.storage.createTopic(name, { overrides: { retention } });
    await source.write(name, ['copied']);
    await mirror.caughtUp(name);
  }
  await mirror.close();
  await target.storage.alterTopic('kept-repartition', { retention: { ms: -1 } });
  for (const name of [...skipped, ...stopped]) {
    for (const value of ['processed', 'waiting']) await source.write(name, [value]);
    await source.shard(name).trim(2);
  }
  const second = startMirror(source, target);
  for (const name of stopped) await second.reaches(name, { stop: { cause: 'overtaken' } });
  for (const name of skipped) await expect.poll(() => target.records(name)).toEqual([['2:waiting']]);
  expect(await second.promote(skipped)).toMatchObject([{ ends: [3] }, { ends: [3] }]);
});

test('a source that has deleted exactly what was copied is still followed', async () => {
  const { source, target, mirror } = await following();
  await mirror.close();
  await source.shard('t').trim(3);
  await source.write('t', ['d']);
  await startMirror(source, target).caughtUp('t');
  await expect.poll(() => target.records('t')).toEqual([['3:d']]);
});

test('a batch that the engine refuses stops the mirror in front of it', async () => {
  const { source, target, mirror } = await following();
  vi.spyOn(target.shard('t'), 'copy').mockRejectedValueOnce(new StorageError('BATCH_TOO_LARGE', 'too large'));
  await source.write('t', ['d']);
  await mirror.reaches('t', { stop: { cause: 'invalid-batch' }, lagRecords: 1 });
  await mirror.resume('t');
  await mirror.caughtUp('t');
});

test('a stopped mirror is promoted only by force', async () => {
  const { target, mirror } = await following();
  await servicesOf(target.storage).mirrors.stop(target.storage.topic('t'), {
    cause: 'restored',
    message: 'from a snapshot',
  });
  await expect(mirror.promote(['t'])).rejects.toThrow('has stopped: from a snapshot');
  expect(await mirror.promote(['t'], { force: true })).toEqual([{ topic: 't', ends: [3] }]);
});
