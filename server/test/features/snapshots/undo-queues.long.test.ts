import { readdir } from 'node:fs/promises';
import { firstRecords, letterTopicOf, Queues } from '@robustmq/broker-common/internal/queue';
import { silentLogger, systemClock } from '@robustmq/core';
import { rowsOf } from '@robustmq/core/internal/meta';
import { getTopicHold } from '@robustmq/core/internal/settings';
import { servicesOf } from '@robustmq/core/internal/storage';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { connectKafka } from '../../../../test/clients/access/kafka-client.ts';
import { ClusterNodes } from '../../../../test/support/cluster-nodes.ts';
import { DAY, leapingClock } from '../../support/leaping-clock.ts';
import { command, inFolder, portOf, urlOf } from '../../support/node-fixture.ts';
import { queueClient } from '../../support/queue-client.ts';
import { amqpWorker, channelTo, drain, httpWorker, jobs, POLL, send, trim } from './queue-workers.ts';
import { recordsOf, Site, shardOf } from './site.ts';

vi.setConfig({ testTimeout: 180_000 });
const MANUAL = ['snapshots.dir=./snapshots', 'brokers.amqp.port=0', 'storage.maintenanceIntervalMs=200ms'];
const SCHEDULED = [...MANUAL, 'snapshots.every=1h', 'snapshots.keep=1d'];

async function open(sets = SCHEDULED, clock?) {
  const site = await Site.open(sets);
  site.clock = clock;
  const client = queueClient(() => urlOf(it.node));
  const it = {
    ...client,
    node: await site.start(),
    async run(line: string): Promise<string> {
      const { code, out, error } = await command(line.split(' '), { node: it.node });
      expect({ line, code, error: code === 0 ? '' : error }).toEqual({ line, code: 0, error: '' });
      return out + error;
    },
    async restart(): Promise<void> {
      await it.node.stop();
      it.node = await site.start();
    },
    channel: () => channelTo(portOf(it.node, 'amqp')),
    trim: (topic: string, offset?: number) => trim(portOf(it.node, 'kafka'), topic, offset),
    async deleteAndRecreate(topic: string): Promise<void> {
      await it.node.storage.deleteTopic(topic);
      await it.node.storage.ensureTopic(topic);
    },
    async lowerRetention(topic: string): Promise<void> {
      const { committed } = await shardOf(it.node, topic).offsets();
      await shardOf(it.node, topic).log.rollNow();
      await it.node.storage.alterTopic(topic, { retention: { ms: 1 } });
      await expect.poll(async () => (await shardOf(it.node, topic).offsets()).logStart, POLL).toBe(committed);
    },
    /** The live keys of `__queues`. */
    async stateKeys(): Promise<string[]> {
      const keys = new Set<string>();
      for (const shard of it.node.storage.shards(it.node.storage.topic('__queues')))
        for (const { key, value } of await stateOf(shard))
          keys[value === null ? 'delete' : 'add'](String(Buffer.from(key)));
      return [...keys];
    },
  };
  if (sets.includes('snapshots.every=1h'))
    await expect.poll(() => servicesOf(it.node.storage).keptTopics.isOn(), POLL).toBe(true);
  return it;
}

async function stateOf(shard) {
  const { logStart } = await shard.offsets();
  return await firstRecords(shard, logStart, 10_000, { clock: systemClock, logger: silentLogger });
}

const MISTAKES = ['deleteAndRecreate', 'trim', 'lowerRetention'] as const;

