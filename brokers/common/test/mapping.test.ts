import { createRequire } from 'node:module';
import {
  fromHeaders,
  fromRecord,
  type MessageProperties,
  type QoS,
  TopicMapping,
  toHeaders,
  toRecord,
} from '@robustmq/broker-common/internal/mqtt';
import { filterMatches, murmur2, shardOf } from '@robustmq/broker-common/internal/topics';
import { NO_MQTT_NAME } from '@robustmq/core/internal/archive';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { cases } from '../../../test/support/seeds.ts';

const rules = [
  { match: 'sensors/#', topic: 'sensors' },
  { match: 'devices/+/state', topic: 'devices', template: 'devices/{key}/state' },
];
const mapping = new TopicMapping(rules, 'mqtt');
const topics = ['sensors', 'devices', 'orders', 'mqtt'].map((name) => ({ name, internal: false }));
const level = fc.constantFrom('sensors', 'devices', 'orders', 'state', 'x', '');
const name = fc
  .array(level, { minLength: 1, maxLength: 4 })
  .map((levels) => levels.join('/'))
  .filter((text) => text !== '');

describe('the mapping of MQTT names', () => {
  test('round-trips: the record of a name yields the name, and every matching filter reads its topic', async () => {
    const filter = fc
      .array(fc.oneof(level, fc.constant('+')), { minLength: 1, maxLength: 4 })
      .map((all) => all.join('/'));
    await fc.assert(
      fc.property(name, fc.oneof(filter, fc.constantFrom('#', 'sensors/#', 'devices/#')), (text, pattern) => {
        const { topic, key } = mapping.destination(text, (each) => each === 'orders');
        const known = topics.find((each) => each.name === topic);
        if (known === undefined) throw new Error(`no topic ${topic}`);
        expect(mapping.nameOf(known, key)).toBe(text);
        if (pattern !== '' && filterMatches(pattern, text)) expect(mapping.mayHold(known, pattern)).toBe(true);
      }),
    );
  });

  test('with any rules and topics, before and after a change, a stored message has its name', async () => {
    const word = fc.constantFrom('a', 'b', 'c', 'mqtt');
    const path = fc.array(word, { minLength: 1, maxLength: 3 }).map((levels) => levels.join('/'));
    const pattern = fc.oneof(path, fc.constantFrom('#', '+', 'a/#', 'a/+', 'b/#', '+/c', '+/+'));
    const template = fc.constantFrom(undefined, undefined, 'a/{key}', 'b/{key}', '{key}/c', 'a{key}');
    const rules = fc.array(fc.record({ match: pattern, topic: word, template }), { maxLength: 3 });
    const valid = (settings) => {
      try {
        return new TopicMapping(...settings);
      } catch {
        return undefined;
      }
    };
    const settings = fc.tuple(rules, word).filter((each) => valid(each) !== undefined);
    const property = fc.property(settings, settings, path, fc.uniqueArray(word), (first, second, text, named) => {
      const [before, after] = [first, second].map(valid);
      const store = (by) => {
        const destination = by.destination(text, (each) => named.includes(each));
        const annotations = named.includes(destination.topic) ? {} : NO_MQTT_NAME;
        const message = { topic: text, payload: Buffer.from('x'), qos: 1, retain: false, timestamp: 0, properties: {} };
        const topic = { id: destination.topic, name: destination.topic, internal: false, annotations };
        return { topic, record: toRecord(message, destination) };
      };
      const expectName = (by, { topic, record }, offset) => {
        expect(fromRecord(topic, record, by.at({ topic, index: 0 }, offset))?.message.topic).toBe(text);
        expect([by.mayHold(topic, text), by.mayHold(topic, '#')]).toEqual([true, true]);
      };
      const earlier = store(before);
      expectName(before, earlier, 0);
      after.setPeriods([{ rules: before.current }]);
      for (const stored of [earlier, store(after)]) expectName(after, stored, 0);
      after.setPeriods([{ rules: before.current, ends: { [earlier.topic.id]: [1] } }]);
      expectName(after, earlier, 0);
      expectName(after, store(after), 1);
    });
    await fc.assert(property, { numRuns: cases(1000) });
  });

  test('names each range of a shard by its period, in any order and after the periods or the topic change', () => {
    const withPrefix = (level) =>
      new TopicMapping([{ match: `${level}/+`, topic: 't', template: `${level}/{key}` }], 'mqtt');
    const [a, b, c] = ['a', 'b', 'c'].map(withPrefix);
    const shard = { topic: { id: 'id', name: 't', internal: false }, index: 0 };
    const namesAt = (...offsets) => offsets.map((offset) => c.at(shard, offset).nameOf(shard.topic, 'k'));
    const first = { rules: a.current, starts: {}, ends: { id: [9] } };
    const second = { rules: b.current, starts: { id: [9] } };
    c.setPeriods([first, { ...second, ends: { id: [20] } }, { rules: c.current, starts: { id: [20] } }]);
    expect(namesAt(20, 0, 19, 9, 8, 21)).toEqual(['c/k', 'a/k', 'b/k', 'b/k', 'a/k', 'c/k']);
    const unmapped = { rules: new TopicMapping([], 'mqtt').current, starts: {}, ends: { id: [20] } };
    c.setPeriods([unmapped, { rules: c.current, starts: { id: [20] } }]);
    expect(namesAt(19, 20)).toEqual(['t', 'c/k']);
    shard.topic = { ...shard.topic, annotations: NO_MQTT_NAME };
    expect(namesAt(19, 20)).toEqual(['c/k', 'c/k']);
  });

  test('never gives names to internal topics', () => {
    expect(mapping.nameOf({ name: '__offsets', internal: true }, 'x')).toBeUndefined();
    expect(mapping.mayHold({ name: '__offsets', internal: true }, '#')).toBe(false);
  });

  test('reads the catch-all topic unless a rule covers the whole filter', () => {
    expect(mapping.configured('sensors/kitchen')).toEqual(['sensors']);
    expect(mapping.configured('devices/+/state')).toEqual(['devices', 'mqtt']);
    expect(mapping.configured('#')).toEqual(['sensors', 'devices', 'mqtt']);
  });

  test.each([
    [{ match: 'a/#/b', topic: 't' }, 'match'],
    [{ match: 'a', topic: 'no/slash' }, 'topic'],
    [{ match: 'a', topic: 'mqtt' }, 'catch-all'],
    [{ match: 'a/+', topic: 't', template: 'a/x' }, '{key}'],
    [{ match: 'a/+', topic: 't', template: 'b/{key}' }, 'template'],
  ])('refuses %j', (rule, why) => {
    expect(() => new TopicMapping([rule], 'mqtt')).toThrow(why);
  });
});

