import { patchOffsetAndEpoch, StorageError } from '@robustmq/core';
import { expect, onTestFinished, test, vi } from 'vitest';
import { batch } from '../../../../core/test/storage/harness.ts';
import { SourceClient } from '../../src/mirror/client/source-client.ts';
import { Followers } from '../../src/mirror/followers.ts';
import { following, Side, sourceAt, startMirror, transactional } from './sides.ts';

/** A topic that is mirrored up to offset 3, and no longer followed. */
async function frozen() {
  const { source, target, mirror } = await following();
  await mirror.close();
  const run = vi.spyOn(Followers.prototype, 'run').mockResolvedValue();
  const second = startMirror(source, target, { sources: [sourceAt(source.port, { timeoutMs: 2000 })] });
  run.mockRestore();
  return { source, target, mirror: second };
}

const answersOf = async ({ control }) =>
  Object.fromEntries((await control.verify({})).topics.map(({ topic, answer }) => [topic, answer]));

test('finds a copy equal that takes several reads, and has an aborted and an open transaction', async () => {
  const { source, mirror } = await following();
  for (const letter of 'wxyz') await source.write('t', [letter.repeat(700_000)]);
  for (const id of [1, 2]) await source.shard('t').append([transactional(id, 'v')]);
  await source.shard('t').endTransaction({ producerId: 2, producerEpoch: 0, outcome: 'abort' });
  const { answer, topics } = await mirror.control.verify({});
  expect(answer).toBe('equal');
  expect(topics[0].shards).toEqual([{ shard: 0, from: 0, to: 10, records: 9, compacted: 0, lagRecords: 0 }]);
  expect(topics[0].findings).toContainEqual(expect.objectContaining({ check: 'transactions', kind: 'note' }));
});

test('a source that is written all the time is equal, but not ready for a promotion', async () => {
  const { source, mirror } = await following();
  const { request } = SourceClient.prototype;
  const spy = vi.spyOn(SourceClient.prototype, 'request').mockImplementation(async function (...call) {
    if (call[1] === 'ListOffsets') await source.write('t', ['more']);
    return request.apply(this, call);
  });
  onTestFinished(() => spy.mockRestore());
  expect(await answersOf(mirror)).toEqual({ t: 'equal' });
  expect(await mirror.checkPromotion({})).toMatchObject({ answer: 'different' });
});

test('records that only one side has are a difference, at the start and at the end', async () => {
  const { source, mirror } = await frozen();
  await source.shard('t').trim(1);
  expect((await mirror.verify('t'))[0].difference.message).toContain('keeps offsets 0 to 0');
  await source.write('t', ['d', 'e']);
  expect((await mirror.verify('t'))[0].difference.message).toContain('ends at offset 3 here, but at 5');
});

test('a longer history that the topic asks for is no difference, but a shorter one is', async () => {
  const { source, target, mirror } = await following({}, { tuning: { maintenanceIntervalMs: 20 } });
  await target.storage.alterTopic('t', { retention: { ms: -1 } });
  await source.shard('t').trim(1);
  expect(await answersOf(mirror)).toEqual({ t: 'equal' });
  await target.storage.alterTopic('t', { retention: { ms: 1 } });
  await expect.poll(() => target.records('t').catch(String)).toEqual([[]]);
  expect(await answersOf(mirror)).toEqual({ t: 'different' });
  await expect(mirror.promote(['t'])).rejects.toThrow('lacks offsets 1 to 2');
});

test('continues after an empty response, and after records that the source deletes meanwhile', async () => {
  const { source, mirror } = await frozen();
  const spy = vi.spyOn(SourceClient.prototype, 'fetch').mockImplementationOnce(async () => {
    await source.shard('t').trim(2);
    return { errorCode: 0, responses: [] };
  });
  onTestFinished(() => spy.mockRestore());
  expect(await mirror.verify('t')).toEqual([{ shard: 0, from: 0, to: 3, records: 1, compacted: 0, lagRecords: 0 }]);
});