describe('an HTTP queue', () => {
  test.each(MISTAKES)('whose worker never stops gets each message once after %s', async (mistake) => {
    const it = await open();
    await it.run('topic create jobs');
    await it.publish('jobs', ...jobs('old', 0, 20));
    const [released] = await it.receive('workers', 'jobs', { max: 1 });
    const worker = httpWorker(() => urlOf(it.node), 'workers', 'jobs', 5);
    await expect.poll(() => worker.done, POLL).toEqual(jobs('old', 1, 6));
    await it.settle('workers', [released], 'release');
    await it[mistake]('jobs');
    await it.publish('jobs', ...jobs('new', 0, 3));
    worker.budget = Infinity;
    await expect.poll(() => worker.done.slice(5), POLL).toEqual(jobs('new', 0, 3));
    expect((await it.api('GET', 'queues/workers')).positions).toMatchObject([{ lost: 15, backlog: 0 }]);
    await it.run('topic restore jobs');
    await expect.poll(() => worker.done.slice(8), POLL).toEqual(['old0', ...jobs('old', 6, 20)]);
    await it.publish('jobs', 'last');
    await expect.poll(() => worker.done.slice(23), POLL).toEqual(['last']);
    await worker.stop();
    expect((await it.api('GET', 'queues/workers')).positions[0]).not.toHaveProperty('lost');
  });

  test.each(MISTAKES)(
    'shows and delivers its backlog after %s, an undo without workers and restarts',
    async (mistake) => {
      const it = await open();
      await it.run('topic create jobs');
      await it.publish('jobs', ...jobs('old', 0, 6));
      await it.settle('workers', await it.receive('workers', 'jobs', { max: 2 }));
      await it[mistake]('jobs');
      await it.publish('jobs', 'new');
      expect(await it.workOff('workers', 'jobs')).toEqual(['new']);
      await it.restart();
      await it.run('topic restore jobs');
      expect((await it.api('GET', 'queues/workers')).positions).toMatchObject([{ floor: 2, backlog: 4 }]);
      expect((await it.api('GET', 'backlogs')).queues).toMatchObject([{ name: 'workers', ready: 4 }]);
      const owed = await servicesOf(it.node.storage).readers.firstOwed(shardOf(it.node, 'jobs'), 7);
      expect(owed).toMatchObject({ offset: 2 });
      const first = await it.receive('workers', 'jobs', { max: 1 });
      expect([first, await it.settle('workers', first)]).toMatchObject([[{ value: 'old2' }], { notHeld: [] }]);
      await it.restart();
      expect(await it.workOff('workers', 'jobs')).toEqual(jobs('old', 3, 6));
    },
  );

  test('accepts a message that its worker finishes while the topic is deleted', async () => {
    const it = await open();
    await it.run('topic create jobs');
    await it.publish('jobs', 'a', 'b');
    const held = await it.receive('workers', 'jobs', { max: 1 });
    await it.node.storage.deleteTopic('jobs');
    expect(await it.settle('workers', held)).toEqual({ notHeld: [] });
    await Queues.of(it.node.storage).cleanUp();
    await it.run('topic restore jobs');
    expect(await it.workOff('workers', 'jobs')).toEqual(['b']);
  });
});

test('a round of the lowered retention that ends after the undo deletes nothing', async () => {
  const it = await open();
  await it.run('topic create jobs');
  await it.publish('jobs', 'old');
  await it.lowerRetention('jobs');
  const { log } = shardOf(it.node, 'jobs');
  const [reached, undone] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const own = log.own.bind(log);
  vi.spyOn(log, 'own').mockImplementation(async () => {
    const caller = new Error().stack.split('\n').find((line) => line.includes('core/src/shard/'));
    if (!caller?.includes('applyRetention')) return await own();
    reached.resolve();
    await undone.promise;
  });
  await it.publish('jobs', 'new');
  await reached.promise;
  await it.run('topic restore jobs');
  const change = vi.spyOn(log, 'change');
  undone.resolve();
  await expect.poll(() => change.mock.settledResults[0]?.type, POLL).toBe('fulfilled');
  expect(await recordsOf(it.node, 'jobs')).toEqual(['0 old', '1 new']);
});

