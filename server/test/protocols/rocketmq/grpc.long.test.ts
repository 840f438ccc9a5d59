/**
 * Tests RocketMQ's gRPC protocol on a complete node, with Apache's Node client and with requests that real clients
 * never send.
 */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { credentials } from '@grpc/grpc-js';
import { Producer, SimpleConsumer } from 'rocketmq-client-nodejs';
import { expect, test } from 'vitest';
import { rawClient } from '../../../../brokers/rocketmq/test/grpc/apache.ts';
import { portOf, withNode } from '../../support/node-fixture.ts';

const ROCKETMQ_SETTINGS = {
  port: 0,
  remoting: { port: 0 },
  transactionCheckMs: 100,
  maxTransactionChecks: 1000,
  maxMessageBytes: 1000,
};
const setsOf = (more) => [`brokers.rocketmq=${JSON.stringify({ ...ROCKETMQ_SETTINGS, ...more })}`];
const COMMIT = 1;
const logger = { info() {}, warn() {}, error() {} };
const [topic, group] = [{ name: 't' }, { name: 'g' }];
const QUEUE = { group, messageQueue: { topic }, invisibleDuration: { seconds: 600 } };
const message = (system, more) => ({
  topic,
  body: Buffer.from('b'),
  systemProperties: { messageId: 'ID', ...system },
  ...more,
});

test('the Node client sends, receives and acknowledges; the broker asks it for the outcome of a transaction left open', () =>
  withNode({ sets: setsOf() }, async (node) => {
    const broker = {
      endpoints: `127.0.0.1:${portOf(node, 'rocketmq')}`,
      namespace: '',
      requestTimeout: 50_000,
      logger,
    };
    const producer = new Producer({ ...broker, topic: 't', checker: { check: async () => COMMIT } });
    const consumer = new SimpleConsumer({ ...broker, consumerGroup: 'g', subscriptions: new Map([['t', 'a || b']]) });
    await producer.startup();
    await consumer.startup();
    const send = (body, more, transaction) =>
      producer.send({ topic: 't', tag: 'a', body: Buffer.from(body), ...more }, transaction);
    const next = async () => (await consumer.receive(1, 600_000))[0] ?? next();
    try {
      await send('filtered out', { tag: 'c' });
      const fields = { keys: ['k', 'l'], messageGroup: 'one', properties: new Map([['size', 'groß']]) };
      const { messageId } = await send('first', fields);
      const first = await next();
      expect(first).toMatchObject({ ...fields, messageId, tag: 'a', body: Buffer.from('first'), deliveryAttempt: 1 });
      expect(first.corrupted).toBeUndefined();
      await consumer.changeInvisibleDuration(first, 1);
      const again = await next();
      expect(again).toMatchObject({ messageId, deliveryAttempt: 2 });
      await expect(consumer.ack(first)).rejects.toMatchObject({ code: 40_013 });
      await consumer.ack(again);

      const deliveryTimestamp = new Date(Date.now() + 50);
      await send('delayed', { deliveryTimestamp });
      expect(await next()).toMatchObject({ body: Buffer.from('delayed'), deliveryTimestamp });
      await send('checked', {}, producer.beginTransaction());
      expect(`${(await next()).body}`).toBe('checked');
    } finally {
      await Promise.all([producer.shutdown(), consumer.shutdown()]);
    }
  }));

