import { fakeAuthorizer } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { at, committedOf } from '../../../../core/test/mirror/source-log.ts';
import { commitOffsets } from '../../../../test/support/commit-offsets.ts';
import { copyOf, rawSource } from './raw-source.ts';
import { following, sourceAt, startMirror, transactional } from './sides.ts';

const end = (side, name, producerId, outcome) =>
  side.shard(name).endTransaction({ producerId, producerEpoch: 0, outcome });
const valuesOf = async (side) => (await committedOf(side.shard('t'))).replaceAll(/\d+:/g, '');

test('a commit after a forced promotion is reported, and its records are copied once, also over restarts', async () => {
  const { source, target, mirror } = await following();
  await source.shard('t').append([transactional(1, 'committed')]);
  await source.shard('t').append([transactional(2, 'aborted')]);
  await source.write('t', ['d']);
  await mirror.promote(['t'], { force: true });
  await target.write('t', ['ours']);
  await expect(mirror.copyLate('t')).rejects.toThrow('open transaction');
  await end(source, 't', 1, 'commit');
  await end(source, 't', 2, 'abort');
  await mirror.reaches('t', { error: expect.stringContaining('committed a transaction that the promotion aborted') });
  await source.write('t', ['late']);
  expect((await mirror.control.verify({})).answer).toBe('different');
  await expect(mirror.control.promote({ source: 'old' })).rejects.toThrow('copy-late t');
  await mirror.close();
  for (const records of [2, 0]) {
    await target.stop();
    await target.start();
    const next = startMirror(source, target);
    if (records > 0) await next.reaches('t', { error: expect.stringContaining('copy-late t') });
    expect(await next.copyLate('t')).toEqual({ records, deleted: 0, skipped: 0 });
    expect(await valuesOf(target)).toBe('a b c d ours committed late');
    await next.reaches('t', { error: undefined });
    await next.close();
  }
});

test('late records are reported if the source has deleted them, or has them in a new partition', async () => {
  const { source, target, mirror } = await following();
  await mirror.promote(['t']);
  await mirror.close();
  await source.write('t', ['gone', 'kept']);
  await source.shard('t').trim(4);
  const next = startMirror(source, target);
  await next.reaches('t', { error: expect.stringContaining('partition 0 from offset 3') });
  expect(await next.copyLate('t')).toEqual({ records: 1, deleted: 1, skipped: 0 });
  await source.storage.alterTopic('t', { shards: 2 });
  await source.write('t', ['new'], 1);
  await next.reaches('t', { error: expect.stringContaining('partition 1 from offset 0') });
  await expect(next.copyLate('t')).rejects.toThrow('added partitions');
  await target.storage.alterTopic('t', { shards: 2 });
  await next.copyLate('t');
  expect(await target.records('t')).toEqual([['0:a', '1:b', '2:c', '3:kept'], ['0:new']]);
});

test('force lists the transactions that it aborts and splits, without the source', async () => {
  const { source, target, mirror } = await following();
  await source.write('u', ['a']);
  for (const name of ['t', 'u']) await source.shard(name).append([transactional(1, 'half')]);
  await source.shard('t').append([transactional(2, 'whole')]);
  await end(source, 'u', 1, 'commit');
  for (const name of ['t', 'u']) await mirror.caughtUp(name);
  await source.stop();
  const { givenUp } = await mirror.control.promote({ source: 'old', force: true });
  expect([await valuesOf(target), await committedOf(target.shard('u'))]).toEqual(['a b c', '0:a 1:half']);
  expect(givenUp.filter(({ check }) => check === 'transactions').map(({ message }) => message)).toEqual([
    expect.stringMatching(/producer 1 from offset 3.*split.* u\/0$/),
    expect.stringMatching(/producer 2 from offset 4$/),
  ]);
});

test('a late batch is split, and a record that is too large holds back only its partition until it is skipped', async () => {
  const { source, target, mirror } = await following();
  await source.storage.alterTopic('t', { shards: 2 });
  await mirror.promote(['t']);
  await target.storage.alterTopic('t', { maxMessageBytes: 2000 });
  await source.write('t', ['d'.repeat(1500), 'e'.repeat(1500), 'X'.repeat(3000), 'f']);
  await source.write('t', ['g'], 1);
  const letters = async () => (await target.records('t')).map((shard) => shard.map((one) => one[2]).join(''));
  await expect(mirror.copyLate('t')).rejects.toThrow('partition 0 is unfinished: the record at offset 5');
  expect(await letters()).toEqual(['abcde', 'g']);
  expect(await mirror.copyLate('t', { acceptGap: true })).toEqual({ records: 1, skipped: 1, deleted: 0 });
  expect(await letters()).toEqual(['abcdef', 'g']);
});

