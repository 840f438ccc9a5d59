// What each sample holds: `write` stores it, `holds` proves it. Times, offsets and ids that the node chose are in `expected`.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { eventually, PASSWORDS, require } from './nodes.mjs';

const range = (from, to) => Array.from({ length: to - from }, (_, i) => from + i);
const noise = (seed) => createHash('sha256').update(`${seed}`).digest();
const valuesOf = (lines) => lines.map((line) => line.split(' ')[6]);
/** Only a single node's samples have schemas. */
const isAlone = (node) => node.id === 0;
const failureOf = (promise) =>
  promise.then(
    () => 'no failure',
    (error) => error.status ?? error.message,
  );

/** Open transactions and held messages of the samples have run out this long after they were written. */
export const RUNS_OUT_MS = 120_000;
/** The furthest that a message can be delayed is ten years. */
const FAR = '2036-12-01T08:00:00.000Z';
const comparedAt = (node) => [
  'orders',
  'moved',
  'sensors',
  'mqtt',
  'jobs',
  'jobs.failed',
  'work',
  'parcels',
  ...(isAlone(node) ? ['readings'] : []),
];

const READING = {
  type: 'object',
  required: ['celsius'],
  properties: { celsius: { type: 'number' } },
  additionalProperties: false,
};
const SCHEMAS = [
  ['readings-value', 'JSON', JSON.stringify(READING)],
  [
    'readings-value',
    'JSON',
    JSON.stringify({ ...READING, properties: { ...READING.properties, room: { type: 'string' } } }),
  ],
  ['people-value', 'AVRO', '{"type":"record","name":"Person","fields":[{"name":"name","type":"string"}]}'],
  ['money', 'PROTOBUF', 'syntax = "proto3";\npackage shop;\nmessage Money { int64 cents = 1; }\n'],
];

/** What the node answers to these is compared field by field. New fields may come. */
const answersAt = (node) => [
  '/api/v1/users',
  '/api/v1/rules',
  '/api/v1/quotas',
  '/api/bindings',
  ...(isAlone(node) ? ['/subjects', '/schemas', '/config/people-value'] : []),
];

