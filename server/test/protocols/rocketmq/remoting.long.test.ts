/** Sends raw remoting requests to a two-node cluster. Tests with real clients are in test/clients/rocketmq-clients. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { deflateSync } from 'node:zlib';
import { silentLogger, systemRandom } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { MemoryMeta } from '@robustmq/core/testing';
import { startNode } from '@robustmq/server';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { Request, Status } from '../../../../brokers/rocketmq/src/remoting/codes.ts';
import { batch, messagesIn, properties, Wire } from '../../../../brokers/rocketmq/test/remoting/wire.ts';
import { configIn, portOf, urlOf } from '../../support/node-fixture.ts';

const POLL_OPTIONS = { timeout: 30_000, interval: 10 };
const folder = await mkdtemp(join(tmpdir(), 'robust-remoting-'));
const nodes = [];
const errors = [];

beforeAll(async () => {
  const meta = new MemoryMeta();
  await initCluster(meta, { id: 'test', founder: 1, random: systemRandom });
  const logger = { ...silentLogger, error: (fields, message) => errors.push([message, fields]), child: () => logger };
  for (const id of [1, 2]) {
    const rocketmq = JSON.stringify({
      port: 0,
      remoting: { port: 0 },
      transactionCheckMs: 100,
      maxTransactionChecks: 1000,
    });
    const config = await configIn(folder, [
      `node.id=${id}`,
      `data=./${id}`,
      `brokers.rocketmq=${rocketmq}`,
      'access.anonymous=admin',
    ]);
    nodes.push(await startNode(config, { logger, wrapMeta: () => meta }));
  }
});

afterAll(async () => {
  for (const node of nodes) await node.stop();
  await rm(folder, { recursive: true, force: true });
});

function connect(node = 0) {
  const wire = new Wire(portOf(nodes[node], 'rocketmq-remoting'));
  onTestFinished(() => void wire.socket.destroy());
  return wire;
}

/** Creates the topic and returns one client per node, once both nodes know it. */
async function setUpTopic(topic) {
  const both = [connect(0), connect(1)];
  both[1].isBinary = true;
  await both[0].json(Request.UPDATE_AND_CREATE_TOPIC, { topic, readQueueNums: 2, writeQueueNums: 2 });
  await expect.poll(() => nodes[1].storage.topic(topic), POLL_OPTIONS).toBeDefined();
  return both;
}

const send = (wire, topic, body, values = {}, more = {}) =>
  wire.ask(Request.SEND_MESSAGE_V2, { a: 'makers', b: topic, e: 0, f: 0, i: properties(values), ...more }, body);

async function pull(wire, topic, queueOffset, more = {}) {
  const waiting = { sysFlag: 2, suspendTimeoutMillis: 30_000 };
  const fields = { consumerGroup: topic, topic, queueId: 0, queueOffset, maxMsgNums: 32, ...waiting, ...more };
  const { code, fields: position, body } = await wire.ask(Request.PULL_MESSAGE, fields);
  const messages = messagesIn(body);
  return { code, next: Number(position.nextBeginOffset), messages, bodies: messages.map((one) => one.body) };
}

const heartbeat = (wire, clientID, groupName, ...subscriptionDataSet) =>
  wire.json(Request.HEART_BEAT, {}, { clientID, consumerDataSet: [{ groupName, subscriptionDataSet }] });

