import { encodeBatch, isStorageError } from '@robustmq/core';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { batch, type Node, openNode, readAll, shardOf } from './harness.ts';

let node: Node;

beforeEach(async () => {
  node = await openNode({ defaults: { cleanup: 'compact', maxMessageBytes: 4 * 1024 * 1024 } });
});

afterEach(() => node.close());

const keyed = (value, codec = 'none') => encodeBatch([{ timestamp: 1, key: Buffer.from('k'), value }], { codec });
const keyless = (codec, count = 1) => {
  const records = Array.from({ length: count }, (_, i) => ({ timestamp: 1, key: Buffer.from(`${i}`), value: null }));
  return encodeBatch([...records, { timestamp: 1, key: null, value: Buffer.from('lost') }], { codec });
};
const isKeyMissing = (error) => isStorageError(error, 'KEY_MISSING');

it.each(['none', 'gzip', 'snappy', 'lz4', 'zstd'])(
  'a compacted topic rejects a batch with a keyless record, compressed with %s',
  async (codec) => {
    const shard = await shardOf(node.storage, 't');
    await expect(shard.append([keyless(codec)])).rejects.toSatisfy(isKeyMissing);
    await expect(shard.append([keyless(codec, 20_000)])).rejects.toSatisfy(isKeyMissing);
    expect(await shard.append([keyed(Buffer.from('kept'), codec)])).toMatchObject({ base: 0 });
    expect(await readAll(shard)).toEqual(['0:kept']);
  },
);

it('a batch that must be decompressed first keeps its place in the order', async () => {
  const shard = await shardOf(node.storage, 't');
  const large = Buffer.alloc(2_000_000, 'x');
  const appends = [
    shard.append([keyed(large, 'gzip')]),
    shard.append([keyed(Buffer.from('second'))]),
    shard.append([keyless('none')]).catch(() => 'refused'),
    shard.append([keyed(large, 'zstd')]),
    shard.append([keyed(Buffer.from('fourth'))]),
  ];
  // an append that arrives while the last one is being admitted must stay behind it
  const late = appends[3].then(() => shard.append([keyed(Buffer.from('fifth'))]));
  const results = await Promise.all([...appends, late]);
  expect(results.map((result) => result.base ?? result)).toEqual([0, 1, 'refused', 2, 3, 4]);
});

it('uncompacted topics accept keyless records, including a topic that used to be compacted', async () => {
  await node.storage.createTopic('plain', { overrides: { cleanup: 'delete' } });
  expect(await (await shardOf(node.storage, 'plain')).append([batch(['a'])])).toMatchObject({ base: 0 });
  const shard = await shardOf(node.storage, 't');
  await node.storage.alterTopic('t', { cleanup: 'delete' });
  expect(await shard.append([batch(['a'])])).toMatchObject({ base: 0 });
});