test('reports a source that is shorter, and one that has another record', async () => {
  const { source, target, mirror } = await frozen();
  const lost = batch(['lost'], undefined, 1000);
  patchOffsetAndEpoch(lost, 3, 1);
  await target.shard('t').copy([lost], { from: 3 });
  expect((await mirror.verify('t'))[0].difference.message).toContain('ends at offset 4 here, but at 3');
  await source.write('t', ['other']);
  expect((await mirror.verify('t'))[0].difference).toEqual({
    offset: 3,
    message: 'the two sides have different records',
  });
  await expect(mirror.promote(['t'])).rejects.toThrow('different records');
});

test('each topic of the source gets its own answer, and force lists those that fail', async () => {
  const { source, target, mirror } = await following();
  await target.write('taken', ['ours']);
  for (const name of ['taken', 'deleted', 'recreated', 'unreadable']) await source.write(name, ['a']);
  for (const name of ['deleted', 'recreated', 'unreadable']) await mirror.caughtUp(name);
  for (const name of ['deleted', 'recreated']) await source.storage.deleteTopic(name);
  for (const name of ['recreated', 'new']) await source.write(name, ['b']);
  await source.storage.alterTopic('t', { shards: 2 });
  vi.spyOn(target.shard('unreadable'), 'read').mockRejectedValue(new StorageError('CORRUPT', 'damaged'));
  expect(await answersOf(mirror)).toEqual({
    deleted: 'different',
    new: 'equal',
    recreated: 'different',
    t: 'equal',
    taken: 'different',
    unreadable: 'unknown',
  });
  await expect(mirror.control.promote({ source: 'old' })).rejects.toThrow('taken: it is not mirrored');
  await expect(target.write('t', ['ours'])).rejects.toMatchObject({ code: 'TOPIC_MIRRORED' });
  const { givenUp } = await mirror.control.promote({ source: 'old', force: true });
  expect(givenUp.map(({ topic }) => topic)).toEqual(['deleted', 'recreated', 'taken']);
});

test('a shard that hangs or a source that is down could not be checked, until it is back', async () => {
  const { source, target, mirror } = await frozen();
  const spy = vi.spyOn(target.shard('t'), 'read').mockReturnValue(new Promise(() => {}));
  await source.storage.alterTopic('t', { shards: 2 });
  const findings = [
    { message: expect.stringContaining('2000 ms') },
    { message: expect.stringContaining('another partition') },
  ];
  expect(await mirror.control.verify({})).toMatchObject({ answer: 'unknown', topics: [{ findings }] });
  spy.mockRestore();
  await source.stop();
  expect(await answersOf(mirror)).toEqual({ t: 'unknown' });
  await source.start();
  expect(await answersOf(mirror)).toEqual({ t: 'equal' });
});

test('with nothing to compare, the answer is not equal', async () => {
  const source = await Side.open();
  const { control } = startMirror(source, await Side.open());
  expect((await control.verify({})).answer).toBe('unknown');
  for (const force of [false, true])
    await expect(control.promote({ source: 'old', force })).rejects.toThrow('has no topic');
  await source.write('t', ['a']);
  await control.promote({ source: 'old' });
  expect((await control.verify({})).answer).toBe('unknown');
});

test('a user who loses the right during the checks promotes nothing', async () => {
  const { target, mirror } = await following();
  const isAllowed = vi.fn(() => false).mockReturnValueOnce(true);
  await expect(mirror.promote(['t'], { isAllowed, force: true })).rejects.toThrow('no longer');
  expect(target.storage.topic('t').mirror.state).toBe('following');
});

test("a retention that repeats the source's deletes nothing before the source does", async () => {
  const source = await Side.open({ tuning: { maintenanceIntervalMs: 3_600_000 } });
  const target = await Side.open({ tuning: { maintenanceIntervalMs: 20 } });
  const mirror = startMirror(source, target);
  for (const [name, ms] of [
    ['same', 2],
    ['shorter', 1],
  ]) {
    await source.storage.createTopic(name, { overrides: { retention: { ms: 2 } } });
    await source.write(name, ['a']);
    await mirror.caughtUp(name);
    await target.storage.alterTopic(name, { retention: { ms } });
  }
  await expect.poll(() => target.records('shorter').catch(String)).toEqual([[]]);
  expect(await target.records('same')).toEqual([['0:a']]);
  await source.shard('same').trim(1);
  await expect.poll(() => target.records('same').catch(String)).toEqual([[]]);
});