test('a share group continues where it was', async () => {
  const it = await open();
  await it.run('topic create jobs');
  await it.run('queue set workers --from earliest');
  await it.publish('jobs', ...jobs('old', 0, 5));
  const client = await connectKafka({ kafka: portOf(it.node, 'kafka') });
  onTestFinished(() => client.close());
  const topicId = it.node.storage.topic('jobs').id;
  let shareSessionEpoch = 0;
  const call = async (api, partition, more = {}) => {
    const topics = [{ topicId, partitions: [{ partitionIndex: 0, ...partition }] }];
    const request = { groupId: 'workers', memberId: 'm', shareSessionEpoch: shareSessionEpoch++, topics, ...more };
    return (await client.call(api, request)).responses[0]?.partitions[0];
  };
  const fetch = async (maxRecords) => {
    const answer = await call('ShareFetch', {}, { maxBytes: 100_000, maxRecords, batchSize: maxRecords });
    return (answer?.acquiredRecords ?? []).map(({ firstOffset, lastOffset }) => [firstOffset, lastOffset]);
  };
  const accept = async ([[firstOffset, lastOffset]]) => {
    const acknowledgementBatches = [{ firstOffset, lastOffset, acknowledgeTypes: [1] }];
    expect(await call('ShareAcknowledge', { acknowledgementBatches })).toMatchObject({ errorCode: 0 });
  };
  const held = await fetch(2);
  await it.node.storage.deleteTopic('jobs');
  await accept(held);
  await it.node.storage.ensureTopic('jobs');
  await it.publish('jobs', 'new');
  const newer = await fetch(10);
  await accept(newer);
  await it.run('topic restore jobs');
  expect([held, newer, await fetch(10), await fetch(10)]).toEqual([[[0, 1]], [[5, 5]], [[2, 4]], []]);
});

describe('dead letters', () => {
  /** By offset. */
  const VALUES = ['dropped', 'retried', 'pending', 'later'];
  /** One each that is dropped, retried and pending. */
  async function withLetters(it, flags: string, list: string): Promise<void> {
    await it.run(`topic create jobs${flags}`);
    await it.publish('jobs', 'dropped', 'retried', 'pending');
    await it.workOff('workers', 'jobs', 'reject');
    await it.untilDead(list, 3);
    const ids = Object.fromEntries((await it.dead(list)).map(({ history, id }) => [VALUES[history.offset], id]));
    await it.run(`dead drop ${list} ${ids.dropped}`);
    await it.run(`dead retry ${list} ${ids.retried}`);
  }
  const valuesOf = (letters) => letters.map(({ history }) => VALUES[history.offset]);

  test.each(['deleteAndRecreate', 'trim'])('keep their state through %s of their topic', async (mistake) => {
    const it = await open();
    await withLetters(it, ' --dead-letter-topic failed', 'failed');
    await it[mistake]('failed');
    await it.publish('jobs', 'later');
    expect(await it.workOff('workers', 'jobs', 'reject')).toEqual(['later']);
    await it.untilDead('failed', 1);
    await it.run('topic restore failed');
    expect(valuesOf(await it.dead('failed'))).toEqual(['pending', 'later']);
    const again = await it.receive('workers', 'jobs', { waitMs: 20_000 });
    expect(again).toMatchObject([{ value: 'retried' }]);
  });

  test('of an HTTP queue return with their source', async () => {
    const it = await open();
    await withLetters(it, '', 'jobs:dead');
    await it.node.storage.deleteTopic('jobs');
    await Queues.of(it.node.storage).cleanUp();
    await it.restart();
    await it.run('topic restore jobs');
    expect(valuesOf(await it.dead('jobs:dead'))).toEqual(['pending']);
    expect(await it.workOff('workers', 'jobs')).toEqual(['retried']);
  });

  test('and delayed messages are hidden in a topic that a client has created again, until the undo', async () => {
    const it = await open();
    await withLetters(it, '', 'jobs:dead');
    await it.run('later add jobs delayed --delay 1h');
    await it.deleteAndRecreate('jobs');
    await Queues.of(it.node.storage).cleanUp();
    expect([await it.dead('jobs:dead'), (await it.run('later ls')).includes('jobs')]).toEqual([[], false]);
    await it.run('topic restore jobs');
    expect([valuesOf(await it.dead('jobs:dead')), await it.run('later ls')]).toEqual([
      ['pending'],
      expect.stringContaining('jobs'),
    ]);
  });

  test.each([
    ['arrive after the undo', 0, ['late']],
    ['are deleted once there is no undo', 9 * DAY, []],
  ])('and delayed messages from before a re-creation %s', async (_, leapMs, arrived) => {
    const clock = leapingClock();
    const it = await open(SCHEDULED, clock);
    await it.run('topic create jobs');
    await it.publish('jobs', 'rejected');
    await it.workOff('workers', 'jobs', 'reject');
    await it.untilDead('jobs:dead', 1);
    await it.run('later add jobs late --delay 10m');
    await it.deleteAndRecreate('jobs');
    await it.run('later add jobs marker --delay 11m');
    const values = async () => (await recordsOf(it.node, 'jobs')).map((record) => record.split(' ')[1]);
    clock.leap(12 * 60_000);
    await expect.poll(values, POLL).toEqual(['marker']);
    if (leapMs === 0) await it.run('topic restore jobs');
    const [letters] = it.node.storage.shards(it.node.storage.topic(letterTopicOf(it.node.storage.topic('jobs'))));
    const state = async () => {
      clock.leap(leapMs + 60_000);
      await Queues.of(it.node.storage).cleanUp();
      const { logStart } = await letters.offsets();
      return [(await values()).filter((value) => value === 'late'), logStart > 0];
    };
    await expect.poll(state, POLL).toEqual([arrived, leapMs > 0]);
  });

  test.each([
    [' --dead-letter-topic failed', 'failed'],
    ['', 'jobs:dead'],
  ])('and positions come with a copy from a snapshot (%s %s)', async (flags, list) => {
    const it = await open(MANUAL);
    await withLetters(it, flags, list);
    await it.publish('jobs', 'held', 'done', 'waiting');
    const [, , done] = await it
      .receive('workers', 'jobs', { max: 1 })
      .then(async (first) => [...first, ...(await it.receive('workers', 'jobs', { max: 2 }))]);
    await it.settle('workers', [done]);
    await it.run('snapshot create');
    for (const topic of flags === '' ? ['jobs'] : ['jobs', 'failed']) await it.node.storage.deleteTopic(topic);
    await Queues.of(it.node.storage).cleanUp();
    expect(await it.run('topic restore jobs')).toContain('With the positions of 1 queue: workers.');
    if (flags !== '') await it.run('topic restore failed');
    expect(valuesOf(await it.dead(list))).toEqual(['pending']);
    expect(await it.workOff('workers', 'jobs')).toEqual(['retried', 'held', 'waiting']);
  });
});

