import { Queues } from '@robustmq/broker-common/internal/queue';
import { shardOf } from '@robustmq/broker-common/internal/topics';
import { servicesOf } from '@robustmq/core/internal/storage';
import { expect, test } from 'vitest';
import { readAll } from '../../../../core/test/storage/harness.ts';
import { ClusterNodes } from '../../../../test/support/cluster-nodes.ts';
import { ServerProcess } from '../../../../test/support/server-process.ts';
import { leapingClock } from '../../support/leaping-clock.ts';
import { inFolder, urlOf, withNode } from '../../support/node-fixture.ts';
import { POLL_OPTIONS, queueClient } from '../../support/queue-client.ts';

const NINE_DAYS_MS = 9 * 86_400_000;
const SETS = ['storage.maintenanceIntervalMs=200ms', 'storage.maxClockStepMs=30d', 'access.anonymous=admin'];
const LARGE = 'x'.repeat(5000);
/** A segment is rewritten only if that frees much of it. */
const BULK = 'y'.repeat(100_000);

/** Leaves unfinished jobs, and dead letters that are pending, retried, dropped and without their content. */
async function leaveWork({ api, publish, receive, settle, workOff, untilDead, dead }) {
  await api('POST', 'topics', { name: 'small', settings: { shards: 1, maxMessageBytes: 1024 } });
  for (const [name, deadLetterTopic] of [['jobs', 'failed'], ['large', 'small'], ['done'], ['plain']])
    await api('POST', 'topics', { name, settings: { shards: 1, deadLetterTopic } });
  await publish('jobs', 'pending', 'retried', BULK);
  await publish('large', BULK, LARGE);
  await publish('done', 'fine');
  await publish('plain', 'bad');
  await workOff('work', 'done');
  await workOff('work', 'jobs', 'reject');
  await workOff('work', 'plain', 'reject');
  const [fine, large] = await receive('work', 'large');
  await settle('work', [fine]);
  await settle('work', [large], 'reject');
  await Promise.all([untilDead('failed', 3), untilDead('small', 1), untilDead('plain:dead', 1)]);
  const [, retried, dropped] = await dead('failed');
  await api('POST', 'dead-letters/failed/retry', { ids: [retried.id] });
  await api('POST', 'dead-letters/failed/drop', { ids: [dropped.id] });
  // the letters stay although no setting names their topic any more
  await api('PATCH', 'topics/jobs', { settings: { deadLetterTopic: null } });
  await publish('jobs', 'a', 'b');
}

async function expectWork({ cli, workOff, dead }, url) {
  const stored = async (topic) => {
    const lines = (await (await fetch(`${url()}/api/v1/topics/${topic}/records`)).text()).split('\n');
    return lines.flatMap((line) => (line === '' ? [] : [JSON.parse(line).value]));
  };
  // retention has run wherever something is not owed
  await expect.poll(() => stored('done'), POLL_OPTIONS).toEqual([]);
  await expect.poll(() => stored('large'), POLL_OPTIONS).toEqual([LARGE]);
  await expect.poll(() => stored('failed'), POLL_OPTIONS).toEqual(['pending', 'retried']);
  expect(await workOff('work', 'jobs')).toEqual(['retried', 'a', 'b']);
  expect(await dead('failed')).toHaveLength(1);
  for (const [letters, topic, value] of [
    ['failed', 'jobs', 'pending'],
    ['small', 'large', LARGE],
    ['plain:dead', 'plain', 'bad'],
  ]) {
    expect((await cli(`dead retry ${letters} --all`)).out).toBe('Retried 1.\n');
    expect(await workOff('work', topic)).toEqual([value]);
  }
}

test('the built-in retention keeps unfinished jobs and pending dead letters after a restart, and deletes the rest', () =>
  inFolder(async (data) => {
    let server = new ServerProcess({ data, sets: SETS });
    const url = () => `http://127.0.0.1:${server.ports.admin}`;
    try {
      await server.ready();
      await leaveWork(queueClient(url));
      // the recovery from a crash would date the open segments anew
      await server.stop();
      server = new ServerProcess({ data, sets: SETS, clockAheadMs: NINE_DAYS_MS });
      await server.ready();
      await expectWork(queueClient(url), url);
    } finally {
      await server.kill();
    }
  }));

