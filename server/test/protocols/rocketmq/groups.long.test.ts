/** Groups that both protocols use, mqadmin's requests about them, and what users of one group can see. */
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Queues } from '@robustmq/broker-common/internal/queue';
import { encodeBatch, silentLogger, systemRandom } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { MemoryMeta } from '@robustmq/core/testing';
import { startNode } from '@robustmq/server';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { Request, Status } from '../../../../brokers/rocketmq/src/remoting/codes.ts';
import { rawClient } from '../../../../brokers/rocketmq/test/grpc/apache.ts';
import { messagesIn, properties, Wire } from '../../../../brokers/rocketmq/test/remoting/wire.ts';
import { AuditLog } from '../../../src/features/access/audit-log.ts';
import { backlogsAt } from '../../support/backlogs.ts';
import { configIn, portOf, urlOf } from '../../support/node-fixture.ts';

const POLL = { timeout: 30_000, interval: 10 };
const folder = await mkdtemp(join(tmpdir(), 'robust-rocketmq-groups-'));
const nodes = [];
const warnings = [];

beforeAll(async () => {
  const meta = new MemoryMeta();
  await initCluster(meta, { id: 'test', founder: 1, random: systemRandom });
  const logger = { ...silentLogger, warn: (fields) => warnings.push(fields), child: () => logger };
  for (const id of [1, 2]) {
    const sets = [
      `node.id=${id}`,
      `data=./${id}`,
      `access.auditFile=${join(folder, `audit-${id}`)}`,
      'access.anonymous=admin',
      'brokers.rocketmq={"port":0,"remoting":{"port":0}}',
    ];
    nodes.push(await startNode(await configIn(folder, sets), { logger, wrapMeta: () => meta }));
  }
});

afterAll(async () => {
  for (const node of nodes) await node.stop();
  await rm(folder, { recursive: true, force: true });
});

function connect(node = 0, user = '') {
  const wire = new Wire(portOf(nodes[node], 'rocketmq-remoting'));
  if (user) wire.credentials = { AccessKey: `${user}:a long password` };
  onTestFinished(() => void wire.socket.destroy());
  return wire;
}

async function api(method, path, body) {
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`${urlOf(nodes[0])}/api/v1/${path}`, { method, headers, body: JSON.stringify(body) });
  expect(response.ok, await response.text()).toBe(true);
}

const backlog = (kind, name) => expect.poll(() => backlogsAt(urlOf(nodes[0])).queue(kind, name), POLL);

/** A topic with two queues and a group of the same name. Remoting uses one node, and gRPC the other. */
async function setUp(name) {
  const [wire, grpc] = [connect(), rawClient(portOf(nodes[1], 'rocketmq'))];
  await wire.json(Request.UPDATE_AND_CREATE_TOPIC, { topic: name, readQueueNums: 2, writeQueueNums: 2 });
  await expect.poll(() => nodes[1].storage.topic(name), POLL).toBeDefined();
  const names = { topic: name, group: name, groupName: name, consumerGroup: name, queueId: 0 };
  const ask = (request, fields, body, by = wire) => by.ask(Request[request], { ...names, ...fields }, body);
  const [topic, group] = [{ name }, { name }];
  return {
    ask,
    grpc,
    async send(...bodies) {
      for (const body of bodies) await ask('SEND_MESSAGE', { properties: properties({ KEYS: 'k' }) }, body);
    },
    offset: async (fields) => (await ask('QUERY_CONSUMER_OFFSET', fields)).fields.offset,
    async pull(fields, by) {
      const wait = { queueOffset: 0, maxMsgNums: 32, sysFlag: 2, suspendTimeoutMillis: 30_000 };
      const { code, body } = await ask('PULL_MESSAGE', { ...wait, ...fields }, '', by);
      return code === Status.SUCCESS ? messagesIn(body) : code;
    },
    /** Receives what is ready, and acknowledges all but `held`. */
    async consume(held) {
      const times = { invisibleDuration: { seconds: 600 }, longPollingTimeout: {} };
      const { messages } = await grpc.receive({ group, messageQueue: { topic }, ...times });
      const entries = messages.filter(({ body }) => `${body}` !== held).map((each) => each.systemProperties);
      await grpc.call('AckMessage', { group, topic, entries });
      return messages.map(({ body }) => `${body}`).sort();
    },
    async lag() {
      const rows = `${(await ask('GET_CONSUME_STATS')).body}`.matchAll(/"brokerOffset":(\d+),"consumerOffset":(\d+)/g);
      return [...rows].map(([, end, position]) => end - position);
    },
  };
}

