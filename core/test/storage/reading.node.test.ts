import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { batch, openMemoryInstance, openNode, shardOf } from './harness.ts';

test('a read fetches no more bytes from the engine than it returns', async () => {
  const meta = new MemoryMeta();
  const instance = await openMemoryInstance('memory', meta);
  let fetchedBytes = 0;
  const create = async (...options) => {
    const writer = await instance.engine.create(...options);
    const read = writer.read.bind(writer);
    writer.read = async (...args) => {
      const found = await read(...args);
      fetchedBytes += found.bytes.length;
      return found;
    };
    return writer;
  };
  const engine = new Proxy(instance.engine, {
    get: (target, name) => {
      if (name === 'create') return create;
      const member = target[name];
      return typeof member === 'function' ? member.bind(target) : member;
    },
  });
  const engines = new Map([['memory', { ...instance, engine, close: () => instance.close() }]]);
  const { storage, close } = await openNode({ meta, engines });
  onTestFinished(() => close());
  const shard = await shardOf(storage, 't');
  for (let at = 0; at < 10; at++) await shard.append([batch(['x'.repeat(10_000)])]);
  fetchedBytes = 0;
  const read = await shard.read(0, { maxBytes: 55_000 });
  expect([read.next, read.bytes]).toEqual([5, fetchedBytes]);
});