test('messages from each kind of send are stored in request order, and can be pulled on the other node', async () => {
  const [one, two] = await setUpTopic('sends');
  const route = await two.json(Request.GET_ROUTEINFO_BY_TOPIC, { topic: 'sends' });
  expect(route.brokerDatas[0].brokerAddrs).toEqual({ 0: `127.0.0.1:${two.socket.remotePort}` });
  const waiting = pull(two, 'sends', 0);
  // on a new connection, the first request waits for the login and the others queue behind it
  const producer = connect();
  producer.oneWay(Request.SEND_MESSAGE, { topic: 'sends', queueId: 0 }, 'one way');
  const answers = await Promise.all([
    send(producer, 'sends', 'grüße', { UNIQ_KEY: 'AB12', TAGS: 't', KEYS: 'a b', WAIT: true, own: 'x' }, { h: -5 }),
    send(producer, 'sends', deflateSync('packed'), {}, { f: 0x301 }),
    producer.ask(Request.SEND_BATCH_MESSAGE, { b: 'sends', e: 0 }, batch(['b1', {}], ['b2', { TAGS: 'u' }])),
  ]);
  expect(answers.map(({ fields }) => `${fields.queueOffset} ${fields.msgId.length}`)).toEqual(['1 32', '2 32', '3 65']);
  expect((await waiting).bodies[0]).toBe('one way');
  const { bodies, messages } = await pull(one, 'sends', 0);
  expect(bodies).toEqual(['one way', 'grüße', 'packed', 'b1', 'b2']);
  expect(messages[1].properties).toEqual({
    CLUSTER: 'DefaultCluster',
    MSG_REGION: 'DefaultRegion',
    TRACE_ON: 'true',
    UNIQ_KEY: 'AB12',
    TAGS: 't',
    KEYS: 'a b',
    own: 'x',
  });
  expect(messages[1].flag).toBe(-5);
  expect(await pull(two, 'sends', 5, { sysFlag: 0 })).toMatchObject({ code: Status.PULL_NOT_FOUND, next: 5 });
  expect((await pull(two, 'sends', 99)).code).toBe(Status.PULL_OFFSET_MOVED);
  expect((await pull(two, 'sends', 0, { sysFlag: 4, subscription: 'u || v' })).bodies).toEqual(['b2']);
  const at = (timestamp, boundaryType) =>
    two.json(Request.SEARCH_OFFSET_BY_TIMESTAMP, { topic: 'sends', queueId: 0, timestamp, boundaryType });
  const late = Date.now() + 60_000;
  expect([await at(0), await at(late), await at(late, 'UPPER')].map(({ offset }) => offset)).toEqual(['0', '5', '4']);
});

test('a consumer can query its retry topic while its first heartbeat creates it', async () => {
  const wire = connect();
  const topic = '%RETRY%early';
  const query = () => wire.ask(Request.QUERY_CONSUMER_OFFSET, { consumerGroup: 'early', topic, queueId: 0 });
  expect((await query()).code).toBe(Status.TOPIC_NOT_EXIST);
  const [, { code }] = await Promise.all([heartbeat(wire, 'a', 'early', { topic }), query()]);
  expect(code).toBe(Status.QUERY_NOT_FOUND);
});

test('members, subscriptions, locks and offsets of a group are the same on both nodes', async () => {
  const [one, two] = await setUpTopic('group');
  const members = async (wire) =>
    (await wire.json(Request.GET_CONSUMER_LIST_BY_GROUP, { consumerGroup: 'group' })).consumerIdList.sort();
  const lock = async (wire, clientId, code = Request.LOCK_BATCH_MQ) => {
    const mqSet = [{ topic: 'group', brokerName: 'robustmq', queueId: 0 }];
    return (await wire.json(code, {}, { consumerGroup: 'group', clientId, mqSet })).lockOKMQSet?.length;
  };
  const sql = { topic: 'group', expressionType: 'SQL92', subString: 'n > 1', subVersion: 7 };
  await heartbeat(one, 'a', 'group', sql);
  for (const n of [1, 2]) await send(one, 'group', `n${n}`, { n });
  expect((await pull(two, 'group', 0, { expressionType: 'SQL92', subVersion: 7 })).bodies).toEqual(['n2']);
  one.brokerRequests.length = 0;
  await heartbeat(two, 'b', 'group', sql);
  await expect.poll(() => one.brokerRequests[0]?.code, POLL_OPTIONS).toBe(Request.NOTIFY_CONSUMER_IDS_CHANGED);
  expect([await members(one), await members(two)].join(' ')).toBe('a,b a,b');

  expect([await lock(one, 'a'), await lock(two, 'b'), await lock(two, 'a')]).toEqual([1, 0, 1]);
  const queue = { consumerGroup: 'group', topic: 'group', queueId: 0 };
  for (const commitOffset of [1, 2]) one.oneWay(Request.UPDATE_CONSUMER_OFFSET, { ...queue, commitOffset });
  await lock(one, 'a', Request.UNLOCK_BATCH_MQ);
  expect(await lock(two, 'b')).toBe(1);
  expect(await two.json(Request.QUERY_CONSUMER_OFFSET, queue)).toEqual({ offset: '2' });

  await one.ask(Request.INVOKE_BROKER_TO_RESET_OFFSET, { group: 'group', topic: 'group', timestamp: 0 });
  expect(await two.json(Request.QUERY_CONSUMER_OFFSET, queue)).toEqual({ offset: '0' });
  expect(two.brokerRequests.map(({ code }) => code)).toContain(Request.RESET_CONSUMER_CLIENT_OFFSET);
  one.socket.destroy();
  await expect.poll(() => members(two), POLL_OPTIONS).toEqual(['b']);
});