test('a group keeps its position when it moves between the protocols', async () => {
  const { ask, send, consume, offset } = await setUp('moves');
  await send('a', 'b', 'c');
  await ask('SEND_MESSAGE', { queueId: 1 }, 'other');
  await ask('UPDATE_CONSUMER_OFFSET', { commitOffset: 1 });
  expect(await consume()).toEqual(['b', 'c', 'other']);
  // a slower remoting consumer does not rewind the group
  await ask('UPDATE_CONSUMER_OFFSET', { commitOffset: 2 });
  expect([await offset(), await offset({ queueId: 1 }), await consume()]).toEqual(['3', '1', []]);
  await ask('UPDATE_CONSUMER_OFFSET', { commitOffset: 1 });
  expect(await offset()).toBe('1');
  await send('d', 'e', 'f');
  await ask('UPDATE_CONSUMER_OFFSET', { commitOffset: 4 });
  expect(await consume('e')).toEqual(['e', 'f']);
  expect(await offset()).toBe('4');
});

test('mqadmin shows and resets the position of gRPC consumers, and deletes it only if asked', async () => {
  const { ask, send, consume, lag } = await setUp('admin');
  const reset = (timestamp) => ask('INVOKE_BROKER_TO_RESET_OFFSET', { queueId: -1, timestamp });
  await send('a');
  await reset(-1);
  await send('b', 'c');
  expect(await consume('b')).toEqual(['b', 'c']);
  expect(await lag()).toEqual([1, 0]);
  await reset(0);
  expect(await lag()).toEqual([3, 0]);
  expect(await consume()).toEqual(['a', 'b', 'c']);
  await ask('DELETE_SUBSCRIPTIONGROUP', { cleanOffset: false });
  expect(await consume()).toEqual([]);
  await ask('DELETE_SUBSCRIPTIONGROUP', { cleanOffset: true });
  expect(await consume()).toEqual(['a', 'b', 'c']);
});

test('a commit moves gRPC consumers that hold a message', async () => {
  const { ask, send, consume, lag } = await setUp('holding');
  await send('a', 'b');
  expect(await consume('b')).toEqual(['a', 'b']);
  await send('c', 'd');
  await ask('UPDATE_CONSUMER_OFFSET', { commitOffset: 3 });
  expect([await lag(), await consume()]).toEqual([[1, 0], ['d']]);
  await ask('UPDATE_CONSUMER_OFFSET', { commitOffset: 0 });
  expect(await consume()).toEqual(['a', 'b', 'c', 'd']);
});

test("a queue reset also moves the group's committed offsets, unless the queue only shares its name", async () => {
  const { ask, send, consume, lag, offset } = await setUp('rewound');
  const reset = () => api('POST', 'queues/rewound/reset', { topic: 'rewound', to: 'earliest' });
  await send('a', 'b', 'c');
  await ask('UPDATE_CONSUMER_OFFSET', { commitOffset: 2 });
  await reset();
  expect(await offset()).toBe('2');
  await consume();
  await backlog('rocketmq-pull', 'rewound').toMatchObject({ ready: 0 });
  await reset();
  expect([await lag(), await offset()]).toEqual([[3, 0], '0']);
  await backlog('rocketmq-pull', 'rewound').toMatchObject({ ready: 3 });
  expect(await consume()).toEqual(['a', 'b', 'c']);
});