test('a copy under another name gives no positions to groups and queues that have members', async () => {
  const it = await open(MANUAL);
  await it.run('topic create jobs');
  await it.publish('jobs', 'a', 'b');
  await it.settle('live', await it.receive('live', 'jobs', { max: 1 }));
  await Queues.of(it.node.storage).reset('idle', shardOf(it.node, 'jobs'), 1);
  const client = await connectKafka({ kafka: portOf(it.node, 'kafka') });
  onTestFinished(() => client.close());
  for (const groupId of ['reading', 'stopped']) {
    await client.call('FindCoordinator', { coordinatorKeys: [groupId] });
    const topics = [{ name: 'jobs', partitions: [{ partitionIndex: 0, committedOffset: 1 }] }];
    await client.call('OffsetCommit', { groupId, generationIdOrMemberEpoch: -1, topics }, { version: 8 });
  }
  await it.run('snapshot create');
  const member = { groupId: 'reading', memberId: 'm', memberEpoch: 0, rebalanceTimeoutMs: 60_000 };
  const joined = await client.call('ConsumerGroupHeartbeat', {
    ...member,
    subscribedTopicNames: ['jobs'],
    topicPartitions: [],
  });
  expect(joined).toMatchObject({ errorCode: 0 });
  await it.receive('live', 'jobs', { max: 1 });
  const out = (await it.run('topic restore jobs --as copy')).replace(/\s+/g, ' ');
  expect(out).toContain('With the positions of 1 Kafka group: stopped.');
  expect(out).toContain('With the positions of 1 queue: idle.');
  expect(out).toMatch(/1 Kafka group with members[^.]*: reading\..*1 queue with members[^.]*: live\./);
  const topicsOf = async (queue) => (await it.api('GET', `queues/${queue}`)).positions.map(({ topic }) => topic);
  expect([await topicsOf('live'), await topicsOf('idle')]).toEqual([['jobs'], ['jobs', 'copy']]);
  const { topics } = await client.call('OffsetFetch', { groupId: 'reading', topics: null }, { version: 7 });
  expect(topics.map(({ name }) => name)).toEqual(['jobs']);
});