test(
  'so it does on three nodes, while the node that coordinated the queue stays down',
  () =>
    inFolder(async (folder) => {
      let aheadMs = 0;
      const cluster = new ClusterNodes({ folder, sets: SETS, clockAheadMs: () => aheadMs });
      try {
        await cluster.begin();
        await leaveWork(queueClient(() => `http://127.0.0.1:${cluster.portsOf(1).admin}`));
        const { shards } = JSON.parse(await cluster.admin(1, 'GET', 'topics/__queues'));
        const others = cluster.others(shards[shardOf(Buffer.from('queue:work'), shards.length)].owner);
        // as above, sealing the segments gives them their dates
        await Promise.all(cluster.ids.map((id) => cluster.stop(id)));
        aheadMs = NINE_DAYS_MS;
        await Promise.all(others.map((id) => cluster.start(id)));
        const url = () => `http://127.0.0.1:${cluster.portsOf(others[0]).admin}`;
        await expectWork(queueClient(url), url);
      } finally {
        await cluster.close();
      }
    }),
  400_000,
);

test('a written retention wins, and the queue shows what it has lost before a consumer returns', () =>
  withNode({ sets: SETS }, async (node) => {
    const { api, cli, publish, receive, settle, workOff } = queueClient(() => urlOf(node));
    await cli('topic create jobs');
    await publish('jobs', 'done', 'released', 'unread');
    const [done, released] = await receive('work', 'jobs', { max: 2 });
    await settle('work', [done]);
    await settle('work', [released], 'release');
    await node.storage.alterTopic('jobs', { retention: { ms: 1 } });
    const shard = node.storage.shard(node.storage.topic('jobs'), 0);
    await expect.poll(async () => (await shard.offsets()).logStart, POLL_OPTIONS).toBe(3);
    expect((await cli('queue describe work')).out).toMatch(/LOST\njobs +0 +3 +0 +0 +0 +2\n/);
    await expect.poll(async () => (await api('GET', 'backlogs')).queues[0]?.totals.dropped, POLL_OPTIONS).toBe(2);
    expect(await (await fetch(`${urlOf(node)}/metrics`)).text()).toMatch(
      /^robust_reader_lost_records_total\{kind="queue"\} 2$/m,
    );
    await node.storage.alterTopic('jobs', { retention: { ms: null } });
    await publish('jobs', 'new');
    expect([await workOff('work', 'jobs'), await workOff('late', 'jobs')]).toEqual([['new'], ['new']]);
    expect((await api('GET', 'queues/work')).positions[0].lost).toBe(2);
    expect((await api('GET', 'queues/late')).positions[0].lost).toBeUndefined();
  }));

test("a group's message stays while its dead letter cannot be written, and a work queue does not wait for its own letters", () =>
  withNode({ sets: SETS }, async (node) => {
    const { api, cli, publish, untilDead } = queueClient(() => urlOf(node));
    await api('PUT', 'users/ann', { role: 'admin', password: 'password-of-ann' });
    await api('PUT', 'users/bob', { role: 'admin', password: 'password-of-bob' });
    await queueClient(() => urlOf(node), 'ann').cli('topic create jobs --dead-letter-topic failed');
    await cli('user alter ann --role none');
    await publish('jobs', 'fine', 'bad');
    const shard = (name) => node.storage.shard(node.storage.topic(name), 0);
    const { readers } = servicesOf(node.storage);
    await Queues.of(node.storage).giveBack('group', 'g', shard('jobs'), 1, 'rejected');
    expect(await readers.firstOwed(shard('jobs'), 2)).toEqual({ offset: 1, reader: 'dead letters of group "g"' });
    await cli('user alter ann --role admin');
    await untilDead('failed', 1);
    expect([await readers.firstOwed(shard('jobs'), 2), await readers.firstOwed(shard('failed'), 1)]).toEqual([
      undefined,
      undefined,
    ]);
  }));

