import { once } from 'node:events';
import { Queues } from '@robustmq/broker-common/internal/queue';
import { RobustError, StorageError } from '@robustmq/core';
import { CompressionTypes, Kafka, logLevel, Partitioners } from 'kafkajs';
import mqtt from 'mqtt';
import { expect, onTestFinished, test, vi } from 'vitest';
import { LocalQueues } from '../../../src/features/queues/local-queues.ts';
import { command, portOf, urlOf, withNode } from '../../support/node-fixture.ts';

const POLL_OPTIONS = { timeout: 30_000 };

/** A node with the topic `jobs`, whose messages go to `failed` after two deliveries. */
function withJobs(run) {
  return withNode({ sets: ['access.anonymous=admin'] }, async (node) => {
    const cli = (line) => command(line.split(' '), { node });
    const post = async (path, body) => {
      const headers = { 'content-type': 'application/json' };
      return (
        await fetch(`${urlOf(node)}/api/v1/${path}`, { method: 'POST', headers, body: JSON.stringify(body) })
      ).json();
    };
    expect(await cli('topic create jobs --dead-letter-topic failed --max-deliveries 2')).toMatchObject({ code: 0 });
    await run({
      node,
      cli,
      post,
      publish: (...records) => post('topics/jobs/records', { records }),
      receive: async (more = {}) => (await post('queues/work/receive', { topic: 'jobs', max: 10, ...more })).messages,
      settle: (messages, outcome, delayMs) =>
        post('queues/work/settle', { receipts: messages.map(({ receipt }) => receipt), outcome, delayMs }),
      dead: async () => JSON.parse((await cli('dead ls failed --json')).out).letters,
    });
  });
}

const values = (messages) => messages.map(({ value, deliveries }) => `${value} ${deliveries}`);

test("an operator's requests wait while the queue's coordinator moves", () =>
  withJobs(async ({ node }) => {
    const moving = new RobustError('NOT_COORDINATOR', 'the state is still loading', { retryable: true });
    for (const [called, method, path, json] of [
      ['alter', 'PATCH', '/moved', { order: 'key' }],
      ['list', 'GET', ''],
      ['describe', 'GET', '/moved'],
      ['reset', 'POST', '/moved/reset', { topic: 'jobs', to: 'earliest' }],
      ['describe', 'DELETE', '/moved'],
    ]) {
      const spy = vi.spyOn(Queues.prototype, called).mockRejectedValueOnce(moving).mockRejectedValueOnce(moving);
      onTestFinished(() => spy.mockRestore());
      const sent = json && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(json) };
      const answer = await fetch(`${urlOf(node)}/api/v1/queues${path}`, { method, ...sent });
      expect(answer.ok, `${method} ${path}: ${await answer.text()}`).toBe(true);
      expect(spy).toHaveBeenCalledTimes(3);
      spy.mockRestore();
    }
  }));

test('a reset waits for a shard that moves, and changes nothing while one stays down', () =>
  withJobs(async ({ node, cli, post }) => {
    await cli('topic create wide --shards 3');
    await cli('queue set work --from earliest');
    await post('topics/wide/records', { records: [0, 1, 2].map((shard) => ({ value: 'a', shard })) });
    await cli('queue reset work --topic wide --to earliest');
    const floors = async () =>
      JSON.parse((await cli('queue describe work --json')).out).positions.map(({ floor }) => floor);
    const last = node.storage.shard(node.storage.topic('wide'), 2);
    const down = new StorageError('NODE_DOWN', 'node 2 is down');
    const offsets = vi.spyOn(last, 'offsets').mockRejectedValue(down);
    expect((await cli('queue reset work --topic wide --to latest')).error).toContain('NODE_DOWN');
    offsets.mockReset();
    expect(await floors()).toEqual([0, 0, 0]);
    offsets.mockRejectedValueOnce(down);
    expect(await cli('queue reset work --topic wide --to latest')).toMatchObject({ code: 0 });
    expect(await floors()).toEqual([1, 1, 1]);
  }));

test('`queue ls` does not claim that there are no queues while a node has reported only some, nor that it is silent', () =>
  withJobs(async ({ cli }) => {
    const page = vi.spyOn(LocalQueues.prototype, 'page').mockResolvedValue({ rows: [], isComplete: false });
    onTestFinished(() => page.mockRestore());
    const { out, error } = await cli('queue ls');
    expect(out).toBe('No queues were reported.\n');
    expect(error).toBe('warning: the list is incomplete: node 1 responded, but cannot read all of its queues now\n');
  }));