test('a producer on another node gets the check for a half message, and its commit takes effect', async () => {
  const [one, two] = await setUpTopic('half');
  await send(one, 'half', 'maybe', { TRAN_MSG: true, PGROUP: 'makers', UNIQ_KEY: 'C0FFEE' }, { f: 4 });
  one.socket.destroy();
  await two.json(Request.HEART_BEAT, {}, { clientID: 'p', producerDataSet: [{ groupName: 'makers' }] });
  await expect.poll(() => two.brokerRequests[0]?.code, POLL_OPTIONS).toBe(Request.CHECK_TRANSACTION_STATE);
  expect(messagesIn(two.brokerRequests[0].body)).toMatchObject([{ body: 'maybe', properties: { PGROUP: 'makers' } }]);
  expect((await pull(two, 'half', 0, { sysFlag: 0 })).bodies).toEqual([]);
  two.oneWay(Request.END_TRANSACTION, { ...two.brokerRequests[0].fields, commitOrRollback: 8 });
  expect((await pull(two, 'half', 0)).messages).toMatchObject([
    { body: 'maybe', properties: { PGROUP: 'makers', REAL_TOPIC: 'half' } },
  ]);
});

test('a message that is sent back too often is dead-lettered', async () => {
  const [one, two] = await setUpTopic('back');
  await send(one, 'back', 'poison');
  const [{ locator }] = (await pull(two, 'back', 0)).messages;
  await two.json(Request.CONSUMER_SEND_MSG_BACK, {
    group: 'g',
    originTopic: 'back',
    offset: locator,
    maxReconsumeTimes: 0,
  });
  const { messages } = await pull(two, '%DLQ%g', 0, { consumerGroup: 'reader' });
  expect(messages).toMatchObject([{ body: 'poison', topic: '%DLQ%g', properties: { RETRY_TOPIC: 'back' } }]);
});

test('a delayed message and its retry carry their delay levels', async () => {
  const [one, two] = await setUpTopic('level');
  await send(one, 'level', 'later', { DELAY: 1, UNIQ_KEY: 'AB' });
  const [{ locator, properties: first }] = (await pull(two, 'level', 0)).messages;
  expect(first).toMatchObject({ DELAY: '1', REAL_TOPIC: 'level', REAL_QID: '0' });
  await two.json(Request.CONSUMER_SEND_MSG_BACK, { group: 'r', originTopic: 'level', offset: locator, delayLevel: 1 });
  const [{ properties: second }] = (await pull(two, '%RETRY%r', 0)).messages;
  expect(second).toMatchObject({ DELAY: '1', REAL_TOPIC: '%RETRY%r', RETRY_TOPIC: 'level', ORIGIN_MESSAGE_ID: 'AB' });
});

test("the cluster's name has a route, although it is not a topic", async () => {
  const { brokerDatas } = await connect().json(Request.GET_ROUTEINFO_BY_TOPIC, { topic: 'DefaultCluster' });
  expect(brokerDatas).toMatchObject([{ cluster: 'DefaultCluster', brokerName: 'robustmq' }]);
  expect(nodes[0].storage.topic('DefaultCluster')).toBeUndefined();
});

test('a reply from any node reaches only the connection that sent the request', async () => {
  const [requester, replier] = await setUpTopic('asks');
  const impostor = connect(1);
  await send(impostor, 'asks', 'other', { REPLY_TO_CLIENT: 'me', CORRELATION_ID: 'guess' });
  const address = { REPLY_TO_CLIENT: 'me', CORRELATION_ID: 'c1' };
  await send(requester, 'asks', 'ping', address);
  await requester.json(Request.HEART_BEAT, {}, { clientID: 'me' });
  await send(requester, 'asks', 'forwarded', { REPLY_TO_CLIENT: 'another', CORRELATION_ID: 'c2' });
  const reply = async (values, body = 'pong') =>
    (await replier.ask(Request.SEND_REPLY_MESSAGE_V2, { i: properties(values) }, body)).code;
  const largest = Buffer.alloc(4 << 20, 'x');
  expect(await reply(address, Buffer.alloc(largest.length + 1))).toBe(Status.MESSAGE_ILLEGAL);
  expect(await reply({ ...address, more: 'x'.repeat(32_000) })).toBe(Status.MESSAGE_ILLEGAL);
  expect(await reply({})).toBe(Status.MESSAGE_ILLEGAL);
  expect([await reply(address, largest), await reply(address)]).toEqual([Status.SUCCESS, Status.SUCCESS]);
  // a response arrives after everything that was pushed before it
  for (const wire of [requester, impostor]) await wire.json(Request.GET_BROKER_CLUSTER_INFO);
  expect(requester.brokerRequests.map(({ code, body }) => [code, body.equals(largest)])).toEqual([
    [Request.PUSH_REPLY_MESSAGE_TO_CLIENT, true],
  ]);
  expect(impostor.brokerRequests).toEqual([]);
  for (const wire of [requester, impostor]) wire.socket.destroy();
  await expect.poll(() => reply(address), POLL_OPTIONS).toBe(Status.SYSTEM_ERROR);
});