test("a query for a topic's groups does not visit the other groups", async () => {
  const [{ ask, consume, grpc }, other] = [await setUp('who'), await setUp('who-else')];
  await other.consume();
  await other.ask('UPDATE_CONSUMER_OFFSET', { commitOffset: 0 });
  await consume();
  await ask('UPDATE_CONSUMER_OFFSET', { consumerGroup: 'who-commits', commitOffset: 0 });
  const consumerDataSet = [
    { groupName: 'who-joins', messageModel: 'BROADCASTING', subscriptionDataSet: [{ topic: 'who' }] },
    { groupName: 'who-else', subscriptionDataSet: [{ topic: 'who-else' }] },
  ];
  await ask('HEART_BEAT', {}, { clientID: 'c', consumerDataSet }, connect(1));
  await ask('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName: 'who-subscribes' });
  const subscription = { group: { name: 'who-subscribes' }, subscriptions: [{ topic: { name: 'who' } }] };
  const stream = grpc.telemetry();
  stream.write({ settings: { subscription } });
  await once(stream, 'data');
  const describe = vi.spyOn(Queues.prototype, 'describe');
  onTestFinished(() => describe.mockRestore());
  const { groupList } = JSON.parse((await ask('QUERY_TOPIC_CONSUME_BY_WHO')).body);
  expect(groupList).toEqual(['who', 'who-commits', 'who-joins', 'who-subscribes']);
  expect(describe).not.toHaveBeenCalledWith('who-else');
});

test('the lag does not count markers', async () => {
  const { ask, pull, lag } = await setUp('markers');
  await ask('SEND_MESSAGE', { properties: properties({ TIMER_DELAY_MS: 100 }) }, 'late');
  const [{ offset }] = await pull();
  expect(await lag()).toEqual([1, 0]);
  await ask('UPDATE_CONSUMER_OFFSET', { commitOffset: offset + 1 });
  expect(await lag()).toEqual([0, 0]);
});

test('only a group that already reads a topic is sent to the start of an old queue', async () => {
  const { ask, offset } = await setUp('old');
  const { storage } = nodes[0];
  const record = { timestamp: Date.now() - 2 * 86_400_000, key: null, value: Buffer.from('old') };
  await storage.shard(storage.topic('old'), 0).append([encodeBatch([record])]);
  await ask('SEND_MESSAGE', { queueId: 1 }, 'new');
  expect([await offset(), await offset({ queueId: 1 })]).toEqual([undefined, '0']);
  await ask('UPDATE_CONSUMER_OFFSET', { queueId: 1, commitOffset: 1 });
  expect(await offset()).toBe('0');
});

test("a gRPC consumer gets its group's retry policy, and is listed while it is connected", async () => {
  const { ask, grpc } = await setUp('policy');
  const groupRetryPolicy = { type: 'CUSTOMIZED', customizedRetryPolicy: { next: [600_000, 900_000] } };
  await ask('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName: 'policy', groupRetryPolicy });
  const stream = grpc.telemetry();
  const backoff = async (language) => {
    stream.write({ settings: { userAgent: { language }, subscription: { group: { name: 'policy' } } } });
    return (await once(stream, 'data'))[0].settings.backoffPolicy;
  };
  const [initial, max] = [{ seconds: 600 }, { seconds: 900 }];
  expect(await backoff('NODE_JS')).toMatchObject({ exponentialBackoff: { initial, max } });
  expect(await backoff('JAVA')).toMatchObject({ customizedBackoff: { next: [initial, max] } });
  const listed = () => ask('GET_CONSUMER_CONNECTION_LIST');
  expect(JSON.parse((await listed()).body).connectionSet).toMatchObject([{ clientId: 'raw', language: 'JAVA' }]);
  expect((await ask('GET_CONSUMER_LIST_BY_GROUP')).code).toBe(Status.SYSTEM_ERROR);
  stream.cancel();
  await expect.poll(async () => (await listed()).code, POLL).toBe(Status.CONSUMER_NOT_ONLINE);
});

test.each([
  ...[[], [43_200_001], Array(257).fill(1)].map((next) => ['groupRetryPolicy', { customizedRetryPolicy: { next } }]),
  ['groupRetryPolicy', { type: 'OTHER' }],
  ['retryQueueNums', 0],
  ['notifyConsumerIdsChangedEnable', false],
  ['consumeBroadcastEnable', false],
])(
  'a value of %s that cannot be applied causes a warning, and the other settings apply (%#)',
  async (setting, value) => {
    const [wire, group] = [connect(), `ignored${warnings.length}`];
    await wire.json(
      Request.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
      {},
      { groupName: group, retryMaxTimes: 3, [setting]: value },
    );
    expect(warnings.filter(({ name }) => name === group)).toMatchObject([{ setting }]);
    expect(await wire.json(Request.GET_SUBSCRIPTIONGROUP_CONFIG, { group })).toMatchObject({
      retryMaxTimes: 3,
      retryQueueNums: 1,
      notifyConsumerIdsChangedEnable: true,
      consumeBroadcastEnable: true,
      groupRetryPolicy: { type: 'CUSTOMIZED' },
    });
  },
);

test('retryQueueNums adds queues, and topic settings that cannot be applied cause a warning', async () => {
  const { ask } = await setUp('tuned');
  const shown = async (request, fields) => JSON.parse((await ask(request, fields)).body);
  await ask('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName: 'tuned', retryQueueNums: 3 });
  expect(await shown('GET_SUBSCRIPTIONGROUP_CONFIG')).toMatchObject({ retryQueueNums: 3 });
  expect(await shown('GET_TOPIC_CONFIG', { topic: '%RETRY%tuned' })).toMatchObject({ readQueueNums: 3 });
  const fields = { readQueueNums: 2, writeQueueNums: 1, attributes: '+message.type=FIFO,+cleanup.policy=COMPACTION' };
  expect((await ask('UPDATE_AND_CREATE_TOPIC', fields)).code).toBe(Status.SUCCESS);
  expect(await shown('GET_TOPIC_CONFIG')).toMatchObject({ writeQueueNums: 2 });
  expect(warnings.filter(({ name }) => name === 'tuned')).toMatchObject([
    { setting: 'attributes' },
    { setting: 'writeQueueNums' },
  ]);
});

test('a change is confirmed only when its audit line is durable', async () => {
  const { ask } = await setUp('audited');
  const [other, events] = [connect(), []];
  const synced = vi.spyOn(AuditLog.prototype, 'synced').mockImplementation(async () => {
    // a response that did not wait would arrive during these round trips
    for (let trips = 0; trips < 3; trips++) await other.json(Request.GET_BROKER_CLUSTER_INFO);
    events.push('synced');
  });
  onTestFinished(() => synced.mockRestore());
  for (const request of [
    'UPDATE_AND_CREATE_TOPIC',
    'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP',
    'INVOKE_BROKER_TO_RESET_OFFSET',
    'DELETE_SUBSCRIPTIONGROUP',
    'DELETE_TOPIC_IN_BROKER',
    'UPDATE_AND_CREATE_TOPIC',
  ]) {
    await ask(request, { readQueueNums: 3, writeQueueNums: 3 }, { groupName: 'audited' });
    expect(events.splice(0), request).toEqual(['synced']);
  }
});

test('a group that has moved to gRPC leaves no backlog behind, and its poller is a consumer', async () => {
  const { ask, send, consume } = await setUp('moved');
  await send('a', 'b', 'c');
  await ask('UPDATE_CONSUMER_OFFSET', { commitOffset: 1 });
  await backlog('rocketmq-pull', 'moved').toMatchObject({ ready: 2 });
  expect([await consume(), await consume()]).toEqual([['b', 'c'], []]);
  await backlog('rocketmq-pull', 'moved').toMatchObject({ ready: 0 });
  await backlog('rocketmq', 'moved').toMatchObject({ ready: 0, consumers: 1 });
  expect(await backlogsAt(urlOf(nodes[0])).peek('rocketmq-pull', 'moved')).toEqual([]);
});

test('a push consumer on any node has a backlog before its first commit, unless it is a broadcast', async () => {
  const { ask, send, offset } = await setUp('unread');
  await send('a', 'b');
  await offset();
  const listed = { ready: 2, consumers: 1 };
  for (const [node, messageModel, row] of [
    [0, 'CLUSTERING', listed],
    [0, 'BROADCASTING', { code: 'QUEUE_UNKNOWN' }],
    [1, 'CLUSTERING', listed],
  ]) {
    const wire = connect(node);
    const consumerDataSet = [{ groupName: 'unread', messageModel, subscriptionDataSet: [{ topic: 'unread' }] }];
    await ask('HEART_BEAT', {}, { clientID: 'c', consumerDataSet }, wire);
    await backlog('rocketmq-pull', 'unread').toMatchObject(row);
    await ask('UNREGISTER_CLIENT', {}, '', wire);
  }
});

test('statsAll counts the messages of all nodes and both protocols', async () => {
  const { ask, send, pull, consume } = await setUp('rates');
  await send('a', 'b');
  await ask('SEND_MESSAGE', {}, 'c', connect(1));
  await pull();
  await consume();
  const stats = async (statsName, statsKey) =>
    JSON.parse((await ask('VIEW_BROKER_STATS_DATA', { statsName, statsKey })).body);
  expect(await stats('TOPIC_PUT_NUMS', 'rates')).toMatchObject({ statsMinute: { tps: 0.05 }, statsDay: { sum: 3 } });
  expect(await stats('GROUP_GET_NUMS', 'rates@rates')).toMatchObject({ statsDay: { sum: 6 } });
  const { table } = JSON.parse((await ask('GET_BROKER_RUNTIME_INFO')).body);
  for (const rates of [table.putTps, table.getTransferredTps]) expect(Number.parseFloat(rates)).toBeGreaterThan(0);
});

test('a message that a consumer resends gets its last retry, unless the consumer is orderly', async () => {
  const { ask, pull } = await setUp('resend');
  const fields = { reconsumeTimes: 1, maxReconsumeTimes: 1, properties: properties({ RETRY_TOPIC: 'resend' }) };
  await ask('SEND_MESSAGE', { ...fields, topic: '%RETRY%resend' }, 'concurrent');
  await ask('LOCK_BATCH_MQ', {}, { consumerGroup: 'resend', clientId: 'c', mqSet: [{ topic: 'resend', queueId: 0 }] });
  await ask('SEND_MESSAGE', { ...fields, topic: '%RETRY%resend' }, 'orderly');
  expect(await pull({ topic: '%DLQ%resend' })).toMatchObject([
    { body: 'orderly', properties: { RETRY_TOPIC: 'resend' } },
  ]);
  expect(await pull({ topic: '%RETRY%resend' })).toMatchObject([{ body: 'concurrent' }]);
});

test('a client with a namespace causes one warning', async () => {
  const { grpc } = await setUp('spaces');
  for (const resourceNamespace of ['', 'east', 'east'])
    await grpc.call('QueryRoute', { topic: { name: 'spaces', resourceNamespace } });
  expect(warnings.filter((fields) => fields.namespace !== undefined)).toMatchObject([{ namespace: 'east' }]);
});

test('a retry that its reader may not see holds back no others, and comes again', async () => {
  const { ask, send, pull } = await setUp('secret');
  const topic = '%RETRY%secret';
  const allow = (resource) =>
    api('POST', 'rules', { effect: 'allow', user: 'eve', operations: ['read'], resource, name: 'secret' });
  await api('PUT', 'users/eve', { role: 'none', password: 'a long password' });
  await allow('group');
  await ask('SEND_MESSAGE', { topic }, 'open');
  await send('salary');
  await ask('CONSUMER_SEND_MSG_BACK', { originTopic: 'secret', offset: (await pull())[0].locator, delayLevel: 1 });
  const [{ locator: offset }] = await pull({ topic, queueOffset: 1 });
  const eve = connect(0, 'eve');
  const status = async (request, fields) => (await ask(request, { topic, offset, ...fields }, '', eve)).code;
  const { queueOffset: last } = (await ask('SEND_MESSAGE', { topic }, 'behind')).fields;
  for (let pulls = 0; pulls < 3; pulls++)
    expect(await pull({ topic, maxMsgNums: 3 }, eve)).toMatchObject([{ body: 'open' }, { body: 'behind' }]);
  expect(await status('VIEW_BROKER_STATS_DATA', { statsName: 'TOPIC_PUT_NUMS', statsKey: 'secret' })).toBe(
    Status.NO_PERMISSION,
  );
  expect(await status('VIEW_MESSAGE_BY_ID')).toBe(Status.NO_PERMISSION);
  expect(await status('CONSUMER_SEND_MSG_BACK', { originTopic: topic, delayLevel: -1 })).toBe(Status.NO_PERMISSION);
  expect(await status('QUERY_MESSAGE', { key: 'k', maxNum: 1 })).toBe(Status.QUERY_NOT_FOUND);
  const grpc = rawClient(portOf(nodes[0], 'rocketmq'), {
    authorization: 'Credential=eve:a long password, SignedHeaders=',
  });
  const poll = {
    group: { name: 'secret' },
    messageQueue: { topic: { name: topic } },
    invisibleDuration: { seconds: 9 },
  };
  expect((await grpc.receive(poll)).code).toBe('FORBIDDEN');
  await allow('topic');
  expect(await pull({ topic, queueOffset: Number(last) + 1 }, eve)).toMatchObject([{ body: 'salary' }]);
});

test("another user who copies a request's address gets no reply, on any node", async () => {
  const { ask, pull } = await setUp('asks');
  for (const user of ['ann', 'bob']) await api('PUT', `users/${user}`, { role: 'write', password: 'a long password' });
  const [ann, ...others] = [connect(0, 'ann'), connect(0, 'bob'), connect(1, 'bob'), connect(1, 'bob')];
  const claimed = { properties: properties({ REPLY_TO_CLIENT: 'me', CORRELATION_ID: 'c' }) };
  await ask('SEND_MESSAGE', claimed, 'ping', ann);
  const copied = { properties: properties((await pull())[0].properties) };
  for (const [at, wire] of others.entries())
    await expect.poll(async () => (await ask('SEND_MESSAGE', at < 2 ? claimed : copied, '', wire)).code, POLL).toBe(0);
  for (const body of ['pong', 'again']) await ask('SEND_REPLY_MESSAGE', copied, body);
  // a response arrives after everything that was pushed before it
  for (const wire of [ann, ...others]) await wire.json(Request.GET_BROKER_CLUSTER_INFO);
  expect([ann, ...others].map((wire) => wire.brokerRequests.map(({ body }) => `${body}`))).toEqual([
    ['pong'],
    [],
    [],
    [],
  ]);
});