test('a queue keeps per-key order, redelivers, and skips expired messages', () =>
  withJobs(async ({ cli, publish, receive, settle }) => {
    await cli('queue set work --from earliest --order key --max-deliveries 9');
    const expired = { value: 'old', timestamp: 1, headers: [{ key: 'robust.ttl', value: '1' }] };
    await publish({ key: 'a', value: 'a1' }, { key: 'a', value: 'a2' }, expired, { key: 'b', value: 'b1' });
    const [a1, b1] = await receive();
    expect(values([a1, b1])).toEqual(['a1 1', 'b1 1']);
    expect(await receive()).toEqual([]);
    await settle([a1], 'release');
    const late = await receive({ visibilityMs: 100 });
    const again = await receive({ waitMs: 20_000 });
    expect(values([...late, ...again])).toEqual(['a1 2', 'a1 3']);
    expect(await settle([...late, ...again, b1])).toEqual({ notHeld: [late[0].receipt] });
    expect(values(await receive())).toEqual(['a2 1']);
    expect((await cli('queue describe work')).out).toMatch(/jobs +0 +1 +1 +1 +0\n/);
    await cli('queue reset work --topic jobs --to 3');
    expect(values(await receive())).toEqual(['b1 1']);
    expect((await cli('queue ls')).out).toContain('work');
    await cli('queue delete work');
    expect((await cli('queue describe work')).error).toMatch(/^QUEUE_UNKNOWN/);
  }));

test('dead letters are listed, shown, retried once and dropped', () =>
  withJobs(async ({ cli, publish, receive, settle, dead }) => {
    expect(await dead()).toEqual([]);
    await receive();
    await publish({ key: 'k', value: 'one', headers: [{ key: 'robust.ttl', value: '600000' }] }, { value: 'two' });
    const [one, two] = await receive();
    await settle([one], 'reject');
    await expect.poll(dead, POLL_OPTIONS).toHaveLength(1);
    await settle([two], 'release');
    await settle(await receive(), 'release');
    await expect.poll(dead, POLL_OPTIONS).toHaveLength(2);
    const [first, second] = await dead();
    expect([first.history, second.history]).toMatchObject([
      { topic: 'jobs', offset: 0, kind: 'queue', consumer: 'work', reason: 'rejected', deliveries: 1 },
      { offset: 1, reason: 'released', deliveries: 2 },
    ]);
    expect((await cli(`dead show failed ${first.id}`)).out).toMatch(/key +k\nvalue +one\n/);
    const both = await Promise.all([1, 2].map(() => cli(`dead retry failed ${first.id}`)));
    expect(both.map(({ code }) => code).sort()).toEqual([0, 1]);
    expect(await receive({ waitMs: 20_000 })).toMatchObject([
      { key: 'k', value: 'one', headers: [{ key: 'robust.ttl' }, { key: 'robust.dead.retries', value: '1' }] },
    ]);
    expect((await cli('dead drop failed --all')).out).toBe('Dropped 1.\n');
    expect([await dead(), await receive()]).toEqual([[], []]);
    expect((await cli('dead show failed nonsense')).error).toContain('SHARD:OFFSET');
  }));

test('a message too large for the dead letter topic is retried from its original offset', () =>
  withJobs(async ({ cli, publish, receive, settle, dead }) => {
    await cli('topic create failed --max-message-bytes 1024');
    await receive();
    await publish({ value: 'x'.repeat(5000) });
    await settle(await receive(), 'reject');
    await expect.poll(dead, POLL_OPTIONS).toMatchObject([{ history: { omitted: true } }]);
    await cli('dead retry failed --all');
    expect(await receive({ waitMs: 20_000 })).toMatchObject([{ offset: 0, value: 'x'.repeat(5000) }]);
  }));

test('a shared subscription dead-letters rejected messages and those that keep crashing its members', () =>
  withJobs(async ({ node, publish, dead }) => {
    const got = [];
    const member = () => {
      const client = mqtt.connect(`mqtt://127.0.0.1:${portOf(node, 'mqtt')}`, {
        protocolVersion: 5,
        clientId: 'm',
        clean: false,
        reconnectPeriod: 0,
        properties: { sessionExpiryInterval: 60 },
        customHandleAcks(_topic, payload, _packet, answer) {
          if (client.stream.destroyed) return;
          got.push(`${payload}`);
          if (`${payload}` === 'poison') client.stream.destroy();
          else answer(`${payload}` === 'bad' ? 0x99 : 0);
        },
      });
      return client;
    };
    const first = member();
    await first.subscribeAsync('$share/g/jobs', { qos: 1 });
    await publish({ value: 'bad' });
    await expect.poll(dead, POLL_OPTIONS).toHaveLength(1);
    await Promise.all([once(first, 'close'), publish({ value: 'poison' }, { value: 'good' })]);
    await once(member(), 'close');
    const last = member();
    await expect.poll(() => got, POLL_OPTIONS).toEqual(['bad', 'poison', 'poison', 'good']);
    await expect
      .poll(dead, POLL_OPTIONS)
      .toMatchObject([
        { history: { kind: 'subscription', consumer: 'g/jobs', offset: 0, reason: 'rejected' } },
        { history: { offset: 1, reason: 'consumer-gone', deliveries: 2 } },
      ]);
    await last.endAsync();
  }));