describe('an AMQP queue', () => {
  const isEven = (value: string): boolean => /^new|^old[0246]$/.test(value);
  const UNFINISHED = ['old1', 'old3', 'old5', 'old7', ...jobs('old', 8, 3000)];

  test.each(['topic', 'queue'])(
    'whose worker never stops gets each message once after a deletion of its %s',
    async (what) => {
      const it = await open([...SCHEDULED, 'brokers.amqp.keepAcknowledgedMs=0']);
      const channel = await it.channel();
      const worker = await amqpWorker(portOf(it.node, 'amqp'), 'jobs', isEven);
      await send(channel, 'jobs', jobs('old', 0, 3000));
      await expect.poll(() => worker.held, POLL).toHaveLength(4);
      await worker.channel.checkQueue('jobs');
      await (what === 'queue' ? channel.deleteQueue('jobs') : it.node.storage.deleteTopic('jobs'));
      await expect.poll(() => worker.starts, POLL).toBe(2);
      expect(await channel.checkQueue('jobs')).toMatchObject({ messageCount: 0 });
      await send(channel, 'jobs', jobs('new', 0, 3));
      await expect.poll(() => worker.done.slice(4), POLL).toEqual(jobs('new', 0, 3));
      worker.accepts = () => true;
      await it.run('topic restore jobs');
      await expect.poll(() => worker.done.length, POLL).toBeGreaterThanOrEqual(3003);
      await send(channel, 'jobs', ['last']);
      await expect.poll(() => worker.done.slice(7), POLL).toEqual([...UNFINISHED, 'last']);
      await expect.poll(() => recordsOf(it.node, 'jobs'), POLL).toEqual([]);
    },
  );

  test('that is declared again with priorities gets shards for them', async () => {
    const it = await open();
    const channel = await it.channel();
    await channel.assertQueue('jobs');
    await channel.deleteQueue('jobs');
    await channel.assertQueue('jobs', { maxPriority: 3 });
    expect(it.node.storage.topic('jobs')).toMatchObject({ shards: 4, undo: { turn: 1 } });
  });

  test('that takes the name of a deleted topic does not get the records that an undo brings back', async () => {
    const it = await open();
    await it.publish('jobs', 'history');
    await it.node.storage.deleteTopic('jobs');
    const channel = await it.channel();
    await channel.assertQueue('jobs');
    await send(channel, 'jobs', ['new']);
    await it.run('topic restore jobs');
    await send(channel, 'jobs', ['last']);
    const worker = await amqpWorker(portOf(it.node, 'amqp'), 'jobs', () => true);
    await expect.poll(() => worker.done.at(-1), POLL).toBe('last');
    expect(worker.done).toEqual(['new', 'last']);
  });

  test('takes up what DeleteRecords has removed, around a message that is unacked, and across restarts', async () => {
    const it = await open([...SCHEDULED, 'brokers.amqp.keepAcknowledgedMs=0']);
    let channel = await it.channel();
    await channel.assertQueue('jobs');
    await send(channel, 'jobs', jobs('old', 0, 8));
    const requeued = await channel.get('jobs');
    await drain(channel, 'jobs', 1);
    channel.nack(requeued);
    await channel.checkQueue('jobs');
    await it.trim('jobs', 6);
    await send(channel, 'jobs', ['new']);
    expect(String((await channel.get('jobs')).content)).toBe('old6');
    expect(await drain(channel, 'jobs')).toEqual(['old7', 'new']);
    await it.run('topic restore jobs');
    expect(await channel.checkQueue('jobs')).toMatchObject({ messageCount: 5 });
    expect(await drain(channel, 'jobs', 2)).toEqual(['old0', 'old2']);
    expect(String((await channel.get('jobs')).content)).toBe('old3');
    await it.restart();
    await it.trim('jobs');
    channel = await it.channel();
    expect(await drain(channel, 'jobs')).toEqual([]);
    await it.restart();
    await it.run('topic restore jobs');
    expect(await drain(await it.channel(), 'jobs')).toEqual(jobs('old', 3, 7));
  });

  test.each([
    ['topic', 'at once'],
    ['topic', 'after a restart'],
    ['queue', 'after a restart'],
  ])('returns with its arguments and bindings, if its %s is deleted and restored %s', async (what, when) => {
    const it = await open();
    let channel = await it.channel();
    const declared = { arguments: { 'x-max-priority': 2 } };
    await channel.assertExchange('work', 'direct');
    await channel.assertQueue('jobs', declared);
    await channel.bindQueue('jobs', 'work', 'key');
    await send(channel, 'jobs', ['done', 'low']);
    await drain(channel, 'jobs', 1);
    await send(channel, 'jobs', ['high'], { priority: 2 });
    await (what === 'queue' ? channel.deleteQueue('jobs') : it.node.storage.deleteTopic('jobs'));
    if (when !== 'at once') {
      await expect.poll(() => exists(it, 'jobs'), POLL).toBe(false);
      await it.restart();
    }
    await it.run('topic restore jobs');
    await expect.poll(() => exists(it, 'jobs'), POLL).toBe(true);
    await expect.poll(() => keptRows(it), POLL).toEqual([]);
    channel = await it.channel();
    channel.publish('work', 'key', Buffer.from('routed'));
    await channel.waitForConfirms();
    expect(await drain(channel, 'jobs')).toEqual(['high', 'low', 'routed']);
    await expect(channel.assertQueue('jobs')).rejects.toThrow(/inequivalent arg 'x-max-priority'/);
  });

  test.each([
    [0, 3, ['high', 'low']],
    [3, 0, ['low', 'high']],
  ])(
    'is empty and new if it is declared again, with %i priorities before and %i after',
    async (before, after, order) => {
      const it = await open();
      const channel = await it.channel();
      const withPriorities = (max) => ({ arguments: max > 0 ? { 'x-max-priority': max } : {} });
      await channel.assertQueue('jobs', withPriorities(before));
      await channel.bindQueue('jobs', 'amq.direct', 'key');
      await send(channel, 'jobs', ['old'], { priority: 3 });
      await channel.deleteQueue('jobs');
      expect(await channel.assertQueue('jobs', withPriorities(after))).toMatchObject({ messageCount: 0 });
      channel.publish('amq.direct', 'key', Buffer.from('unroutable'));
      await send(channel, 'jobs', ['low']);
      await send(channel, 'jobs', ['high'], { priority: 3 });
      const first = await channel.get('jobs');
      channel.ack(first);
      expect([first.fields.redelivered, String(first.content), ...(await drain(channel, 'jobs'))]).toEqual([
        false,
        ...order,
      ]);
      await it.run('topic restore jobs');
      await channel.assertQueue('jobs', withPriorities(after));
      await send(channel, 'jobs', ['new']);
      expect(await drain(channel, 'jobs')).toEqual(['old', 'new']);
    },
  );

  test('that has created a shared topic again does not trim it after the undo', async () => {
    const it = await open([...SCHEDULED, 'brokers.amqp.keepAcknowledgedMs=0']);
    await it.run('topic create orders --retention 30d');
    const worker = await amqpWorker(portOf(it.node, 'amqp'), 'orders', () => true);
    await it.publish('orders', 'old');
    await expect.poll(() => worker.done, POLL).toEqual(['old']);
    await worker.channel.checkQueue('orders');
    await it.node.storage.deleteTopic('orders');
    await expect.poll(() => worker.starts, POLL).toBe(2);
    await it.run('topic restore orders');
    await it.publish('orders', 'new');
    await expect.poll(() => worker.done, POLL).toEqual(['old', 'new']);
    const floors = () => getTopicHold(it.node.storage.topic('orders')).from;
    await expect.poll(floors, POLL).toEqual([2]);
    expect(await recordsOf(it.node, 'orders')).toEqual(['0 old', '1 new']);
  });

  test('leaves a topic that was deleted after it, and is restored, in place', async () => {
    const it = await open();
    const channel = await it.channel();
    await channel.assertQueue('jobs');
    await send(channel, 'jobs', ['a']);
    const held = await it.receive('audit', 'jobs');
    await channel.deleteQueue('jobs');
    await it.settle('audit', held);
    await expect.poll(() => it.node.storage.topic('jobs'), POLL).toBeUndefined();
    await it.run('topic restore jobs');
    await expect.poll(() => it.node.storage.topic('jobs').annotations, POLL).not.toHaveProperty(['amqp.leftover']);
  });

  test('is empty if it is declared again on a topic that has stayed', async () => {
    const it = await open();
    await it.run('topic create jobs');
    await it.deleteAndRecreate('jobs');
    const channel = await it.channel();
    await channel.assertQueue('jobs');
    await send(channel, 'jobs', ['old']);
    await channel.deleteQueue('jobs');
    expect(await channel.assertQueue('jobs')).toMatchObject({ messageCount: 0 });
  });

  test('that is a stream has its old offsets again', async () => {
    const it = await open([...SCHEDULED, 'defaults.retention.ms=30d']);
    const channel = await it.channel();
    const declared = { arguments: { 'x-queue-type': 'stream' } };
    await channel.assertQueue('events', declared);
    await send(channel, 'events', ['old']);
    await it.node.storage.deleteTopic('events');
    await expect.poll(() => exists(it, 'events'), POLL).toBe(false);
    expect(await channel.assertQueue('events', declared)).toMatchObject({ messageCount: 0 });
    await send(channel, 'events', ['new']);
    await it.run('topic restore events');
    const read: string[] = [];
    await channel.prefetch(10);
    const onMessage = ({ content, properties }) => read.push(`${properties.headers['x-stream-offset']} ${content}`);
    await channel.consume('events', onMessage, { arguments: { 'x-stream-offset': 'first' } });
    await expect.poll(() => read, POLL).toEqual(['0 old', '1 new']);
  });

  test('that is declared on a copy from a snapshot skips the messages that were finished', async () => {
    const it = await open(MANUAL);
    const channel = await it.channel();
    await channel.assertQueue('jobs');
    await send(channel, 'jobs', ['unacked', 'done', 'waiting']);
    await channel.get('jobs');
    await drain(channel, 'jobs', 1);
    await it.restart();
    await it.run('snapshot create');
    await it.run('topic restore jobs --as copy');
    const again = await it.channel();
    await again.assertQueue('copy');
    expect(await drain(again, 'copy')).toEqual(['unacked', 'waiting']);
  });

  test('leaves nothing behind if it is temporary, or once its deletion can no longer be undone', async () => {
    const clock = leapingClock();
    const it = await open([...SCHEDULED, 'brokers.amqp.keepAcknowledgedMs=0'], clock);
    const channel = await it.channel();
    for (const name of ['gone', 'again', 'temporary']) {
      await channel.assertQueue(name, { autoDelete: name === 'temporary' });
      await send(channel, name, ['old']);
      await channel.checkQueue(name);
      await channel.deleteQueue(name);
    }
    await channel.assertQueue('again');
    await send(channel, 'again', ['new']);
    await drain(channel, 'again');
    const kinds = async (name) =>
      (await it.stateKeys()).filter((key) => key.includes(`amqp:${name}/`)).map(([kind]) => kind);
    expect([(await keptRows(it)).length, await kinds('temporary')]).toEqual([1, []]);
    await expect.poll(() => kinds('again'), POLL).toContain('s');
    const isClean = async (): Promise<boolean> => {
      clock.leap(DAY / 4);
      const left = [...(await keptRows(it)), ...(await kinds('gone')), ...(await recordsOf(it.node, 'again'))];
      return left.length === 0 && !(await kinds('again')).includes('s');
    };
    await expect.poll(isClean, { timeout: 120_000, interval: 1000 }).toBe(true);
  });

  async function exists(it, queue: string): Promise<boolean> {
    return await (await it.channel()).checkQueue(queue).then(Boolean, () => false);
  }

  async function keptRows({ node }): Promise<string[]> {
    const keys = await Array.fromAsync(rowsOf(node.meta, ''), ({ key }) => key);
    return keys.filter((key) => key.includes('kept-queue/'));
  }
});

