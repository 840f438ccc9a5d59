import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test } from 'vitest';
import { batch, openMemoryInstance, openNode, readAll, shardOf } from './harness.ts';

const MIB = 1024 * 1024;

/**
 * Creates an engine that outlives its nodes, like a shared engine. `given` transforms the checkpoint that recovery
 * returns.
 */
async function engineWith(given = (checkpoint) => checkpoint) {
  const meta = new MemoryMeta();
  const instance = await openMemoryInstance('memory', meta);
  const read = { bytes: 0 };
  const { engine } = instance;
  const changed = {
    recover: async (...asked) => {
      const { end, checkpoint } = await engine.recover(...asked);
      return { end, checkpoint: given(checkpoint) };
    },
    openReader: async (id) => {
      const reader = await engine.openReader(id);
      const readSome = async (...asked) => {
        const found = await reader.read(...asked);
        read.bytes += found.bytes.length;
        return found;
      };
      return over(reader, { read: readSome });
    },
  };
  const engines = new Map([['memory', over(instance, { engine: over(engine, changed) })]]);
  return { read, options: { meta, engines, defaults: { segment: { bytes: 64 * MIB, ms: 86_400_000 } } } };
}

function over(target, members) {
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
async function takenOver(given) {
  const { read, options } = await engineWith(given);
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
  const short = await takenOver();
  const whole = await takenOver(() => undefined);
  expect(short.bytes).toBeLessThan(4 * MIB + 200_000);
  expect(whole.bytes).toBeGreaterThan(10 * MIB);
  expect(short.facts).toEqual(whole.facts);
});

test.each([
  ['is damaged', ({ at, state }) => ({ at, state: state.map((byte, i) => (i === 40 ? byte ^ 1 : byte)) })],
  ['is cut off', ({ at, state }) => ({ at, state: state.subarray(0, 9) })],
  ['belongs to another offset', ({ at, state }) => ({ at: at - 1, state })],
])('a checkpoint that %s is not used', async (_what, given) => {
  expect((await takenOver(given)).bytes).toBeGreaterThan(10 * MIB);
});
