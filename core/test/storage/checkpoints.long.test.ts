import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { batch, openMemoryInstance, openNode, readAll, shardOf } from './harness.ts';

const MIB = 1024 * 1024;

/**
 * Creates an engine that outlives its nodes, like a shared engine. `transform` changes the checkpoint that recovery
 * returns.
 */
async function engineWith(transform = (checkpoint) => checkpoint) {
  const meta = new MemoryMeta();
  const instance = await openMemoryInstance('memory', meta);
  const read = { bytes: 0 };
  const { engine } = instance;
  const changed = {
    recover: async (...args) => {
      const { end, checkpoint } = await engine.recover(...args);
      return { end, checkpoint: transform(checkpoint) };
    },
    openReader: async (id) => {
      const reader = await engine.openReader(id);
      const readSome = async (...args) => {
        const found = await reader.read(...args);
        read.bytes += found.bytes.length;
        return found;
      };
      return withOverrides(reader, { read: readSome });
    },
  };
  const engines = new Map([['memory', withOverrides(instance, { engine: withOverrides(engine, changed) })]]);
  return { read, options: { meta, engines, defaults: { segment: { bytes: 64 * MIB, ms: 86_400_000 } } } };
}

function withOverrides(target, members) {
  return new Proxy(target, {
    get(_, name) {
      const member = members[name] ?? target[name];
      return typeof member === 'function' && members[name] === undefined ? member.bind(target) : member;
    },
  });
}

/**
 * Writes 10 MiB with an idempotent producer, then lets another node take over the shard.
 * @returns the bytes that the new owner reads before its first append, and the segment's metadata
 */
async function measureTakeover(transform) {
  const { read, options } = await engineWith(transform);
  const former = await openNode(options);
  onTestFinished(() => former.close().catch(() => {}));
  const shard = await shardOf(former.storage, 'orders');
  const value = 'x'.repeat(100_000);
  let sequence = 0;
  const next = () => batch([value], { id: 7, sequence: sequence++ }, 1_700_000_000_000 + sequence);
  for (let sent = 0; sent < 10 * MIB; sent += value.length) await shard.append([next()]);

  const node = await openNode(options);
  onTestFinished(() => node.close());
  const taken = await shardOf(node.storage, 'orders');
  await taken.own();
  const { bytes } = read;
  const [segment] = await taken.segments();
  expect(await readAll(taken)).toHaveLength(sequence);
  // the last batch is recognized as a duplicate
  sequence--;
  expect(await taken.append([next()])).toMatchObject({ duplicate: true });
  expect(await taken.append([next()])).toMatchObject({ duplicate: false, base: sequence - 1 });
  const rows = await options.meta.list({ prefix: 'chain/' });
  const { crc, minTs, maxTs } = JSON.parse(
    Buffer.from(rows.entries[0].value)
      .toString()
      .replace(/^[^{]*/, ''),
  );
  expect(crc).toBeGreaterThan(0);
  return { bytes, facts: { ...segment, id: '', appendedAt: 0, crc, minTs, maxTs } };
}

test('a takeover reads at most 4 MiB and gets the same result as reading the whole segment', async () => {
  const withCheckpoint = await measureTakeover();
  const withoutCheckpoint = await measureTakeover(() => undefined);
  expect(withCheckpoint.bytes).toBeLessThan(4 * MIB + 200_000);
  expect(withoutCheckpoint.bytes).toBeGreaterThan(10 * MIB);
  expect(withCheckpoint.facts).toEqual(withoutCheckpoint.facts);
});

test.each([
  ['is damaged', ({ at, state }) => ({ at, state: state.map((byte, i) => (i === 40 ? byte ^ 1 : byte)) })],
  ['is truncated', ({ at, state }) => ({ at, state: state.subarray(0, 9) })],
  ['belongs to another offset', ({ at, state }) => ({ at: at - 1, state })],
])('a checkpoint that %s is not used', async (_what, transform) => {
  expect((await measureTakeover(transform)).bytes).toBeGreaterThan(10 * MIB);
});
