import { StorageError } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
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

test('an append ends with outcome unknown if the recovery of its writer hangs', async () => {
  const clock = new VirtualClock();
  const node = await openNode({ clock });
  const shard = await shardOf(node.storage, 't');
  await shard.append([batch(['first'])]);
  const { writer, instance } = shard.log.open;
  const [recover, disk] = [instance.engine.recover.bind(instance.engine), Promise.withResolvers()];
  writer.append = () => Promise.reject(new StorageError('IO_ERROR', 'EIO', { outcome: 'unknown' }));
  instance.engine.recover = (...given) => disk.promise.then(() => recover(...given));
  let error: unknown;
  shard.append([batch(['lost'])]).catch((cause) => (error = cause));
  await clock.advance(32_000);
  expect(error).toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' });
  disk.resolve();
  await shard.append([batch(['next'])]);
  expect(await readAll(shard)).toEqual(['0:first', '1:next']);
  await node.storage.close();
});

test('state cannot be rebuilt from an internal topic while an append that timed out may still be stored', async () => {
  const clock = new VirtualClock();
  const { storage } = await openNode({ clock });
  const shard = storage.shard(await storage.internalTopic('__sessions'), 0);
  await shard.append([batch(['first'])]);
  const { writer } = shard.log.open;
  const [append, disk] = [writer.append.bind(writer), Promise.withResolvers()];
  writer.append = (...given) => disk.promise.then(() => append(...given));
  const failed = expect(shard.append([batch(['late'])])).rejects.toMatchObject({ outcome: 'unknown' });
  await clock.advance(32_000);
  await failed;
  await expect(shard.own()).rejects.toMatchObject({ code: 'TIMEOUT', retryable: true });
  disk.resolve();
  await clock.advance(1);
  await shard.own();
  expect(await readAll(shard)).toEqual(['0:first', '1:late']);
  await storage.close();
});