/** A node with one-shard topics, whose clock can leap. */
function withLeaps(topics, check) {
  const clock = leapingClock();
  return withNode({ sets: SETS, world: { clock } }, async (node) => {
    const client = queueClient(() => urlOf(node));
    for (const topic of topics) await client.cli(`topic create ${topic} --shards 1`);
    const untilEmpty = (name) =>
      expect.poll(() => readAll(node.storage.shard(node.storage.topic(name), 0)), POLL_OPTIONS).toEqual([]);
    await check({ ...client, node, clock, untilEmpty });
  });
}

test('a sleeping queue keeps no messages that have expired by the topic, but those with a longer expiry', () =>
  withLeaps(
    ['brief --message-ttl 1h', 'own --message-ttl 1h'],
    async ({ api, publish, workOff, clock, untilEmpty }) => {
      for (const topic of ['brief', 'own']) await workOff('work', topic);
      await publish('brief', 'expired');
      const headers = [{ key: 'robust.ttl', value: `${2 * NINE_DAYS_MS}` }];
      await api('POST', 'topics/own/records', { records: [{ value: 'expired' }, { value: 'lasting', headers }] });
      clock.leap(NINE_DAYS_MS);
      await untilEmpty('brief');
      expect(await workOff('work', 'own')).toEqual(['lasting']);
    },
  ));

test('a retried letter expires once the topic that it came from is deleted', () =>
  withLeaps(['jobs --dead-letter-topic failed'], async ({ cli, publish, workOff, untilDead, clock, untilEmpty }) => {
    await publish('jobs', 'bad');
    await workOff('work', 'jobs', 'reject');
    await untilDead('failed', 1);
    expect((await cli('dead retry failed --all')).out).toBe('Retried 1.\n');
    expect((await cli('topic delete jobs')).out).toContain('1 retried message');
    clock.leap(NINE_DAYS_MS);
    await untilEmpty('failed');
  }));

test('a queue whose position in one topic is deleted keeps only its other topics', () =>
  withLeaps(['old', 'new'], async ({ node, publish, workOff, clock, untilEmpty }) => {
    for (const topic of ['old', 'new']) {
      await workOff('work', topic);
      await publish(topic, 'a');
    }
    // as DeleteShareGroupOffsets does
    await Queues.of(node.storage).delete('work', node.storage.topic('old'));
    clock.leap(NINE_DAYS_MS);
    await untilEmpty('old');
    expect(await workOff('work', 'new')).toEqual(['a']);
  }));

test('a topic that was created again waits only for the queues that have received from it since', () =>
  withLeaps(['asleep', 'awake'], async ({ cli, publish, workOff, clock, untilEmpty }) => {
    for (const topic of ['asleep', 'awake']) {
      await workOff('work', topic);
      await cli(`topic delete ${topic}`);
      await cli(`topic create ${topic} --shards 1`);
    }
    await workOff('work', 'awake');
    for (const topic of ['asleep', 'awake']) await publish(topic, 'a');
    clock.leap(NINE_DAYS_MS);
    await untilEmpty('asleep');
    expect(await workOff('work', 'awake')).toEqual(['a']);
  }));

test('a node without the RocketMQ broker keeps the retries of its groups', () =>
  withNode({ sets: [...SETS, 'brokers.rocketmq.enabled=false'] }, async ({ storage }) => {
    await storage.internalTopic('__robust.rocketmq');
    const claimsOn = async (name) => {
      const question = { topic: await storage.createTopic(name), shard: 0, before: 1, purpose: 'built-in' };
      return await servicesOf(storage).readers.claims(question);
    };
    expect(await claimsOn('.RETRY.g')).toMatchObject([{ from: 0, reader: expect.stringContaining('cannot ask') }]);
    expect(await claimsOn('t')).toEqual([]);
  }));