test('a consumer group releases a record through the metadata of a commit', () =>
  withJobs(async ({ node, publish, dead }) => {
    await publish({ value: 'poison' }, { value: 'good' });
    const kafka = new Kafka({ brokers: [`127.0.0.1:${portOf(node, 'kafka')}`], logLevel: logLevel.NOTHING });
    const consumer = kafka.consumer({ groupId: 'g', maxWaitTimeInMs: 100 });
    const admin = kafka.admin();
    await consumer.subscribe({ topic: 'jobs', fromBeginning: true });
    const got = [];
    await consumer.run({
      autoCommit: false,
      async eachMessage({ topic, partition, message: { offset, value } }) {
        got.push(`${value}`);
        if (`${value}` !== 'poison') return;
        await consumer.commitOffsets([{ topic, partition, offset, metadata: 'robust.release' }]);
        const [{ partitions }] = await admin.fetchOffsets({ groupId: 'g', topics: [topic] });
        consumer.seek({ topic, partition, offset: partitions[0].offset });
      },
    });
    await expect.poll(() => got, POLL_OPTIONS).toEqual(['poison', 'poison', 'good']);
    await expect
      .poll(dead, POLL_OPTIONS)
      .toMatchObject([{ history: { kind: 'group', consumer: 'g', offset: 0, deliveries: 2 } }]);
    await Promise.all([consumer.disconnect(), admin.disconnect()]);
  }));

test('a batch that decompresses to a large size is delivered in parts, then dead-lettered and retried without errors', () =>
  withJobs(async ({ node, cli, receive, settle, dead }) => {
    await receive();
    const kafka = new Kafka({ brokers: [`127.0.0.1:${portOf(node, 'kafka')}`], logLevel: logLevel.NOTHING });
    const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
    await producer.connect();
    const messages = Array.from({ length: 20 }, () => ({ value: Buffer.alloc(1024 * 1024, 'x') }));
    await producer.send({ topic: 'jobs', compression: CompressionTypes.GZIP, messages });
    await producer.disconnect();
    const first = await receive({ max: 100 });
    expect(first.length).toBe(16);
    await settle(first, 'reject');
    await expect.poll(dead, { ...POLL_OPTIONS, interval: 200 }).toHaveLength(16);
    expect(await (await fetch(`${urlOf(node)}/metrics`)).text()).toMatch(/^robust_dead_letter_failures_total 0$/m);
    expect((await cli('dead retry failed --all')).out).toBe('Retried 16.\n');
  }));

test("a retry goes to the original message's shard, and a forged dead letter cannot inject other data into the topic", () =>
  withJobs(async ({ node, cli, post, publish, receive, settle, dead }) => {
    await cli('topic alter jobs --shards 2');
    await receive();
    await publish({ shard: 0, key: 'k', value: '0' }, { shard: 1, key: 'k', value: '1' });
    await settle(await receive(), 'reject');
    await expect.poll(dead, POLL_OPTIONS).toHaveLength(2);
    await cli('dead retry failed --all');
    const again = [];
    while (again.length < 2) again.push(...(await receive({ waitMs: 20_000 })));
    expect(again.map(({ shard, value }) => `${shard} ${value}`).sort()).toEqual(['0 0', '1 1']);

    await command('schema add number - --type json'.split(' '), { node, stdin: '{"type": "number"}' });
    expect((await cli('topic alter jobs --value-schema number')).error).toBe('');
    const forged = async (history) => {
      const headers = Object.entries(history).map(([name, value]) => ({ key: `robust.dead.${name}`, value }));
      await post('topics/failed/records', { records: [{ value: 'no number', headers }] });
      await expect.poll(dead, POLL_OPTIONS).toHaveLength(1);
      const { error } = await cli('dead retry failed --all');
      await cli('dead drop failed --all');
      return error;
    };
    expect(await forged({ topic: 'jobs' })).toMatch(/schema/i);
    expect(await forged({ topic: 'jobs', offset: '0', timestamp: '1', omitted: 'true' })).toMatch(/^OFFSET_TRIMMED/);
  }));

test('dead letters are held back while the user who set the dead-letter topic may not write to it', () =>
  withJobs(async ({ node, cli, publish, receive, settle, dead }) => {
    await command('user add ann --role write --password-file -'.split(' '), { node, stdin: 'password-of-ann' });
    await cli('acl add allow ann alter topic jobs');
    const env = { ROBUST_USER: 'ann', ROBUST_PASSWORD: 'password-of-ann' };
    const route = 'topic alter jobs --dead-letter-topic failed';
    await cli('acl add deny ann create topic failed');
    expect((await command(route.split(' '), { node, env })).error).toContain('ann may not create failed');
    await cli('topic create failed');
    expect(await command(route.split(' '), { node, env })).toMatchObject({ code: 0 });
    await cli('acl add deny ann write topic failed');
    await receive();
    await publish({ value: 'one' });
    await settle(await receive(), 'reject');
    const metrics = async () => (await fetch(`${urlOf(node)}/metrics`)).text();
    await expect.poll(metrics, POLL_OPTIONS).toMatch(/^robust_dead_letter_failures_total [1-9]/m);
    expect(await dead()).toEqual([]);
    await cli(route);
    await expect.poll(dead, POLL_OPTIONS).toHaveLength(1);
  }));