describe('the shard of a key', () => {
  // the kafkajs implementation serves as the reference
  const theirs = createRequire(import.meta.url)('kafkajs/src/producer/partitioners/default/murmur2') as (
    key: Buffer,
  ) => number;

  test('is the partition that Kafka clients choose', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), fc.integer({ min: 1, max: 100 }), (key, shards) => {
        expect(murmur2(key)).toBe(theirs(Buffer.from(key)) | 0);
        expect(shardOf(key, shards)).toBe((theirs(Buffer.from(key)) & 0x7fffffff) % shards);
      }),
    );
  });
});

describe('headers and user properties', () => {
  const reserved = fc.constantFrom(
    'robust.mqtt.qos',
    'robust.mqtt.expiry',
    'robust.user.robust.mqtt.qos',
    'robust.user.x',
    'robust.null.k',
    'robust.base64.k',
    'robust.text.robust.k',
    'robust.text.robust.user.robust.k',
    'robust.text.robust.mqtt.qos',
    'robust.',
  );
  const text = fc.string({ unit: 'grapheme', maxLength: 8 }).filter((each) => !each.includes('\0'));
  const properties: fc.Arbitrary<MessageProperties> = fc.record(
    {
      payloadFormat: fc.constantFrom(0 as const, 1 as const),
      expiry: fc.integer({ min: 0, max: 2 ** 32 - 1 }),
      contentType: text,
      responseTopic: fc.constantFrom('a', 'reply/to'),
      correlationData: fc.uint8Array({ maxLength: 8 }),
      user: fc.array(fc.tuple(fc.oneof(text, reserved), fc.oneof(text, fc.constantFrom('0', '', 'AP8='))), {
        minLength: 1,
        maxLength: 5,
      }),
    },
    { requiredKeys: [] },
  );

  test('every message round-trips', async () => {
    await fc.assert(
      fc.property(fc.constantFrom<QoS>(0, 1, 2), fc.boolean(), properties, (qos, retain, given) => {
        const back = fromHeaders(toHeaders({ qos, retain, properties: given }));
        expect(back).toEqual({ qos, retain, client: undefined, properties: given });
      }),
      { numRuns: cases(1000) },
    );
  });

  test('every header list without reserved fields round-trips', async () => {
    const key = fc.oneof(text, reserved);
    const value = fc.oneof(
      fc.constant(null),
      fc.uint8Array({ maxLength: 6 }),
      text.map((each) => Buffer.from(each)),
    );
    await fc.assert(
      fc.property(fc.array(fc.record({ key, value }), { maxLength: 5 }), (headers) => {
        const read = fromHeaders(headers);
        if (headers.some((header) => header.key.startsWith('robust.mqtt.'))) return;
        if (headers.some((header) => header.key.startsWith('robust.user.'))) return;
        const written = toHeaders(read);
        const plain = (list: readonly { key: string; value: Uint8Array | null }[]): unknown =>
          list.map((header) => [header.key, header.value === null ? null : Buffer.from(header.value).toString('hex')]);
        expect(plain(written)).toEqual(plain(headers));
      }),
      { numRuns: cases(1000) },
    );
  });
});

test('a header name never puts U+0000 into a user property [MQTT-1.5.4-2]', () => {
  const headers = [Buffer.from('v'), null].map((value) => ({ key: 'a\0', value }));
  expect(fromHeaders(headers).properties.user).toEqual([
    ['a\uFFFD', 'v'],
    ['robust.null.a\uFFFD', ''],
  ]);
});
