import { VirtualClock } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { batch, openNode, readAll, shardOf } from './harness.ts';

test('an append to a hung disk ends with outcome unknown, and its retry is stored once', async () => {
  const clock = new VirtualClock();
  const node = await openNode({ clock });
  const shard = await shardOf(node.storage, 't');
  await shard.append([batch(['first'])]);
  const { writer } = shard.log.open;
  const [append, disk] = [writer.append.bind(writer), Promise.withResolvers()];
  writer.append = (...given) => disk.promise.then(() => append(...given));
  const send = () => shard.append([batch(['late'], { id: 1, sequence: 0 })]);
  let error: unknown;
  send().catch((cause) => (error = cause));
  await clock.advance(29_000);
  expect(error).toBeUndefined();
  await clock.advance(3000);
  expect(error).toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' });
  await expect(send()).rejects.toMatchObject({ outcome: 'unknown' });
  disk.resolve();
  await clock.advance(1);
  expect(await send()).toMatchObject({ base: 1, duplicate: true });
  expect(await readAll(shard)).toEqual(['0:first', '1:late']);
  await node.storage.close();
});
