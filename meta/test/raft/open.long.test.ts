import { cp, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { systemRandom } from '@robustmq/core';
import { expect, it } from 'vitest';
import { openLevelMeta, openRaftMeta, recoverRaftMember } from '../../src/index.ts';
import { put } from '../port-suite.ts';
import { realNodes, tlsOf } from './real-nodes.ts';

const { node, open, token } = realNodes();

it('a standalone node creates a cluster with its data, two nodes join, and the cluster continues without the first', async () => {
  const first = await node();
  const before = await openLevelMeta({ dir: first.alone });
  const { revision } = await before.commit(put('a', 'topics/a', 'old'));
  await before.close();
  await expect(openRaftMeta(first)).rejects.toMatchObject({ code: 'NOT_A_MEMBER' });

  const tokenFile = await token('a secret that somebody chose');
  const one = await open({ ...first, begin: { kind: 'init', tokenFile } });
  expect(await one.get('topics/a')).toMatchObject({ revision });
  one.member.letIn();

  const begin = { kind: 'join', at: `127.0.0.1:${first.port}`, tokenFile };
  const second = await node({ begin });
  const [two, three] = [await open(second), await open(await node({ begin, nodeId: 7 }))];
  expect([two, three].map(({ member }) => member.nodeId)).toEqual([2, 7]);
  expect(await three.get('topics/a')).toMatchObject({ revision });
  while ((await one.member.status()).members.filter(({ isVoter }) => isVoter).length < 3)
    await new Promise((resolve) => setTimeout(resolve, 50));
  await one.close();
  expect(await two.commit(put('b', 'topics/b', 'new', 0))).toMatchObject({ ok: true });

  const again = await open(first);
  expect(await again.get('topics/b')).toBeDefined();
  expect(again.member.nodeId).toBe(1);

  // a removed member gets an error and cannot rejoin
  await again.member.remove(2);
  expect((await again.member.status()).members.map(({ id }) => id)).toEqual([1, 7]);
  await two.close();
  await expect(openRaftMeta(second)).rejects.toMatchObject({ code: 'MEMBER_REMOVED', hint: expect.any(String) });
}, 300_000);

it('members use TLS when configured, and reject nodes without a certificate', async () => {
  const tls = tlsOf('server', 'authority');
  const tokenFile = await token('a secret that somebody chose');
  const first = await node({ tls, begin: { kind: 'init', tokenFile } });
  const one = await open(first);
  one.member.letIn();
  await one.commit(put('a', 'k', 'v'));
  const begin = { kind: 'join', at: `127.0.0.1:${first.port}`, tokenFile };
  await expect(openRaftMeta(await node({ begin }))).rejects.toMatchObject({ code: 'JOIN_REFUSED' });
  const two = await open(await node({ tls, begin }));
  two.member.useTls(tls);
  expect(await two.get('k')).toBeDefined();
});

it('a node that cannot join gets a hint', async () => {
  const tokenFile = await token('a secret that somebody chose');
  const first = await node({ begin: { kind: 'init', tokenFile } });
  const one = await open(first);
  one.member.letIn();
  const at = `127.0.0.1:${first.port}`;
  const refused = async (begin, options = {}) => {
    const error = await openRaftMeta(
      await node({ begin: { kind: 'join', at, tokenFile, ...begin }, ...options }),
    ).catch((thrown) => thrown);
    return `${error.code}: ${error.message}. ${error.hint}`;
  };
  expect(await refused({ tokenFile: await token('a secret of another one') })).toMatch(
    /^JOIN_REFUSED: .*another token.*TOKEN/,
  );
  expect(await refused({ tokenFile: await token('short') })).toMatch(/^TOKEN_INVALID: .* 5 characters/);
  expect(await refused({ tokenFile: 'nowhere' })).toMatch(/^TOKEN_INVALID: .*cannot be read/);
  expect(await refused({ at: 'here' })).toMatch(/^JOIN_REFUSED: "here" is not a valid address/);
  expect(await refused({}, { port: first.port })).toMatch(/^PORT_IN_USE: /);
  expect((await one.member.status()).members).toHaveLength(1);
  expect(await refused({}, { nodeId: 1 })).toMatch(
    /^JOIN_REFUSED: the cluster has a node 1 already.*cluster remove 1 --machine-is-off.*node\.id/,
  );
  const own = await node({ begin: { kind: 'join', at, tokenFile } });
  await (await openLevelMeta({ dir: own.alone })).close();
  await expect(openRaftMeta(own)).rejects.toMatchObject({ code: 'DATA_FOREIGN' });
  const copy = await node();
  await cp(first.dir, copy.dir, { recursive: true });
  await expect(openRaftMeta(copy)).rejects.toMatchObject({ code: 'NODE_TWICE' });
  await one.close();
  await expect(openRaftMeta({ ...first, nodeId: 5 })).rejects.toMatchObject({ code: 'NODE_ID_CHANGED' });
});

it('one member can be recovered when the others are lost: they are removed, and new members can join', async () => {
  const tokenFile = await token('a secret that somebody chose');
  const first = await node({ begin: { kind: 'init', tokenFile } });
  const one = await open(first);
  one.member.letIn();
  const begin = { kind: 'join', at: `127.0.0.1:${first.port}`, tokenFile };
  const [two, three] = [await open(await node({ begin })), await open(await node({ begin }))];
  while ((await one.member.status()).members.filter(({ isVoter }) => isVoter).length < 3)
    await new Promise((resolve) => setTimeout(resolve, 50));
  await one.commit(put('a', 'k', 'v'));
  for (const meta of [three, one, two]) await meta.close();

  const random = systemRandom;
  const seen = await recoverRaftMember(first, { random, dryRun: true });
  expect(await recoverRaftMember(first, { random })).toEqual({ ...seen, id: 1, lost: [2, 3] });
  const alone = await open(first);
  expect(await alone.get('k')).toBeDefined();
  expect(await alone.commit(put('b', 'l', 'w', 0))).toMatchObject({ ok: true });
  expect((await alone.member.status()).members.map(({ id }) => id)).toEqual([1]);
  expect(alone.member.isRecovered).toBe(true);
  await alone.member.passed();
  alone.member.letIn();
  const next = await open(await node({ begin: { ...begin, tokenFile: seen.tokenFile } }));
  expect(next.member.nodeId).toBe(4);
  expect(await next.get('l')).toBeDefined();
  await expect(openRaftMeta(await node({ begin }))).rejects.toMatchObject({ code: 'JOIN_REFUSED' });
}, 300_000);

it('a member with damaged rows gets them from another; one with a truncated log reports that it must be replaced', async () => {
  const tokenFile = await token('a secret that somebody chose');
  const first = await node({ begin: { kind: 'init', tokenFile } });
  let one = await open(first);
  one.member.letIn();
  const begin = { kind: 'join', at: `127.0.0.1:${first.port}`, tokenFile };
  const two = await open(await node({ begin }));
  await one.commit(put('a', 'topics/QZXJWK', 'kept'));
  await two.list({ prefix: '' });
  const damageFiles = async (folder, names, change) => {
    await one.list({ prefix: '' });
    await one.close();
    const dir = join(first.dir, folder);
    for (const name of (await readdir(dir)).filter((each) => names.test(each)))
      await writeFile(join(dir, name), change(await readFile(join(dir, name))));
  };
  const damages = [
    [/^MANIFEST/, (bytes) => bytes.subarray(0, 10)],
    [/\.ldb$/, (bytes) => bytes.subarray(0, bytes.length / 2)],
    // flip one bit of a key, so that LevelDB reports the row as missing
    [/\.ldb$/, (bytes) => Buffer.from(bytes.toString('latin1').replace('QZXJWK', 'QZXJWJ'), 'latin1')],
  ];
  for (const [names, change] of damages) {
    await damageFiles('rows', names, change);
    one = await open(first);
    expect(await one.get('topics/QZXJWK')).toBeDefined();
    expect(await one.commit(put('b', 'topics/QZXJWK', 'again', 0))).toMatchObject({ ok: false });
  }
  for (const cut of [(bytes) => bytes.subarray(0, -1), (bytes) => bytes.subarray(0, 4096)]) {
    await one.close();
    const file = join(first.dir, 'log', (await readdir(join(first.dir, 'log')))[0]);
    await writeFile(file, cut(await readFile(file)));
    await expect(openRaftMeta(first)).rejects.toMatchObject({
      code: 'CORRUPT',
      hint: expect.stringMatching(/^Remove/),
    });
  }
}, 300_000);
