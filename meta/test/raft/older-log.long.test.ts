import { cp, rename, rm } from 'node:fs/promises';
import { systemRandom } from '@robustmq/core';
import { expect, it } from 'vitest';
import { freePort } from '../../../test/support/free-port.ts';
import { recoverRaftMember } from '../../src/index.ts';
import { put } from '../port-suite.ts';
import { realNodes } from './real-nodes.ts';

const { node, open, createCluster } = realNodes();

/**
 * Turns off restore detection, to simulate a block-level snapshot, where nothing shows that the directory was restored.
 */
const restoreCheck = 'off';

it('a member restored from an undetected backup refuses to start and gives a hint', async () => {
  const { first, one, begin } = await createCluster();
  const second = await node({ begin, restoreCheck });
  const backup = `${second.dir}-backup`;
  await (await open(second)).close();
  await cp(second.dir, backup, { recursive: true });
  const two = await open(second);
  for (const id of ['a', 'b', 'c']) await two.commit(put(id, 'topics/a', id));
  await two.close();
  await rm(second.dir, { recursive: true });
  await rename(backup, second.dir);
  await expect(open(second)).rejects.toMatchObject({ code: 'CORRUPT', hint: expect.stringMatching(/^Remove/) });
  expect(await one.get('topics/a')).toBeDefined();

  // the member still refuses to start under a new leader, which does not know what the member once acknowledged
  await one.close();
  const again = await open(first);
  await expect(open(second)).rejects.toMatchObject({ code: 'CORRUPT', hint: expect.stringMatching(/^Remove/) });
  await again.close();
  await recoverRaftMember(second, { random: systemRandom });
  expect((await open({ ...second, begin: undefined })).member.isRecovered).toBe(true);
}, 120_000);

it('if an undetected restore from backup makes the majority lose commits, a member that has them refuses to start, and can be recovered alone', async () => {
  const { first, one, begin } = await createCluster();
  const [second, third] = [await node({ begin }), await node({ begin, restoreCheck })];
  const [two, three] = [await open(second), await open(third)];
  const voters = async () => (await one.member.status()).members.filter(({ isVoter }) => isVoter);
  await expect.poll(voters, { timeout: 60_000 }).toHaveLength(3);
  await two.commit(put('a', 'topics/a', 'a'));
  await three.commit(put('b', 'topics/b', 'b'));
  await three.close();
  await cp(third.dir, `${third.dir}-backup`, { recursive: true });
  const again = await open(third);
  await two.close();
  for (const id of ['c', 'd', 'e']) await one.commit(put(id, 'topics/late', id));
  await Promise.all([one.close(), again.close()]);
  await rm(third.dir, { recursive: true });
  await rename(`${third.dir}-backup`, third.dir);

  // these two form a majority that has never seen `topics/late`
  const rest = await Promise.all([open(second), open(third)]);
  await rest[0].commit(put('f', 'topics/other', 'f'));
  const refusal = { code: 'CORRUPT', hint: expect.stringMatching(/^Keep this node/) };
  await expect(open(first)).rejects.toMatchObject(refusal);
  await Promise.all(rest.map((meta) => meta.close()));
  await expect(open(first)).rejects.toMatchObject(refusal);
  await recoverRaftMember(first, { random: systemRandom });
  expect(await (await open({ ...first, begin: undefined })).get('topics/late')).toBeDefined();
}, 120_000);

it('a member that was removed while it was down reports MEMBER_REMOVED, even at a new address', async () => {
  const { one, begin } = await createCluster();
  const second = await node({ begin });
  await (await open(second)).close();
  await one.member.remove(2);
  await expect(open({ ...second, port: await freePort() })).rejects.toMatchObject({ code: 'MEMBER_REMOVED' });
}, 120_000);