test('on three nodes, workers that never stop get each message once', { timeout: 400_000 }, () =>
  inFolder(async (folder) => {
    const sets = [`snapshots.dir=${folder}/snapshots`, 'snapshots.every=1h'];
    const nodes = new ClusterNodes({ folder, sets, amqp: true, startMs: 120_000 });
    const url = (id: number) => () => `http://127.0.0.1:${nodes.portsOf(id).admin}`;
    const { api, publish, cli } = queueClient(url(1));
    const run = async (line) => expect(await cli(line)).toMatchObject({ code: 0 });
    try {
      await nodes.begin();
      await nodes.allUp();
      const stored = async () => (await readdir(`${folder}/snapshots`, { recursive: true })).join();
      await expect.poll(stored, POLL).toContain('auto-');
      const channel = await channelTo(nodes.portsOf(3).amqp);
      const isEarly = (value: string): boolean => /^new|^old[0-4]$/.test(value);
      const viaAmqp = await Promise.all(nodes.ids.map((id) => amqpWorker(nodes.portsOf(id).amqp, `q${id}`, isEarly)));
      // its shards are on all nodes
      await channel.assertQueue('unattended', { arguments: { 'x-max-priority': 2 } });
      await channel.bindQueue('unattended', 'amq.direct', 'key');
      for (const priority of [0, 1, 2]) await send(channel, 'unattended', [`p${priority}`], { priority });
      await run('topic create jobs --shards 3');
      for (const value of jobs('old', 0, 20)) await publish('jobs', value);
      const viaHttp = httpWorker(url(2), 'workers', 'jobs', 5);
      for (const id of nodes.ids) await send(channel, `q${id}`, jobs('old', 0, 20));
      await expect
        .poll(() => [viaHttp.done.length, ...viaAmqp.map(({ held }) => held.length)], POLL)
        .toEqual([5, 4, 4, 4]);
      for (const [at, worker] of viaAmqp.entries()) await worker.channel.checkQueue(`q${at + 1}`);

      await channel.deleteQueue('q1');
      for (const topic of ['q2', 'q3', 'jobs', 'unattended']) await run(`topic delete ${topic} --yes`);
      await expect.poll(() => viaAmqp.map(({ starts }) => starts), POLL).toEqual([2, 2, 2]);
      for (const id of nodes.ids) await send(channel, `q${id}`, ['new']);
      await run('pub jobs new');
      viaHttp.budget = Infinity;
      const workers = [viaHttp, ...viaAmqp];
      await expect.poll(() => workers.map(({ done }) => done.slice(5)), POLL).toEqual(workers.map(() => ['new']));

      for (const worker of viaAmqp) worker.accepts = () => true;
      await run('topic restore q1 q2 q3 jobs unattended');
      const all = ['new', ...jobs('old', 0, 20)].sort();
      await expect.poll(() => workers.map(({ done }) => done.toSorted()), POLL).toEqual(workers.map(() => all));
      await viaHttp.stop();
      expect((await api('GET', 'queues/workers')).positions.map(({ backlog }) => backlog)).toEqual([0, 0, 0]);
      channel.publish('amq.direct', 'key', Buffer.from('routed'));
      await channel.waitForConfirms();
      expect(await drain(channel, 'unattended')).toEqual(['p2', 'p1', 'p0', 'routed']);

      await trim(await nodes.portOf('q1', 0), 'q1');
      for (const priority of [0, 1, 2]) {
        await send(channel, 'unattended', [`t${priority}`], { priority });
        await trim(await nodes.portOf('unattended', priority), 'unattended', -1, priority);
      }
      expect(await drain(channel, 'unattended')).toEqual([]);
      const late: string[] = [];
      await channel.consume('unattended', ({ content }) => late.push(String(content)), { noAck: true });
      await run('topic restore q1 unattended');
      await expect.poll(() => late.toSorted(), POLL).toEqual(['t0', 't1', 't2']);
      expect(workers.map(({ done }) => done.length)).toEqual([21, 21, 21, 21]);
    } finally {
      await nodes.kill();
    }
  }),
);
