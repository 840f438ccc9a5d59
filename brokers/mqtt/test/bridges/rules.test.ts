import { filterMatches } from '@robustmq/broker-common/internal/topics';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { checkBridges } from '../../src/bridges/check-settings.ts';
import { decodeServerPacket } from '../../src/bridges/client-codec.ts';
import { keptFilters } from '../../src/bridges/edited-filters.ts';
import { LoopMarks } from '../../src/bridges/loop-marks.ts';
import { Progress } from '../../src/bridges/progress.ts';
import { TopicRules } from '../../src/bridges/topic-rules.ts';
import { MqttError } from '../../src/errors.ts';

const rule = (pattern, more = {}) => ({
  pattern,
  direction: 'out',
  qos: 1,
  localPrefix: '',
  remotePrefix: '',
  ...more,
});
const bridge = (more = {}) => ({ name: 'hub', address: 'hub:1883', topics: [rule('#')], ...more });

test.each([
  [[bridge({ name: 'a/b' })], 'bridges[0].name is not a valid name'],
  [[bridge(), bridge()], 'bridges[1].name: another bridge is also named hub'],
  [[bridge({ address: 'u:secret@hub:1883' })], 'bridges[0].address is not host:port'],
  [[bridge({ remoteClientId: 'c' }), bridge({ name: 'b', remoteClientId: 'c' })], 'also used by another bridge'],
  [[bridge({ protocolVersion: 'mqttv311', remotePassword: 'p' })], 'a password without a user name'],
  [[bridge({ tls: { key: 'key.pem' } })], 'only one of certificate and key'],
  [[bridge({ topics: [rule('a/# both 1')] })], "whole line of mosquitto's"],
  [[bridge({ topics: [rule('')] })], 'topics[0].pattern is empty'],
  [[bridge({ topics: [rule('#', { remotePrefix: 'site' })] })], 'the filter "site#"'],
  [[bridge({ topics: [rule('a', { localPrefix: '+/' })] })], 'localPrefix contains a wildcard'],
  [[bridge({ topics: [rule('$share/g/a')] })], 'is a shared subscription'],
  [[bridge({ topics: [rule('$SYS/#', { direction: 'in' })] })], 'would publish to $SYS'],
])('invalid settings are refused: %#', (bridges, message) => {
  expect(() => checkBridges(bridges)).toThrow(message);
});

test('the first matching rule renames a message, and covered filters are not subscribed to', () => {
  const topics = [
    rule('a/#', { remotePrefix: 'first/' }),
    rule('#', { direction: 'both', localPrefix: 'a/', remotePrefix: 'second/' }),
    rule('a/b', { qos: 0 }),
    rule('', { localPrefix: 'one', remotePrefix: 'other', qos: 2 }),
  ];
  const [out, incoming] = [new TopicRules(topics, 'out'), new TopicRules(topics, 'in')];
  expect(Object.fromEntries(out.filters)).toEqual({ 'a/#': 1, one: 2 });
  expect(['a/b', 'one', 'b'].map((name) => out.rename(name))).toEqual(['first/a/b', 'other', undefined]);
  const renamed = ['second/x', 'second', 'first/a'].map((name) => incoming.rename(name));
  expect(renamed).toEqual(['a/x', undefined, undefined]);
});

describe('loop marks', () => {
  const marks = new LoopMarks('here');
  const message = (text, user = undefined) => ({ payload: Buffer.from(text), properties: { user } });

  test('identify the cluster, the name and the payload', () => {
    const user = marks.add('a', message('x'));
    expect(marks.hasReturned('a', message('x', user))).toBe(true);
    expect(marks.hasReturned('reply', message('x', user))).toBe(false);
    expect(marks.hasReturned('a', message('y', user))).toBe(false);
    expect(new LoopMarks('there').hasReturned('a', message('x', user))).toBe(false);
  });

  test('end a loop that changes the name, but not an exchange that copies properties', () => {
    let [looping, copied] = [[], []];
    for (let round = 0; round < 16; round++) {
      looping = marks.add(`${round}`, message('x', looping));
      copied = marks.add('a', message(`${round}`, copied));
    }
    expect(looping).toHaveLength(16);
    expect(marks.add('16', message('x', looping))).toBeUndefined();
    expect(copied).toHaveLength(1);
  });
});

test.each([
  ['is idle', () => ({}), false],
  ['had one refusal', () => ({ refused: 1 }), false],
  ['is slow', (at) => ({ isWaiting: true, forwarded: at >> 4, refused: at }), false],
  ['only waits', () => ({ isWaiting: true }), true],
  ['has every message refused', (at) => ({ refused: at >> 4 }), true],
])('whether a direction that %s is stalled', (_, observe, isStalled) => {
  const progress = new Progress();
  for (let at = 0; at < 100; at++) {
    const { forwarded = 0, refused = 0, isWaiting = false } = observe(at);
    progress.check(forwarded, refused, isWaiting);
  }
  expect(progress.isStalled).toBe(isStalled);
});

test('after an edit, the kept filters match exactly the names that an old and a new filter match', async () => {
  const path = (...levels) => fc.array(fc.constantFrom(...levels), { minLength: 1, maxLength: 3 });
  const name = path('a', 'b', '$c').map((levels) => levels.join('/'));
  const filter = path('a', 'b', '$c', '+', '#').map((levels) => levels.join('/').replace(/#.*/, '#'));
  const filters = fc.uniqueArray(filter, { maxLength: 3 });
  await fc.assert(
    fc.property(filters, filters, name, (before, after, topic) => {
      const matches = (list) => list.some((one) => filterMatches(one, topic));
      const stored = before.map((one) => ({ filter: one, qos: 1 }));
      const kept = keptFilters(stored, new Map(after.map((one) => [one, 1])));
      expect(matches(kept.map((one) => one.filter))).toBe(matches(before) && matches(after));
    }),
    { numRuns: 3000 },
  );
});

test('arbitrary bytes from the other broker are decoded or refused', async () => {
  await fc.assert(
    fc.property(
      fc.nat(255),
      fc.uint8Array({ maxLength: 24, max: 40 }),
      fc.constantFrom(4, 5),
      (first, body, version) => {
        try {
          expect(decodeServerPacket(first, body, version).type).toBeTypeOf('string');
        } catch (error) {
          expect(error).toBeInstanceOf(MqttError);
        }
      },
    ),
    { numRuns: 3000 },
  );
});