test("a push consumer gets its settings and one assignment, and can dead-letter a message; invalid requests get RocketMQ's codes", () =>
  withNode({ sets: setsOf() }, async (node) => {
    const client = rawClient(portOf(node, 'rocketmq'));
    await client.call('QueryRoute', { topic });
    const telemetry = client.telemetry();
    telemetry.write({ settings: { clientType: 'PUSH_CONSUMER', subscription: { group } } });
    expect((await once(telemetry, 'data'))[0].settings).toMatchObject({
      subscription: { group, fifo: false, receiveBatchSize: 512 },
      backoffPolicy: { maxAttempts: 17, customizedBackoff: {} },
    });
    expect((await client.call('QueryAssignment', { topic, group })).assignments).toMatchObject([
      { messageQueue: { id: -1 } },
    ]);

    const send = (...messages) => client.code('SendMessage', { messages });
    expect(await send(message({ bodyEncoding: 'GZIP' }, { body: gzipSync('packed') }))).toBe('OK');
    const [{ systemProperties }] = (await client.receive({ ...QUEUE, autoRenew: true })).messages;
    const forward = { topic, group, receiptHandle: systemProperties.receiptHandle };
    for (const _ of ['once', 'again']) expect(await client.code('ForwardMessageToDeadLetterQueue', forward)).toBe('OK');
    const dead = { name: '%DLQ%g' };
    await client.call('QueryRoute', { topic: dead });
    expect(
      (await client.receive({ ...QUEUE, group: { name: 'h' }, messageQueue: { topic: dead } })).messages,
    ).toMatchObject([
      { body: Buffer.from('packed'), systemProperties: { deadLetterQueue: { topic: 't', messageId: 'ID' } } },
    ]);

    const receive = async (more) => (await client.receive({ ...QUEUE, longPollingTimeout: {}, ...more })).code;
    const answers = {
      CLIENT_ID_REQUIRED: rawClient(portOf(node, 'rocketmq'), { 'x-mq-client-id': '' }).code('Heartbeat'),
      BAD_REQUEST: client.bytes('SendMessage', Buffer.of(10, 99)).then(({ status }) => status.code),
      ILLEGAL_TOPIC: client.code('QueryRoute', { topic: { name: 'a b' } }),
      MESSAGE_CORRUPTED: send(message(), message({}, { topic: group })),
      ILLEGAL_MESSAGE_ID: send(message({ messageId: '' })),
      ILLEGAL_MESSAGE_TAG: send(message({ tag: 'a|b' })),
      ILLEGAL_MESSAGE_KEY: send(message({ keys: [' '] })),
      ILLEGAL_MESSAGE_GROUP: send(message({ messageGroup: 'a' }), message({ messageGroup: 'b' })),
      ILLEGAL_MESSAGE_PROPERTY_KEY: send(message({}, { userProperties: { TAGS: 'a' } })),
      MESSAGE_BODY_TOO_LARGE: send(message({}, { body: Buffer.alloc(1001) })),
      ILLEGAL_DELIVERY_TIME: send(message({ deliveryTimestamp: { seconds: 2 ** 60 } })),
      UNSUPPORTED: send(message({ messageType: 'PRIORITY' })),
      INVALID_TRANSACTION_ID: client.code('EndTransaction', { resolution: 'COMMIT' }),
      INVALID_RECEIPT_HANDLE: client.code('ChangeInvisibleDuration', { topic, group, receiptHandle: 'none' }),
      MESSAGE_NOT_FOUND: receive({}),
      TOPIC_NOT_FOUND: receive({ messageQueue: { topic: { name: 'none' } } }),
      ILLEGAL_CONSUMER_GROUP: receive({ group: { name: '' } }),
      ILLEGAL_INVISIBLE_TIME: receive({ invisibleDuration: { seconds: 86_400 } }),
      ILLEGAL_FILTER_EXPRESSION: receive({ filterExpression: { type: 'SQL', expression: 'a >' } }),
    };
    expect(await Promise.all(Object.values(answers))).toEqual(Object.keys(answers));
  }));

test('over TLS, a client is accepted only with a valid password or certificate', () => {
  const path = (name) => fileURLToPath(new URL(`../../../../test/support/certificates/${name}.pem`, import.meta.url));
  const tls = { certificate: path('server'), key: path('server-key') };
  const listeners = [
    { port: 0, tls },
    { port: 0, tls: { ...tls, clientAuthorities: path('authority') } },
  ];
  const sets = [
    ...setsOf({ port: undefined, listeners }),
    'access.anonymous=refused',
    'access.adminPassword=a-long-secret',
  ];
  return withNode({ sets }, async (node) => {
    const [plain, mutual] = node.listeners().filter(({ protocol }) => protocol === 'rocketmq-tls');
    const ssl = (...names) => credentials.createSsl(...['authority', ...names].map((name) => readFileSync(path(name))));
    const authorizationOf = (key) => ({
      authorization: `MQv2-HMAC-SHA1 Credential=${key}, SignedHeaders=x-mq-date-time, Signature=00`,
    });
    expect(
      await rawClient(plain.port, authorizationOf('admin:a-long-secret'), ssl()).code('QueryRoute', { topic }),
    ).toBe('OK');
    expect(await rawClient(mutual.port, {}, ssl('client-key', 'client')).code('Heartbeat')).toBe('OK');
    expect(await rawClient(plain.port, authorizationOf('admin:wrong'), ssl()).code('QueryRoute', { topic })).toBe(
      'UNAUTHORIZED',
    );
    const stranger = rawClient(plain.port, {}, ssl());
    expect((await stranger.receive(QUEUE)).code).toBe('UNAUTHORIZED');
    expect((await once(stranger.telemetry(), 'data'))[0].status.code).toBe('UNAUTHORIZED');
  });
});