test('verify finds a late offset commit without waiting for the watch', async () => {
  const { source, target, mirror } = await following();
  await source.write('u', ['a']);
  await mirror.promote(['t']);
  await mirror.close();
  const { control } = startMirror(source, target, {
    sources: [sourceAt(source.port, { refreshIntervalMs: 3_600_000 })],
  });
  expect((await control.verify({})).answer).toBe('equal');
  await commitOffsets(source.port, 't', { g: 1 });
  expect((await control.verify({})).topics.at(-1)).toMatchObject({ answer: 'different', findings: [{ group: 'g' }] });
});

test('transactions that an owner of the last release aborted are listed and copied too', async () => {
  const { source, target, mirror } = await following();
  for (const id of [1, 2]) await source.shard('t').append([transactional(id, `v${id}`)]);
  await mirror.promote(['t'], { force: true });
  await target.shard('t').log.store.commit({ head: { mirror: { end: 5, isPromoted: true } } });
  expect((await mirror.control.promote({ topics: ['t'], force: true })).givenUp).toMatchObject([
    { at: { offset: 3 } },
    { at: { offset: 4 } },
  ]);
  for (const id of [1, 2]) await end(source, 't', id, 'commit');
  await mirror.copyLate('t');
  expect(await valuesOf(target)).toBe('a b c v1 v2');
});

test('a source that has other records at copied offsets is reported, although its end is the same', async () => {
  const { source, target, mirror } = await following();
  await mirror.close();
  await target.shard('t').copy([at(3, 'truncated')], { from: 3 });
  await source.write('t', ['other']);
  const next = startMirror(source, target);
  await next.promote(['t'], { force: true });
  await next.reaches('t', { error: expect.stringContaining('has replaced copied records') });
  await expect(next.copyLate('t')).rejects.toThrow('has replaced copied records');
});

test('a promoted source passes a dry run unless it has an undecided late record, or hides the topic', async () => {
  let isHidden = false;
  const authorizer = fakeAuthorizer((_, __, { name }) => !isHidden || name !== 't');
  const { source, mirror } = await following({ context: { authorizer } });
  await mirror.promote(['t']);
  await source.shard('t').append([transactional(1, 'late')]);
  await mirror.reaches('t', { error: expect.stringContaining('offset 3') });
  await end(source, 't', 1, 'abort');
  expect((await mirror.checkPromotion({})).answer).toBe('equal');
  await source.write('u', ['a']);
  expect((await mirror.control.verify({ topics: ['t', 'u'] })).topics).toMatchObject([
    { topic: 'u', answer: 'equal' },
    { topic: 't', answer: 'unknown' },
  ]);
  isHidden = true;
  expect((await mirror.checkPromotion({})).answer).toBe('unknown');
});

test('an aborted transaction that the source has committed and deleted is reported', async () => {
  const { source, mirror } = await following();
  await source.shard('t').append([transactional(1, 'lost')]);
  await mirror.promote(['t'], { force: true });
  await end(source, 't', 1, 'commit');
  await source.shard('t').trim(5);
  expect(await mirror.copyLate('t')).toEqual({ records: 0, skipped: 0, deleted: 1 });
});

test('a failover names a mirror that had stopped, and so does the status when the source returns', async () => {
  const { source, mirror } = await following();
  await source.storage.deleteTopic('t');
  await source.write('t', ['other']);
  await mirror.reaches('t', { state: 'stopped' });
  await source.stop();
  const { givenUp } = await mirror.control.promote({ source: 'old', force: true });
  expect(givenUp.find(({ topic }) => topic === 't').message).toContain('had stopped');
  await source.start();
  await mirror.reaches('t', { error: expect.stringContaining('another topic of this name') });
});

test('late records stay reported while the source hides the topic', async () => {
  let refusals = -1;
  const authorizer = fakeAuthorizer((_, __, { name }) => name !== 't' || refusals < 0 || ++refusals < 0);
  const { source, mirror } = await following({ context: { authorizer } });
  await mirror.promote(['t']);
  await source.write('t', ['late']);
  await mirror.reaches('t', { error: expect.stringContaining('copy-late t') });
  refusals = 0;
  await expect.poll(() => refusals, { timeout: 20_000 }).toBeGreaterThan(6);
  expect((await mirror.statusOf('t')).error).toContain('copy-late t');
});

test('a damaged late batch is reported, and holds back later ones until it is skipped', async () => {
  const source = await rawSource();
  source.add(at(0, 'a'));
  const { mirror, target, caughtUp } = await copyOf(source);
  await caughtUp();
  await mirror.promote(['t'], { force: true });
  source.add(at(1, 'xy').fill(9, 30, 34), at(3, 'b'));
  await expect(mirror.copyLate('t')).rejects.toThrow('--accept-gap');
  await mirror.reaches('t', { error: expect.stringContaining('from offset 1') });
  expect(await mirror.copyLate('t', { acceptGap: true })).toEqual({ records: 1, skipped: 2, deleted: 0 });
  expect(await valuesOf(target)).toBe('a b');
});
