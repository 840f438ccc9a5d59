import { expect, onTestFinished, test } from 'vitest';
import { OWNERS, ownerCodec, shardName } from '../../src/membership/rows.ts';
import { batch, readAll, shardOf } from '../storage/harness.ts';
import { Nodes } from './nodes.ts';

test('a shard lost during takeover is served again when it is reassigned to the node', async () => {
  const nodes = new Nodes();
  onTestFinished(() => nodes.close());
  const { meta } = nodes;
  const shard = await shardOf((await nodes.start(1)).storage, 't');
  const shardOnNode2 = await shardOf((await nodes.start(2)).storage, 't');
  const key = OWNERS + shardName(shard.topic.id, 0);
  const commit = meta.commit.bind(meta);
  const assignOwner = async (node, epoch) => {
    await commit({ id: `name-${epoch}`, puts: [{ key, value: ownerCodec.encode({ node, epoch }) }] });
    await expect.poll(() => [shard.owner, shardOnNode2.owner], { timeout: 20_000 }).toEqual([node, node]);
  };
  // Meta commits node 1's new epoch, but the response arrives after the update that names the next owner.
  meta.commit = async (mutation) => {
    const result = await commit(mutation);
    if (!mutation.puts?.some((put) => put.key === key)) return result;
    meta.commit = commit;
    await assignOwner(2, 10);
    return result;
  };
  await expect(shard.own()).rejects.toMatchObject({ code: 'NOT_OWNER' });
  await shardOnNode2.append([batch(['a'])]);
  await assignOwner(1, 20);
  await shard.append([batch(['b'])]);
  expect(await readAll(shard)).toHaveLength(2);
});
