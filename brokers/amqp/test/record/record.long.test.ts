import { decodeRecords, encodeBatch } from '@robustmq/core';
import { expiresAt } from '@robustmq/core/internal/broker';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { copyOf, toMessage, toRecord } from '../../src/record/record.ts';

const bytes = fc.uint8Array({ maxLength: 8 }).map((each) => Buffer.from(each));
const text = fc.oneof(fc.string({ unit: 'binary', maxLength: 6 }), fc.constantFrom('q', '', '007', '5', '\udcff'));
const reserved = fc.constantFrom('robust.ttl', 'robust.key', 'robust.amqp.field', 'robust.amqp.priority');
const field = fc.oneof(
  bytes.map((value) => ({ type: 'S', value })),
  bytes.map((value) => ({ type: 'x', value })),
  fc.integer().map((value) => ({ type: 'A', value: [{ type: 'I', value }] })),
  fc.constant({ type: 'V', value: null }),
);
const texts = 'contentType contentEncoding correlationId replyTo expiration messageId type userId appId clusterId';
const properties = fc.record(
  {
    ...Object.fromEntries(texts.split(' ').map((name) => [name, text])),
    deliveryMode: fc.nat(255),
    priority: fc.nat(255),
    timestamp: fc.bigInt(0n, 2n ** 64n - 1n),
    headers: fc.array(fc.tuple(fc.oneof(text, reserved), field), { maxLength: 5 }).map((all) => new Map(all)),
  },
  { requiredKeys: [] },
);
const messages = fc.record(
  { exchange: text, routingKey: text, properties, body: bytes, sections: bytes },
  { requiredKeys: ['exchange', 'routingKey', 'properties', 'body'] },
);
const stored = (record) => decodeRecords(Buffer.from(encodeBatch([record])))[0];
const plain = (value) =>
  JSON.parse(
    JSON.stringify(value, function (name, each) {
      if (this[name] instanceof Uint8Array) return [...this[name]];
      return each instanceof Map ? { map: Object.fromEntries(each) } : typeof each === 'bigint' ? `${each}n` : each;
    }),
  );

test('a message round-trips through its record, and only `expiration` makes it expire', async () => {
  await fc.assert(
    fc.property(messages, (message) => {
      const record = stored(toRecord(message, 'q', 1000));
      expect(plain(toMessage(record, 'q'))).toEqual(plain(message));
      expect(plain(copyOf(message))).toEqual(plain(message));
      const { expiration = '' } = message.properties;
      expect(expiresAt(record, undefined)).toBe(/^\+?\d+$/.test(expiration) ? 1000 + Number(expiration) : Infinity);
    }),
    { numRuns: 500 },
  );
});

test('string headers convert to and from ordinary record headers', () => {
  const headers = [{ key: 'trace', value: Buffer.from('a') }];
  const record = { timestamp: 1, key: Buffer.from('k'), value: Buffer.from('v'), headers };
  const message = toMessage(record, 'q');
  expect(message).toMatchObject({ exchange: '', routingKey: 'q' });
  expect([...message.properties.headers.keys()]).toEqual(['trace', 'robust.key']);
  expect(toRecord(message, 'q', 1)).toEqual(record);
});

test('any record can be converted to a message', async () => {
  const header = fc.record({ key: reserved, value: fc.option(bytes) });
  await fc.assert(
    fc.property(fc.array(header), (headers) => {
      expect(toMessage({ timestamp: -1, key: null, value: null, headers }, 'q').body).toHaveLength(0);
    }),
  );
});

test('a stored table with more values than clients may send is delivered; a far larger one is omitted', () => {
  const stored = (count) => {
    const list = { type: 'A', value: Array(count).fill({ type: 'V', value: null }) };
    const message = {
      exchange: '',
      routingKey: 'q',
      properties: { headers: new Map([['list', list]]) },
      body: Buffer.of(1),
    };
    return toMessage(toRecord(message, 'q', 0), 'q');
  };
  expect(stored(100_000).properties.headers.get('list').value).toHaveLength(100_000);
  expect(stored(200_000)).toEqual({ exchange: '', routingKey: 'q', properties: {}, body: Buffer.of(1) });
});

test('BCC keys are stored before the routing key, under the same header', () => {
  const message = { exchange: '', routingKey: 'q', bccKeys: ['a', ''], properties: {}, body: Buffer.from('m') };
  const record = toRecord(message, 'q', 0);
  expect(record.headers.map(({ key, value }) => `${key}=${value}`)).toEqual(
    ['a', '', 'q'].map((key) => `robust.amqp.routing-key=${key}`),
  );
  expect(toMessage(record, 'q')).toEqual(message);
});
