import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { shardOf } from '@robustmq/broker-common/internal/topics';
import { SeededRandom } from '@robustmq/core/internal/testing';
import mqtt from 'mqtt';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { QueueLoad } from '../crash/queues.ts';

const POLL_OPTIONS = { timeout: 90_000, interval: 100 };
const folder = await mkdtemp(join(tmpdir(), 'robust-queue-cluster-'));
const nodes = new Map();

beforeAll(async () => {
  const token = join(folder, 'token');
  await writeFile(token, 'a secret of three nodes');
  const first = await freePort();
  for (const id of [1, 2, 3]) {
    const flags = [...(id === 1 ? ['--cluster', 'init'] : ['--join', `127.0.0.1:${first}`]), '--token-file', token];
    const sets = [`node.id=${id}`, `meta.port=${id === 1 ? first : await freePort()}`];
    nodes.set(id, new ServerProcess({ flags, sets, data: join(folder, `${id}`) }));
    await nodes.get(id).ready();
  }
  const voters = async () => (await callAdmin('cluster')).meta?.members.filter(({ isVoter }) => isVoter).length;
  await vi.waitUntil(async () => (await voters()) === 3, POLL_OPTIONS);
}, 240_000);

afterAll(async () => {
  for (const node of nodes.values()) await node.kill();
  await rm(folder, { recursive: true, force: true });
});

let turn = 0;
const anyNode = () => [...nodes.values()][turn++ % nodes.size];

async function callAdmin(path, body) {
  const post = body && { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  return (await fetch(`http://127.0.0.1:${anyNode().ports.admin}/api/v1/${path}`, post)).json();
}

const stateShardOf = (id) => shardOf(Buffer.from(id), 16);

test('a queue, a shared subscription and their dead letters keep working when the node that owns their state is killed', async () => {
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  await callAdmin('topics', { name: 'jobs', settings: { deadLetterTopic: 'failed' } });
  const load = new QueueLoad(() => anyNode().ports.admin, new SeededRandom(1));
  await load.begin(stop.signal);
  const victim = async () => (await callAdmin('topics/__queues')).shards?.[stateShardOf('queue:crash')].owner;
  await expect.poll(victim, POLL_OPTIONS).toBeDefined();
  const owner = await victim();

  const names = Array.from({ length: 200 }, (_, at) => `g${at}`);
  const group = names.find((name) => stateShardOf(`subscription:${name}/jobs`) === stateShardOf('queue:crash'));
  const got = new Set();
  for (const [id, { ports }] of nodes) {
    if (id === owner) continue;
    const member = await mqtt.connectAsync(`mqtt://127.0.0.1:${ports.mqtt}`, {
      protocolVersion: 5,
      customHandleAcks(_topic, payload, _packet, answer) {
        got.add(`${payload}`);
        answer(`${payload}`.startsWith('bad') ? 0x99 : 0);
      },
    });
    onTestFinished(() => member.endAsync(true));
    await member.subscribeAsync(`$share/${group}/jobs`, { qos: 1 });
  }
  // a retried request may store its records twice, and each copy is a separate message
  const publish = (...values) =>
    expect
      .poll(() => callAdmin('topics/jobs/records', { records: values.map((value) => ({ value })) }), POLL_OPTIONS)
      .toHaveProperty('written');
  const deadLetters = async () =>
    (await callAdmin('dead-letters/failed')).letters?.map(({ history }) => history.offset).sort();
  const rejected = async () => {
    const text = await (await fetch(`http://127.0.0.1:${anyNode().ports.admin}/api/v1/topics/jobs/records`)).text();
    const records = text.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)]));
    return records.flatMap(({ offset, value }) => (value.startsWith('bad') ? [offset] : [])).sort();
  };

  await publish('bad 1', 'good 1');
  await expect.poll(deadLetters, POLL_OPTIONS).toEqual(await rejected());
  await expect.poll(() => load.counts.retried, POLL_OPTIONS).toBeGreaterThan(0);
  await publish('bad 2', 'good 2');
  const killed = nodes.get(owner);
  nodes.delete(owner);
  await killed.kill();
  await publish('bad 3', 'good 3');
  const { accepted, retried } = load.counts;
  await expect
    .poll(() => load.counts.accepted > accepted + 20 && load.counts.retried > retried, POLL_OPTIONS)
    .toBe(true);
  await load.finish();
  expect(load.violations).toEqual([]);
  await expect.poll(() => got.size, POLL_OPTIONS).toBe(6);
  await expect.poll(deadLetters, POLL_OPTIONS).toEqual(await rejected());
}, 400_000);
