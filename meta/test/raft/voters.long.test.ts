import { expect, it, onTestFinished } from 'vitest';
import { memberCodec } from '../../src/raft/member-rows.ts';
import { LocalMembers } from './local-members.ts';

it('the voters stay an odd set of running members while a cluster grows from three to six and shrinks again', async () => {
  const local = new LocalMembers();
  onTestFinished(() => local.close());
  const [, , client] = await Promise.all([1, 2, 3].map((id) => local.start(id, [1, 2, 3])));
  const voters = async () => (await client.status()).members.filter(({ isVoter }) => isVoter).map(({ id }) => id);
  const members = async () => (await client.status()).members.map(({ id }) => id);
  const remove = async (id) => {
    const value = memberCodec.encode({ address: `local:${id}`, disk: `disk ${id}`, isRemoved: true });
    await client.commit({ id: `remove ${id}`, puts: [{ key: `member/${id}`, value }] });
    await expect.poll(members).not.toContain(id);
  };
  for (const id of [1, 2, 3]) await local.admit(client, id);
  for (const [id, count] of [
    [4, 3],
    [5, 5],
    [6, 5],
  ]) {
    await local.start(id);
    await local.admit(client, id);
    await expect.poll(members).toContain(id);
    await expect.poll(voters).toHaveLength(count);
  }

  await local.stop(1);
  await remove(1);
  await expect.poll(voters).toEqual([2, 3, 4, 5, 6]);

  // Removing member 2 leaves four voters. Member 4 is down, so it is the one that loses its vote.
  await local.stop(2);
  await local.stop(4);
  await remove(2);
  await expect.poll(voters).toEqual([3, 5, 6]);
  await remove(4);
  expect(await voters()).toEqual([3, 5, 6]);
});
