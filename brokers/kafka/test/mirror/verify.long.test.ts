import { patchOffsetAndEpoch, systemClock, systemRandom } from '@robustmq/core';
import { expect, onTestFinished, test, vi } from 'vitest';
import { batch } from '../../../../core/test/storage/harness.ts';
import { SourceClient } from '../../src/mirror/client/source-client.ts';
import { verifyTopic } from '../../src/mirror/verify.ts';
import { following, sourceAt, transactional } from './sides.ts';

/** A topic that is mirrored up to offset 3, and no longer followed. */
async function sides() {
  const { source, target, mirror } = await following();
  await mirror.close();
  const client = new SourceClient(sourceAt(source.port), { clock: systemClock, random: systemRandom });
  onTestFinished(() => client.close());
  const options = { storage: target.storage, clock: systemClock, client, signal: new AbortController().signal };
  return { source, target, client, verify: () => verifyTopic(options, target.storage.topic('t')) };
}

test('finds a copy equal that takes several reads, and has an aborted and an open transaction', async () => {
  const { source, mirror } = await following();
  for (const letter of 'wxyz') await source.write('t', [letter.repeat(700_000)]);
  for (const id of [1, 2]) await source.shard('t').append([transactional(id, 'v')]);
  await source.shard('t').endTransaction({ producerId: 2, producerEpoch: 0, outcome: 'abort' });
  await mirror.caughtUp('t');
  expect(await mirror.verify('t')).toEqual([{ shard: 0, from: 0, to: 10, records: 9, compacted: 0, lagRecords: 0 }]);
});

test('neither lag nor a longer history is a difference, but records that were deleted unread are', async () => {
  const { source, verify } = await sides();
  await source.write('t', ['d', 'e']);
  await source.shard('t').trim(1);
  expect(await verify()).toEqual([{ shard: 0, from: 1, to: 3, records: 2, compacted: 0, lagRecords: 2 }]);
  await source.shard('t').trim(4);
  expect((await verify())[0].difference.message).toContain('before they were copied');
});

test('continues after an empty response, and after records that the source deletes meanwhile', async () => {
  const { source, client, verify } = await sides();
  vi.spyOn(client, 'fetch').mockImplementationOnce(async () => {
    await source.shard('t').trim(2);
    return { errorCode: 0, responses: [] };
  });
  expect(await verify()).toEqual([{ shard: 0, from: 0, to: 3, records: 1, compacted: 0, lagRecords: 0 }]);
});

test('reports a source that is shorter, and one that has another record', async () => {
  const { source, target, verify } = await sides();
  const lost = batch(['lost'], undefined, 1000);
  patchOffsetAndEpoch(lost, 3, 1);
  await target.shard('t').copy([lost], { from: 3 });
  expect((await verify())[0].difference).toEqual({ offset: 3, message: 'the source ends here, but the copy at 4' });
  await source.write('t', ['other']);
  expect((await verify())[0].difference).toEqual({ offset: 3, message: 'the two sides have different records' });
});

test('reports a partition that is missing, and fails for a recreated topic', async () => {
  const { source, verify } = await sides();
  await source.storage.alterTopic('t', { shards: 2 });
  expect((await verify())[1].difference.message).toBe('only the source has this partition');
  await source.storage.deleteTopic('t');
  await source.write('t', ['a', 'b']);
  await expect(verify()).rejects.toThrow('created it again');
});