/** @returns what the node serves at the end. It leaves a transaction open: kill the node next. */
export async function write(node) {
  const post = (path, body) => node.http('POST', path, body);
  const topic = (name, settings = {}) => post('/api/v1/topics', { name, settings });

  await node.http('PUT', '/api/v1/users/billing', { role: 'read', password: PASSWORDS.billing });
  await node.http('PUT', '/api/v1/users/meter-7', { role: 'none', password: PASSWORDS['meter-7'] });
  await post('/api/v1/rules', {
    effect: 'allow',
    user: 'meter-7',
    operations: ['write'],
    resource: 'mqtt-topic',
    name: 'sensors/%u/#',
  });
  await post('/api/v1/rules', {
    effect: 'deny',
    user: 'billing',
    operations: ['read'],
    resource: 'topic',
    name: 'ledger',
  });
  await node.http('PUT', '/api/v1/quotas', { user: 'meter-7', bytesIn: 1_000_000 });

  if (isAlone(node)) {
    for (const [subject, schemaType, schema] of SCHEMAS)
      await eventually(() => post(`/subjects/${subject}/versions`, { schemaType, schema }), 120_000);
    await node.http('PUT', '/config/people-value', { compatibility: 'FULL_TRANSITIVE' });
    await topic('readings', { valueSchema: 'readings-value' });
    await post('/api/v1/topics/readings/records', {
      records: [{ value: '{"celsius":21}' }, { value: '{"celsius":19,"room":"hall"}' }],
    });
  }

  await topic('orders', { shards: 3 });
  await topic('ledger', { shards: 2 });
  await topic('jobs', { deadLetterTopic: 'jobs.failed', maxDeliveries: 7 });
  for (const name of ['table', 'moved', 'deleted', 'reminders', 'overdue']) await topic(name);
  const kafka = node.kafka();
  const producer = kafka.producer({ idempotent: true });
  await producer.connect();
  for (const round of range(0, 30)) {
    const messages = range(round * 40, round * 40 + 40).map((i) => ({
      partition: i % 3,
      key: i % 7 === 0 ? null : `order-${i}`,
      value: i % 11 === 0 ? null : i % 13 === 0 ? '' : `order ${i} grüße ${'.'.repeat(i % 500)}`,
      headers:
        i % 5 === 0
          ? {
              trace: noise(i)
                .subarray(0, 6)
                .map((byte) => byte | 0x80),
              region: 'eu',
            }
          : {},
      timestamp: `${1_700_000_000_000 + i * 1000}`,
    }));
    await producer.send({ topic: 'orders', messages, compression: round % 3 === 2 ? 1 : 0 });
  }
  for (const [i, codec] of ['lz4', 'snappy', 'zstd'].entries())
    await node.kcat(['-P', '-t', 'orders', '-p', `${i}`, '-z', codec], {
      input: range(0, 50)
        .map((n) => `${codec} ${n} ${'.'.repeat(99)}\n`)
        .join(''),
    });
  for (const round of range(0, 20))
    await producer.send({
      topic: 'table',
      messages: range(0, 30).map((i) => ({ key: `row-${i}`, value: `${round}${'.'.repeat(300)}` })),
    });
  for (const round of range(0, 10)) {
    if (round === 5)
      await node.http('PATCH', '/api/v1/topics/moved', { settings: { engine: 'second' }, allowWeakerDurability: true });
    await producer.send({
      topic: 'moved',
      messages: range(0, 50).map((i) => ({ value: `${round}-${i}${'.'.repeat(400)}` })),
    });
  }
  await producer.send({ topic: 'deleted', messages: [{ value: 'gone' }] });
  // the producer may make it again with its next request for metadata
  await node.http('DELETE', '/api/v1/topics/deleted');
  const admin = kafka.admin();
  await admin.connect();
  await admin.fetchTopicOffsets('orders');
  await admin.deleteTopicRecords({ topic: 'orders', partitions: [{ partition: 2, offset: '25' }] });
  await eventually(async () => {
    const consumer = kafka.consumer({ groupId: 'invoices' });
    await consumer.connect();
    await consumer.subscribe({ topics: ['orders'] });
    await consumer.run({ autoCommit: false, eachMessage: async () => {} });
    await consumer.commitOffsets(
      [100, 200, 300].map((offset, partition) => ({
        topic: 'orders',
        partition,
        offset: `${offset}`,
        metadata: `note ${partition}`,
      })),
    );
    await consumer.disconnect();
  }, 120_000);

  const mqtt = (...words) => node.mosquitto('pub', ['-q', '1', ...words]);
  await mqtt('-r', '-t', 'state/door', '-m', 'open');
  await mqtt('-r', '-t', 'state/door', '-m', 'shut');
  await mqtt('-r', '-t', 'state/gone', '-m', 'soon');
  await mqtt('-r', '-t', 'state/gone', '-n');
  await mqtt(
    '-r',
    '-t',
    'state/küche',
    '-m',
    '{"on":true}',
    '-V',
    '5',
    '-D',
    'publish',
    'content-type',
    'application/json',
    '-D',
    'publish',
    'user-property',
    'by',
    'hand',
  );
  await node.mosquitto('sub', ['-c', '-i', 'display', '-q', '1', '-t', 'sensors/#', '-E']);
  await node.mosquitto('sub', [
    '-c',
    '-i',
    'archiver',
    '-q',
    '2',
    '-t',
    'sensors/+/alarm',
    '-E',
    '-V',
    '5',
    '-x',
    '4294967295',
  ]);
  await node.mosquitto('pub', ['-q', '1', '-t', 'sensors/meter-7/watts', '-l'], {
    user: 'meter-7',
    input: range(0, 10)
      .map((i) => `${i}\n`)
      .join(''),
  });
  const display = node.mqtt({ clientId: 'display', clean: false });
  let seen = 0;
  display.on('message', () => seen++);
  await eventually(() => assert.equal(seen, 10));
  await display.endAsync();
  await node.mosquitto('pub', ['-q', '1', '-t', 'sensors/meter-7/watts', '-l'], {
    user: 'meter-7',
    input: range(10, 110)
      .map((i) => `${i}\n`)
      .join(''),
  });
  await node.mosquitto('pub', ['-q', '2', '-t', 'sensors/meter-7/alarm', '-l'], {
    user: 'meter-7',
    input: 'hot\ncold\n',
  });

  await post('/api/v1/topics/reminders/later', {
    at: FAR,
    records: [{ key: 'order-7', value: 'by HTTP', headers: [{ key: 'region', value: 'eu' }] }],
  });
  await post('/api/v1/topics/reminders/later', {
    cron: '30 8 29 2 *',
    timeZone: 'Europe/Berlin',
    records: [{ value: 'by cron' }],
  });
  const { scheduled } = await post('/api/v1/topics/reminders/later', { at: FAR, records: [{ value: 'cancelled' }] });
  await node.http('DELETE', `/api/v1/topics/reminders/later/${scheduled[0].id}`);
  await node.kcat(['-P', '-t', 'later', '-H', 'robust.to=reminders', '-H', `robust.at=${FAR}`], {
    input: 'by Kafka\n',
  });
  await mqtt('-t', 'lamps/hall', '-m', 'by MQTT', '-V', '5', '-D', 'publish', 'user-property', 'robust.at', FAR);

  const channel = await node.amqp();
  await channel.assertExchange('events', 'topic');
  await channel.assertQueue('work', { arguments: { 'x-max-length': 1000 } });
  await channel.bindQueue('work', 'events', 'order.*');
  for (const i of range(0, 10))
    channel.publish('events', 'order.new', Buffer.from(`work ${i}`), {
      persistent: true,
      messageId: `id-${i}`,
      contentType: 'text/plain',
      headers: { n: i, list: ['a', true] },
    });
  await channel.waitForConfirms();
  for (const i of range(0, 5)) {
    const message = await channel.get('work');
    if (i !== 1 && i !== 4) channel.ack(message);
  }
  const shop = await node.amqp('shop');
  await shop.assertQueue('urgent', { maxPriority: 3 });
  for (const priority of [1, 3, 2]) shop.sendToQueue('urgent', Buffer.from(`priority ${priority}`), { priority });
  await shop.waitForConfirms();

  const sender = new (require('rocketmq-client-nodejs').Producer)(node.rocketmq());
  await sender.startup();
  for (const i of range(0, 6))
    await sender.send({
      topic: 'parcels',
      tag: 'sent',
      keys: [`k${i}`],
      messageGroup: 'one',
      properties: new Map([['region', 'eu']]),
      body: Buffer.from(`parcel ${i}`),
    });
  const courier = await courierAt(node);
  for (const _ of range(0, 2)) await eventually(async () => courier.ack((await courier.receive(1))[0]));

  const ledger = (value) => ({ topic: 'ledger', messages: [0, 1].map((partition) => ({ partition, value })) });
  const offsets = (offset) => ({
    consumerGroupId: 'bookkeeping',
    topics: [{ topic: 'orders', partitions: [{ partition: 0, offset }] }],
  });
  const begin = async (transactionalId, value, offset) => {
    const own = kafka.producer({
      transactionalId,
      maxInFlightRequests: 1,
      idempotent: true,
      transactionTimeout: RUNS_OUT_MS,
    });
    await own.connect();
    const transaction = await own.transaction();
    await transaction.send(ledger(value));
    await transaction.sendOffsets(offsets(offset));
    return transaction;
  };
  await (await begin('commits', 'committed', '11')).commit();
  await (await begin('aborts', 'aborted', '22')).abort();

  // what follows runs out
  await node.http('PATCH', '/api/v1/queues/workers', { from: 'earliest', visibilityMs: RUNS_OUT_MS });
  await post('/api/v1/topics/jobs/records', { records: range(0, 20).map((i) => ({ value: `job-${i}` })) });
  const { messages } = await post('/api/v1/queues/workers/receive', { topic: 'jobs', max: 10, waitMs: 5000 });
  const settle = (outcome, ...places) =>
    post('/api/v1/queues/workers/settle', { outcome, receipts: places.map((i) => messages[i].receipt) });
  await settle('accept', 0, 1, 2, 3, 4, 7);
  await settle('reject', 5);
  await settle('release', 6);
  await post('/api/v1/topics/overdue/later', { delay: RUNS_OUT_MS, records: [{ value: 'due-while-down' }] });
  await begin('stays-open', 'open', '33');
  await producer.send(ledger('behind'));

  // acknowledgements of AMQP and MQTT are stored a moment after they came
  await sleep(8000);
  const expected = { records: {}, answers: {} };
  for (const name of [...comparedAt(node), 'table']) expected.records[name] = await node.records(name);
  expected.records.ledger = await node.records('ledger', 'read_uncommitted');
  for (const path of answersAt(node)) expected.answers[path] = await node.http('GET', path);
  expected.later = (await node.http('GET', '/api/v1/later')).messages.filter((each) => each.topic !== 'overdue');
  expected.topics = {};
  for (const { name } of (await node.http('GET', '/api/v1/topics')).topics) {
    const { id, shards } = await node.http('GET', `/api/v1/topics/${name}`);
    expected.topics[name] = { id, shards: shards.length ?? shards };
  }
  assert.deepEqual(
    valuesOf(await node.records('ledger')),
    ['committed', 'committed'],
    'the transaction is no longer open',
  );
  return expected;
}

