import { readRecent, submit } from '@robustmq/core/internal/shard';
import { MemoryMeta } from '@robustmq/core/testing';
import memoryEngine from '@robustmq/engine-memory';
import { expect, onTestFinished, test } from 'vitest';
import { batch, openInstanceOf, openNode, readAll, shardOf } from '../storage/harness.ts';

const bound = (target, key) => (typeof target[key] === 'function' ? target[key].bind(target) : target[key]);

/** The ways in which a program can replace one method of an object that it did not create. */
const WRAPPERS = {
  'a proxy': (inner, name, method) =>
    new Proxy(inner, { get: (target, key) => (key === name ? method : bound(target, key)) }),
  'an assignment': (inner, name, method) => Object.assign(inner, { [name]: method }),
  'a derived object': (inner, name, method) => {
    const derived = Object.create(inner);
    for (let from = inner; from !== Object.prototype; from = Object.getPrototypeOf(from))
      for (const key of Object.getOwnPropertyNames(from))
        Object.defineProperty(derived, key, {
          get: () => (key === name ? method : bound(inner, key)),
          configurable: true,
        });
    return derived;
  },
  'a subclass': (inner, name, method) =>
    Object.setPrototypeOf(inner, Object.create(Object.getPrototypeOf(inner), { [name]: { value: method } })),
};
const CASES = Object.keys(WRAPPERS).flatMap((kind) => ['append', 'read'].map((name) => [kind, name]));

function counting(kind, name, inner, calls) {
  const original = inner[name].bind(inner);
  return WRAPPERS[kind](inner, name, (...args) => {
    calls.push(name);
    return original(...args);
  });
}

async function shardOn(wrapWriter = (writer) => writer) {
  const meta = new MemoryMeta();
  const open = async (context) => {
    const engine = await memoryEngine.open(context);
    const create = engine.create.bind(engine);
    return Object.assign(engine, { create: async (...args) => wrapWriter(await create(...args)) });
  };
  const engines = new Map([['memory', await openInstanceOf({ ...memoryEngine, open }, 'memory', meta)]]);
  const { storage } = await openNode({ meta, engines });
  onTestFinished(() => storage.close());
  return shardOf(storage, 't');
}

/** As the Kafka broker appends and reads. */
async function appendAndRead(shard, values) {
  for (const [at, value] of values.entries()) {
    const base = await new Promise((appended, failed) =>
      submit(shard, batch([value]), undefined, false, { appended, failed }),
    );
    expect(base).toBe(at);
    const recent = readRecent(shard, at, 1000, 'committed', Buffer.allocUnsafe);
    expect((recent ?? (await shard.read(at, { maxBytes: 1000 }))).next).toBe(at + 1);
  }
}

test.each(CASES)('a plug-in that wraps a built-in writer with %s sees every %s', async (kind, name) => {
  const calls = [];
  const shard = await shardOn((writer) => counting(kind, name, writer, calls));
  await appendAndRead(shard, ['a', 'b', 'c']);
  expect(calls).toEqual([name, name, name]);
  expect(await readAll(shard)).toEqual(['0:a', '1:b', '2:c']);
});

test.each(CASES)('a program that wraps a shard with %s sees every %s', async (kind, name) => {
  const calls = [];
  await appendAndRead(counting(kind, name, await shardOn(), calls), ['a', 'b', 'c']);
  expect(calls).toEqual([name, name, name]);
});

test('a method that is replaced while the segment is open is called from then on', async () => {
  const [writers, calls] = [[], []];
  const shard = await shardOn((writer) => writers[writers.push(writer) - 1]);
  await shard.append([batch(['a'])]);
  expect(readRecent(shard, 0, 1000, 'committed', Buffer.allocUnsafe)?.next).toBe(1);
  for (const name of ['append', 'read']) counting('an assignment', name, writers[0], calls);
  await shard.append([batch(['b'])]);
  await shard.read(0, { maxBytes: 1000 });
  expect(calls).toEqual(['append', 'read']);
});

test('`read` reports recent data that has changed in memory', async () => {
  const shard = await shardOn();
  await shard.append([batch(['a'])]);
  // the memory engine returns views of what it stores
  (await shard.read(0, { maxBytes: 1000 })).chunks[0][65] ^= 1;
  await expect(shard.read(0, { maxBytes: 1000 })).rejects.toMatchObject({ code: 'CORRUPT' });
});
