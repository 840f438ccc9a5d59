/**
 * `npm run bench -- meta [--seconds 4] [--rounds 3] [--kills 20]`: commits single 200-byte rows alternately to a
 * three-member cluster and to a three-member etcd, with one process per member. Then it repeatedly kills the leader and
 * measures the time until the next commit.
 */
import { type ChildProcess, fork, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { type Meta, silentLogger } from '@robustmq/core';
import { openEtcdMeta, openRaftMeta } from '@robustmq/meta';
import { freePort } from '../../test/support/free-port.ts';
import { closedLoop, median } from '../support/closed-loop.ts';
import { machineFacts } from '../support/machine.ts';
import { memberOptions } from './meta-member.ts';

const { values: flags } = parseArgs({
  options: {
    seconds: { type: 'string', default: '4' },
    rounds: { type: 'string', default: '3' },
    kills: { type: 'string', default: '20' },
  },
});
const IN_FLIGHT = [1, 64, 1000];
const VALUE = Buffer.alloc(200, 'v');

const directory = await mkdtemp(join(tmpdir(), 'robust-bench-'));
const children = new Set<ChildProcess>();
let count = 0;
try {
  console.log(await machineFacts(directory));
  const members = await startMembers();
  const etcd = await startEtcds();
  await compare({ members: members.meta, etcd });
  await etcd.close();
  await killLeaders(members);
  await members.meta.close();
} finally {
  for (const child of children) child.kill('SIGKILL');
  await rm(directory, { recursive: true });
}

type Members = Awaited<ReturnType<typeof startMembers>>;

async function startMembers() {
  const tokenFile = join(directory, 'token');
  await writeFile(tokenFile, 'three members of a benchmark');
  const port = await freePort();
  const first = memberOptions(join(directory, '1'), port);
  await mkdir(first.alone, { recursive: true });
  const meta = await openRaftMeta({ ...first, logger: silentLogger, begin: { kind: 'init', tokenFile } });
  meta.member.letIn();
  const others = new Map<number, { readonly port: number; child: ChildProcess }>();
  const start = async (id: number, own: number): Promise<ChildProcess> => {
    const words = [join(directory, `${id}`), `${own}`, `127.0.0.1:${port}`, tokenFile];
    const child = fork(join(import.meta.dirname, 'meta-member.ts'), words);
    children.add(child);
    await once(child, 'message');
    return child;
  };
  for (const id of [2, 3]) {
    const own = await freePort();
    others.set(id, { port: own, child: await start(id, own) });
  }
  while ((await meta.member.status()).members.filter(({ isVoter }) => isVoter).length < 3) await sleep(20);
  return { meta, others, start };
}

async function startEtcds() {
  const peers = await Promise.all(
    [1, 2, 3].map(async (id) => ({ id, peer: await freePort(), client: await freePort() })),
  );
  const cluster = peers.map(({ id, peer }) => `m${id}=http://127.0.0.1:${peer}`).join();
  for (const { id, peer, client } of peers) {
    const [listen, at] = [`http://127.0.0.1:${client}`, `http://127.0.0.1:${peer}`];
    const words = [
      ...['--name', `m${id}`, '--data-dir', join(directory, `etcd-${id}`), '--log-level', 'error'],
      ...['--listen-client-urls', listen, '--advertise-client-urls', listen],
      ...['--listen-peer-urls', at, '--initial-advertise-peer-urls', at, '--initial-cluster', cluster],
    ];
    children.add(spawn('etcd', words, { stdio: 'ignore' }));
  }
  const endpoints = peers.map(({ client }) => `http://127.0.0.1:${client}`);
  for (;;)
    try {
      return await openEtcdMeta({ endpoints });
    } catch {
      await sleep(200);
    }
}

async function compare(all: Readonly<Record<string, Meta>>): Promise<void> {
  for (const inFlight of IN_FLIGHT) {
    const rates = new Map(Object.keys(all).map((name) => [name, [] as number[]]));
    for (let round = 0; round < Number(flags.rounds); round++)
      for (const [name, meta] of Object.entries(all)) {
        const result = await closedLoop(inFlight, Number(flags.seconds), (client, done) => {
          const mutation = { id: `${++count}`, puts: [{ key: `row/${client}`, value: VALUE }] };
          meta.commit(mutation).then(() => done(), done);
        });
        rates.get(name)?.push(result.perSecond);
        const { perSecond, p50Ms, p99Ms } = result;
        console.log(
          `${name}, ${inFlight} in flight: ${perSecond.toFixed(0)}/s, p50 ${p50Ms.toFixed(1)} ms, p99 ${p99Ms.toFixed(1)} ms`,
        );
      }
    const [own = 0, others = 0] = [...rates.values()].map(median);
    console.log(
      `${inFlight} in flight: ${own.toFixed(0)}/s and ${others.toFixed(0)}/s, ${(own / others).toFixed(2)} of etcd\n`,
    );
  }
}

async function killLeaders({ meta, others, start }: Members): Promise<void> {
  const times: number[] = [];
  const commit = () => meta.commit({ id: `${++count}`, puts: [{ key: 'row', value: VALUE }] });
  for (let round = 0; round < Number(flags.kills); round++) {
    const id = 2 + (round % 2);
    const other = others.get(id);
    if (other === undefined) continue;
    while ((await meta.member.status()).leader !== id) {
      await meta.member.transfer(id);
      await sleep(100);
    }
    await commit();
    const began = performance.now();
    other.child.kill('SIGKILL');
    children.delete(other.child);
    await commit();
    times.push(performance.now() - began);
    other.child = await start(id, other.port);
    await sleep(500);
  }
  const sorted = times.toSorted((a, b) => a - b);
  console.log(
    `${times.length} leaders killed; time to the next commit: median ${median(times).toFixed(0)} ms, max ${sorted.at(-1)?.toFixed(0)} ms`,
  );
}
