/** Members of c070b21f send no claims. One from an earlier cluster is refused, and the cluster's own are accepted. */
import assert from 'node:assert/strict';
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '@robustmq/core';
import * as current from '@robustmq/meta';
import { freePorts } from '../../support/free-port.ts';
import { eventually, until } from '../../support/wait.ts';
import { requireRelease } from './release.ts';

const released = await import(join(requireRelease('c070b21f'), '../../meta/src/index.ts'));
const folder = await mkdtemp(join(tmpdir(), 'robust-strangers-'));
const tokenFile = join(folder, 'token');
const ports = await freePorts(5);
const stopping = new AbortController();
const started = [];
const acknowledged = { earlier: [], later: [] };
try {
  await writeFile(tokenFile, 'one token for two installations');
  const earlier = await found('earlier', [released, released, released]);
  // a higher term and a longer log would win an election in the later cluster
  for (const id of [2, 1, 3]) await lead(earlier[id - 1]);
  for (let count = 0; count < 50; count++) await write('earlier', earlier[2]);
  await Promise.all(earlier.map((meta) => meta.close()));

  let [one, two, three] = await found('later', [current, current, released]);
  await write('later', three);
  await three.close();
  let starting: { health(): { detail: string } } | undefined;
  const stranger = open(released, 'earlier', 3, { opening: (meta) => (starting = meta) });
  await eventually(async () => {
    for (const meta of [one, two]) await expectRows('later', meta);
    return /node 3 at \S+ has the data of another cluster/.test(starting?.health().detail ?? '');
  });
  await eventually(() => one.member.refusedPeers()[0]?.node === 3);

  // with this id, it polls the third member first
  const broker = await open(current, 'later', 5, { roles: ['broker'] });
  const { revision } = await write('later', two);
  const changes = broker.watch({ prefix: 'row/', from: revision - 1, signal: AbortSignal.timeout(30_000) });
  assert.equal((await changes[Symbol.asyncIterator]().next()).value[0].key, acknowledged.later.at(-1));
  await Promise.all([broker, one, two].map((meta) => meta.close()));

  const itsPeer = await open(released, 'earlier', 1);
  await expectRows('earlier', await stranger);
  await Promise.all([itsPeer, await stranger].map((meta) => meta.close()));
  console.log('ok: a member of an earlier cluster is refused, and neither cluster changes');

  [two, three] = await Promise.all([open(released, 'later', 2), open(released, 'later', 3, { port: ports[3] })]);
  await lead(three);
  await write('later', three);
  one = await open(current, 'later', 1);
  await expectRows('later', one);
  console.log('ok: a member follows a leader of c070b21f that has moved in its absence');

  await Promise.all([two.close(), three.close()]);
  const rows = join(folder, 'later-2/raft/rows');
  for (const name of await readdir(rows)) if (name.startsWith('MANIFEST')) await writeFile(join(rows, name), 'damaged');
  await expectRows('later', await open(released, 'later', 2));
  assert.deepEqual(one.member.refusedPeers(), []);
  console.log('ok: a member of c070b21f with damaged rows gets a copy');
} finally {
  stopping.abort();
  await Promise.allSettled(started.map(async (meta) => (await meta).close()));
  await rm(folder, { recursive: true });
}

async function found(cluster, releases) {
  const metas = [];
  for (const [index, release] of releases.entries()) metas.push(await open(release, cluster, index + 1));
  await until('three voters', async () => (await metas[2].member.status()).members.every(({ isVoter }) => isVoter));
  return metas;
}

function open(release, cluster, nodeId, more = {}) {
  const data = join(folder, `${cluster}-${nodeId}`);
  const opened = mkdir(join(data, 'meta'), { recursive: true }).then(async () => {
    const meta = await release.openRaftMeta({
      dir: join(data, 'raft'),
      alone: join(data, 'meta'),
      host: '127.0.0.1',
      port: ports[nodeId - 1],
      nodeId,
      begin: nodeId === 1 ? { kind: 'init', tokenFile } : { kind: 'join', at: `127.0.0.1:${ports[0]}`, tokenFile },
      logger: silentLogger,
      signal: AbortSignal.any([stopping.signal, AbortSignal.timeout(120_000)]),
      ...more,
    });
    meta.member.letIn();
    return meta;
  });
  opened.catch(() => {}); // the caller awaits it later
  started.push(opened);
  return opened;
}

function lead({ member }) {
  return until(`node ${member.nodeId} to lead`, async () => {
    await member.transfer(member.nodeId);
    return (await member.status()).role === 'leader';
  });
}

async function write(cluster, meta) {
  const key = `row/${cluster}-${100 + acknowledged[cluster].length}`;
  const result = await meta.commit({ id: key, puts: [{ key, value: Buffer.from(key) }] });
  assert.ok(result.ok);
  acknowledged[cluster].push(key);
  return result;
}

async function expectRows(cluster, meta) {
  const { entries } = await meta.list({ prefix: 'row/' });
  assert.equal(entries.map(({ key }) => key).join(), acknowledged[cluster].join());
}