test('messages are found by key and by id, also in the queues of another node', async () => {
  const [one, two] = await setUpTopic('keys');
  for (const e of [0, 1]) await send(one, 'keys', `in ${e}`, { KEYS: `order k${e}`, UNIQ_KEY: `ID${e}` }, { e });
  const find = async (key, more) => {
    const { code, body } = await two.ask(Request.QUERY_MESSAGE, { topic: 'keys', key, maxNum: 32, ...more });
    return code === Status.SUCCESS
      ? messagesIn(body)
          .map((message) => message.body)
          .sort()
      : code;
  };
  expect(await find('order')).toEqual(['in 0', 'in 1']);
  expect(await find('ID1', { _UNIQUE_KEY_QUERY: true })).toEqual(['in 1']);
  expect(await find('orde')).toBe(Status.QUERY_NOT_FOUND);
});

test('a producer creates a topic by sending to any queue of the template', async () => {
  const wire = connect();
  expect((await wire.ask(Request.GET_ROUTEINFO_BY_TOPIC, { topic: 'fresh' })).code).toBe(Status.TOPIC_NOT_EXIST);
  const [{ writeQueueNums }] = (await wire.json(Request.GET_ROUTEINFO_BY_TOPIC, { topic: 'TBW102' })).queueDatas;
  expect((await send(wire, 'fresh', 'x', {}, { c: 'TBW102', d: 4, e: writeQueueNums - 1 })).code).toBe(Status.SUCCESS);
});

test('invalid requests get an explanation, and a malformed frame closes the connection', async () => {
  const [wire] = await setUpTopic('wrong');
  errors.length = 0;
  expect(await send(wire, 'wrong', 'x', { DELAY: 'soon' })).toMatchObject({ code: Status.MESSAGE_ILLEGAL });
  expect(await send(wire, 'wrong', 'x', {}, { f: 1 })).toMatchObject({ code: Status.MESSAGE_ILLEGAL });
  expect(await send(wire, 'wrong', 'x', {}, { e: 'x' })).toMatchObject({ remark: 'e must be an integer' });
  expect((await wire.ask(9999)).code).toBe(Status.REQUEST_CODE_NOT_SUPPORTED);
  const names = 'topic b group groupName consumerGroup producerGroup originTopic msgId'.split(' ');
  const numbers = 'queueId e queueOffset offset commitOffset timestamp maxMsgNums readQueueNums writeQueueNums'.split(
    ' ',
  );
  const malformedBody = { clientID: 'c', consumerDataSet: [null, { groupName: 5 }], mqSet: [{}], subscriptionData: {} };
  for (const [name, number] of [[], ['wrong', -9], ['a b', 0]])
    for (const code of Object.values(Request)) {
      const fields = [...names.map((each) => [each, name]), ...numbers.map((each) => [each, number])];
      if (code === Request.DELETE_TOPIC_IN_BROKER) continue;
      const { remark = '' } = await wire.ask(code, Object.fromEntries(fields), malformedBody);
      expect(remark, `request ${code}`).not.toContain('internal error in the broker');
    }
  expect(errors).toEqual([]);
  wire.socket.write('GET / HTTP/1.1\r\n\r\n');
  await wire.closed;
});

test('each request is checked with the credentials that it carries', async () => {
  const [wire] = await setUpTopic('secret');
  const user = (method, body) =>
    fetch(`${urlOf(nodes[0])}/api/v1/users/ann`, { method, headers: { 'content-type': 'application/json' }, body });
  expect((await user('PUT', JSON.stringify({ role: 'read', password: 'a long password' }))).ok).toBe(true);
  const status = async (AccessKey) => {
    wire.credentials = { AccessKey };
    return [(await pull(wire, 'secret', 0, { sysFlag: 0 })).code, (await send(wire, 'secret', 'x')).code];
  };
  expect(await status('ann:a long password')).toEqual([Status.PULL_NOT_FOUND, Status.NO_PERMISSION]);
  expect(await status('ann:wrong')).toEqual([Status.NO_PERMISSION, Status.NO_PERMISSION]);
});
