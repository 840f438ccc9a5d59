import { servicesOf } from '@robustmq/core/internal/storage';
import { expect, onTestFinished, test, vi } from 'vitest';
import { commitOffsets } from '../../../../test/support/commit-offsets.ts';
import { Source } from '../../src/mirror/source.ts';
import { following, sourceAt, startMirror, transactional } from './sides.ts';

test('a promotion takes the last records, partitions and positions, waits for open transactions, and can be repeated', async () => {
  const { source, target, mirror } = await following();
  await source.shard('t').append([transactional(1, 'open')]);
  await source.storage.alterTopic('t', { shards: 2 });
  await source.write('t', ['last'], 1);
  await commitOffsets(source.port, 't', { g: 2 });
  await expect(mirror.promote(['t'])).rejects.toThrow('open transaction from offset 3 at the source');
  await source.shard('t').endTransaction({ producerId: 1, producerEpoch: 0, outcome: 'commit' });
  for (const _ of [1, 2]) expect(await mirror.promote(['t'])).toEqual([{ topic: 't', ends: [5, 1] }]);
  expect((await target.broker.groups.describe('g')).positions).toMatchObject([{ topic: 't', offset: 2 }]);
  expect(await target.write('t', ['ours'])).toMatchObject({ base: 5 });
  expect(await target.shard('t').offsets()).toMatchObject({ lastStable: 6 });
  await mirror.reaches('t', { state: 'promoted' });
  await expect(mirror.resume('t')).rejects.toThrow('has been promoted');
});

test('no topic is promoted while one of them is still written', async () => {
  const { source, target, mirror } = await following();
  await source.write('u', ['a']);
  await mirror.caughtUp('u');
  const { refresh } = Source.prototype;
  const spy = vi.spyOn(Source.prototype, 'refresh').mockImplementation(async function (this: Source) {
    await source.write('u', ['more']);
    return refresh.call(this);
  });
  onTestFinished(() => spy.mockRestore());
  await expect(mirror.promote(['t', 'u'])).rejects.toThrow('u: partition 0 is still written');
  expect(target.storage.topic('t').mirror.state).toBe('following');
});

test('a record that reaches the source after the promotion is reported, but an abort is not', async () => {
  const { source, target, mirror } = await following();
  await source.shard('t').append([transactional(1, 'open')]);
  await mirror.promote(['t'], { force: true });
  await source.shard('t').endTransaction({ producerId: 1, producerEpoch: 0, outcome: 'abort' });
  await source.write('t', ['late']);
  const reported = { state: 'promoted', error: expect.stringContaining('partition 0 from offset 5') };
  await mirror.reaches('t', reported);
  await mirror.close();
  const second = startMirror(source, target);
  await second.reaches('t', reported);
  await source.storage.deleteTopic('t');
  await second.reaches('t', { error: undefined });
});

test('a mirror that is behind is not promoted', async () => {
  const { source, target, mirror } = await following();
  await mirror.close();
  vi.spyOn(target.shard('t'), 'copy').mockReturnValue(new Promise(() => {}));
  await source.write('t', ['d']);
  const second = startMirror(source, target, { sources: [sourceAt(source.port, { timeoutMs: 2000 })] });
  await second.reaches('t', { lagRecords: 1 });
  await expect(second.promote(['t'])).rejects.toThrow('ends at offset 3 here, but at 4');
});

test.each(['unreachable', 'not configured'])(
  'a source that is %s needs force, which keeps the copied positions',
  async (how) => {
    const { source, target, mirror } = await following();
    await commitOffsets(source.port, 't', { g: 1 });
    await expect.poll(() => target.broker.groups.list()).toHaveLength(1);
    await mirror.close();
    await source.stop();
    const second = startMirror(source, target, how === 'unreachable' ? {} : { sources: [] });
    await expect(second.promote(['t'])).rejects.toMatchObject({ code: 'MIRROR_NOT_READY' });
    await second.promote(['t'], { force: true });
    expect(await target.write('t', ['ours'])).toMatchObject({ base: 3 });
    expect((await target.broker.groups.describe('g')).positions).toMatchObject([{ offset: 1 }]);
  },
);

test('only mirrors can be promoted', async () => {
  const { target, mirror } = await following();
  await target.write('own', ['a']);
  await expect(mirror.promote(['t', 'own'])).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  await expect(mirror.promote(['t', 'absent'])).rejects.toMatchObject({ code: 'TOPIC_UNKNOWN' });
});

/** Promotes `t` and `u`, and restarts the node when the step has been done for `t` only. */
async function interruptedAt(step: string) {
  const { source, target, mirror } = await following();
  await source.write('u', ['a']);
  await mirror.caughtUp('u');
  const { mirrors } = servicesOf(target.storage);
  const real = mirrors[step].bind(mirrors);
  let first: Promise<unknown> | undefined;
  await new Promise((resolve, reject) => {
    mirrors[step] = (...args) => {
      if (first !== undefined)
        return first
          .then(resolve)
          .then(() => mirror.close())
          .then(() => Promise.reject(new Error('crash')));
      first = real(...args);
      return first;
    };
    mirror.promote(['t', 'u']).catch(reject);
  });
  await target.stop();
  await target.start();
  return { source, target };
}

test.each(['promoteShard', 'finishPromotion'])(
  'a promotion that was interrupted at %s finishes by itself',
  async (step) => {
    const { source, target } = await interruptedAt(step);
    expect(target.storage.topic('u').mirror.state).toBe('promoting');
    const mirror = startMirror(source, target);
    for (const name of ['t', 'u']) await mirror.reaches(name, { state: 'promoted' });
  },
);

test('a promotion that had not reached all its topics keeps copying until it is repeated', async () => {
  const { source, target } = await interruptedAt('beginPromotion');
  const mirror = startMirror(source, target);
  await mirror.reaches('t', { state: 'promoting', error: expect.stringContaining('all of its topics') });
  await source.write('t', ['d']);
  expect(await mirror.promote(['t', 'u'])).toMatchObject([{ ends: [4] }, { ends: [1] }]);
});

test('an interrupted promotion needs force if the source was written meanwhile', async () => {
  const { source, target } = await interruptedAt('promoteShard');
  await source.write('t', ['late']);
  const mirror = startMirror(source, target, { sources: [sourceAt(source.port, { timeoutMs: 1000 })] });
  await mirror.reaches('u', {
    state: 'promoting',
    error: expect.stringContaining('t: partition 0 ends at offset 3 here'),
  });
  await expect(mirror.promote(['t'])).rejects.toMatchObject({ hint: expect.stringMatching(/--force.*copy-late/) });
  await mirror.promote(['t'], { force: true });
  expect(await mirror.statusOf('u')).toMatchObject({ state: 'promoted' });
  await mirror.copyLate('t');
  expect(await target.records('t')).toEqual(await source.records('t'));
});

test('a promoted topic that is deleted is copied again only on request', async () => {
  const { source, target, mirror } = await following();
  await mirror.promote(['t']);
  await mirror.close();
  await target.storage.deleteTopic('t');
  await target.stop();
  await target.start();
  const second = startMirror(source, target);
  await expect
    .poll(() => second.localStatus().sources[0].skipped)
    .toEqual([{ topic: 't', reason: expect.stringContaining('mirror resume t') }]);
  expect(target.storage.topic('t')).toBeUndefined();
  await second.resume('t');
  await second.caughtUp('t');
});