/** @param promise runs a check by its name. Those that only read come first. */
export async function holds(node, expected, promise) {
  const post = (path, body) => node.http('POST', path, body);

  await promise('topics have their ids and shards, and what was deleted stays away', async () => {
    if ('deleted' in expected.topics) assert.deepEqual(await node.records('deleted'), []);
    else assert.equal(await failureOf(node.http('GET', '/api/v1/topics/deleted')), 404);
    for (const [name, topic] of Object.entries(expected.topics)) {
      const { id, shards } = await node.http('GET', `/api/v1/topics/${name}`);
      assert.deepEqual({ id, shards: shards.length ?? shards }, topic);
    }
  });
  for (const name of comparedAt(node))
    await promise(`each record of ${name} is served as before`, async () =>
      sameLines(await node.records(name), expected.records[name]),
    );
  await promise('a compacted topic has the newest record of each key', async () => {
    const newest = (lines) => [...new Map(lines.map((line) => [line.split(' ')[4], line])).values()].sort();
    sameLines(newest(await node.records('table')), newest(expected.records.table));
  });
  await promise('a record is found by its time', async () => {
    assert.match(await node.kcat(['-Q', '-t', `orders:0:${1_700_000_000_000 + 600 * 1000}`]), /offset 200\s*$/);
  });

  await promise('of three transactions only the committed one counts, and the open one holds nobody up', async () => {
    await eventually(async () =>
      assert.deepEqual(valuesOf(await node.records('ledger')), ['committed', 'behind', 'committed', 'behind']),
    );
    sameLines(await node.records('ledger', 'read_uncommitted'), expected.records.ledger);
  });
  await promise('groups have their offsets, also those of a transaction', async () => {
    const admin = node.kafka().admin();
    await admin.connect();
    const offsets = async (groupId) =>
      (await admin.fetchOffsets({ groupId, topics: ['orders'] }))[0].partitions
        .map(({ partition, offset, metadata }) => `${partition} ${offset} ${metadata ?? ''}`.trim())
        .sort();
    assert.deepEqual(await offsets('invoices'), ['0 100 note 0', '1 200 note 1', '2 300 note 2']);
    assert.deepEqual(await offsets('bookkeeping'), ['0 11', '1 -1', '2 -1']);
    await admin.disconnect();
  });

  for (const path of answersAt(node))
    await promise(`GET ${path} answers as before`, async () =>
      assert.deepEqual(asFarAs(expected.answers[path], await node.http('GET', path)), expected.answers[path]),
    );
  await promise('users log in with their passwords, and rules hold', async () => {
    for (const mechanism of ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'])
      assert.equal(
        await node.kcat(['-C', '-t', 'jobs', '-o', 'beginning', '-c', '1'], { user: 'billing', mechanism }),
        'job-0\n',
      );
    assert.equal(await failureOf(node.http('GET', '/api/v1/topics', undefined, 'nobody')), 401);
    assert.equal(await failureOf(node.http('GET', '/api/v1/topics/ledger/records', undefined, 'billing')), 403);
    const meter = node.mqtt({ protocolVersion: 5, username: 'meter-7', password: PASSWORDS['meter-7'] });
    await once(meter, 'connect');
    assert.match(await failureOf(meter.publishAsync('sensors/meter-8/watts', '0', { qos: 1 })), /Not authorized/);
    await meter.endAsync();
  });
  if (isAlone(node))
    await promise('a topic refuses what does not fit its schema', async () => {
      assert.equal(
        await failureOf(post('/api/v1/topics/readings/records', { records: [{ value: '{"celsius":"warm"}' }] })),
        422,
      );
      await post('/api/v1/topics/readings/records', { records: [{ value: '{"celsius":1,"room":"cellar"}' }] });
      const { id } = await post('/subjects/new/versions', { schema: '"long"' });
      assert.ok(
        expected.answers['/schemas'].every((each) => each.id !== id),
        `the id ${id} was given out again`,
      );
    });

  await promise('delayed messages wait, and the one that fell due is delivered once', async () => {
    // the next time of a cron message moves on
    const timeless = (messages) =>
      messages.map((each) => (each.cron ? { ...each, dueAt: 0 } : each)).sort((a, b) => (a.id < b.id ? -1 : 1));
    await eventually(async () => {
      const got = timeless((await node.http('GET', '/api/v1/later')).messages);
      assert.deepEqual(asFarAs(timeless(expected.later), got), timeless(expected.later));
      assert.deepEqual(valuesOf(await node.records('overdue')), ['due-while-down']);
    });
  });

  await promise('retained messages are there, with their properties', async () => {
    const client = node.mqtt({ protocolVersion: 5 });
    const got = [];
    client.on('message', (name, payload, { retain, properties }) =>
      got.push([name, payload, retain, properties?.contentType, properties?.userProperties?.by].join(' ').trim()),
    );
    await once(client, 'connect');
    await client.subscribeAsync('state/#', { qos: 1 });
    await settled(got, 2);
    await client.endAsync();
    assert.deepEqual(got.sort(), ['state/door shut true', 'state/küche {"on":true} true application/json hand']);
  });
  await promise('kept sessions get what they missed, no more, and are still subscribed', async () => {
    const resume = async (options) => {
      const [client, got] = [node.mqtt({ ...options, clean: false }), []];
      client.on('message', (name, payload, { qos }) => got.push(`${name.split('/')[2]} ${payload} ${qos}`));
      assert.ok((await once(client, 'connect'))[0].sessionPresent, `the session of ${options.clientId} is gone`);
      return [client, got];
    };
    const [display, shown] = await resume({ clientId: 'display' });
    const [archiver, archived] = await resume({ clientId: 'archiver', protocolVersion: 5 });
    await node.mosquitto('pub', ['-q', '2', '-t', 'sensors/meter-7/alarm', '-m', 'new'], { user: 'meter-7' });
    await Promise.all([settled(shown, 103), settled(archived, 3)]);
    await Promise.all([display.endAsync(), archiver.endAsync()]);
    const of = (name) => shown.filter((line) => line.startsWith(name));
    sameLines(
      [...of('watts'), ...of('alarm')],
      [...range(10, 110).map((i) => `watts ${i} 1`), 'alarm hot 1', 'alarm cold 1', 'alarm new 1'],
    );
    assert.deepEqual(archived, ['alarm hot 2', 'alarm cold 2', 'alarm new 2']);
  });

  await promise('a queue delivers what was unfinished, and knows how often it has', async () => {
    const got = [];
    await eventually(async () => {
      const { messages } = await post('/api/v1/queues/workers/receive', { topic: 'jobs', max: 100, waitMs: 500 });
      got.push(...messages);
      assert.ok(got.length >= 13, `only ${got.map(({ value }) => value)}`);
    });
    const lines = got.sort((a, b) => a.offset - b.offset).map(({ value, deliveries }) => `${value} ${deliveries}`);
    assert.deepEqual(lines, [...[6, 8, 9].map((i) => `job-${i} 2`), ...range(10, 20).map((i) => `job-${i} 1`)]);
    assert.equal((await node.http('GET', '/api/v1/queues/workers')).settings.visibilityMs, RUNS_OUT_MS);
    const { letters } = await node.http('GET', '/api/v1/dead-letters/jobs.failed');
    assert.deepEqual(
      letters.map(({ history: { topic, offset, reason } }) => `${topic} ${offset} ${reason}`),
      ['jobs 5 rejected'],
    );
  });

  await promise('AMQP has its exchange, binding, queues and unacknowledged messages', async () => {
    const drain = async (channel, queue) => {
      const all = [];
      for (;;) {
        const message = await channel.get(queue, { noAck: true });
        if (!message) return all;
        all.push(message);
      }
    };
    const channel = await node.amqp();
    await channel.assertExchange('events', 'topic');
    await channel.assertQueue('work', { arguments: { 'x-max-length': 1000 } });
    channel.publish('events', 'order.new', Buffer.from('work 10'), {
      messageId: 'id-10',
      contentType: 'text/plain',
      headers: { n: 10, list: ['a', true] },
    });
    await channel.waitForConfirms();
    assert.deepEqual(
      (await drain(channel, 'work')).map(({ content, fields, properties: { messageId, contentType, headers } }) => [
        `${content}`,
        fields.exchange,
        fields.routingKey,
        messageId,
        contentType,
        headers.n,
        headers.list,
      ]),
      [1, ...range(4, 11)].map((i) => [`work ${i}`, 'events', 'order.new', `id-${i}`, 'text/plain', i, ['a', true]]),
    );
    const shop = await node.amqp('shop');
    assert.deepEqual(
      (await drain(shop, 'urgent')).map(({ content }) => `${content}`),
      ['priority 3', 'priority 2', 'priority 1'],
    );
    await Promise.all([channel, shop].map(({ connection }) => new Promise((done) => connection.close(done))));
  });

  await promise('a group of RocketMQ gets what it has not acknowledged', async () => {
    const courier = await courierAt(node);
    const got = [];
    await eventually(async () => {
      for (const { body, tag, keys, properties } of await courier.receive(10))
        got.push(`${body} ${tag} ${keys} ${properties.get('region')}`);
      assert.ok(got.length >= 4, `only ${got}`);
    });
    await courier.shutdown();
    assert.deepEqual(
      got,
      range(2, 6).map((i) => `parcel ${i} sent k${i} eu`),
    );
  });

  await promise('new records follow the old ones, also in a transaction of a known id', async () => {
    const producer = node.kafka().producer({ transactionalId: 'stays-open', maxInFlightRequests: 1, idempotent: true });
    await producer.connect();
    const transaction = await producer.transaction();
    const [{ baseOffset }] = await transaction.send({ topic: 'orders', messages: [{ partition: 1, value: 'new' }] });
    await transaction.commit();
    await producer.disconnect();
    // a restore leaves a gap
    assert.match(baseOffset, node.isRestored ? /^\d{6,}$/ : /^450$/);
    await eventually(async () =>
      assert.equal(await node.kcat(['-C', '-t', 'orders', '-p', '1', '-o', '450', '-e']), 'new\n'),
    );
  });
}

function courierAt(node) {
  const options = {
    ...node.rocketmq(),
    consumerGroup: 'couriers',
    subscriptions: new Map([['parcels', '*']]),
    awaitDuration: 1000,
  };
  return eventually(async () => {
    const courier = new (require('rocketmq-client-nodejs').SimpleConsumer)(options);
    await courier.startup();
    return courier;
  });
}

/** Until there are so many, and a moment for any that should not come. */
async function settled(list, count) {
  await eventually(() => assert.ok(list.length >= count), 20_000).catch(() => {});
  await sleep(300);
}

function sameLines(got, expected) {
  const at = range(0, Math.max(got.length, expected.length)).find((i) => got[i] !== expected[i]);
  if (at !== undefined)
    throw new Error(
      `${got.length} for ${expected.length}; number ${at} is ${got[at]?.slice(0, 70)}, and was ${expected[at]?.slice(0, 70)}`,
    );
}

/** `got` without the fields that `model` does not have. */
function asFarAs(model, got) {
  if (Array.isArray(model) && Array.isArray(got)) return got.map((each, i) => asFarAs(model[i], each));
  if (typeof model !== 'object' || typeof got !== 'object' || model === null || got === null) return got;
  return Object.fromEntries(Object.keys(model).map((key) => [key, asFarAs(model[key], got[key])]));
}
