import { silentLogger } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test, vi } from 'vitest';
import { countLostSchemas, UsedSchemas } from '../../src/schemas/used-schemas.ts';

function open() {
  const [clock, topic] = [new VirtualClock(), { id: 'id', name: 't' }];
  const alterTopic = vi.fn(async (_, changes) => Object.assign(topic, changes));
  const storage = { topicById: () => topic, alterTopic };
  const used = new UsedSchemas({ storage, clock, logger: silentLogger, signal: new AbortController().signal });
  return { clock, topic, alterTopic, used };
}

test('while Meta is down, producers wait only once, and the schema is recorded afterwards', async () => {
  const { clock, topic, alterTopic, used } = open();
  alterTopic.mockRejectedValue(new Error('down'));
  await Promise.all([used.add(topic, 'a'), clock.advance(1000)]);
  await used.add(topic, 'a');
  alterTopic.mockReset();
  await clock.advance(60_000);
  expect([countLostSchemas(topic, ['a']), countLostSchemas(topic, ['b'])]).toEqual([0, 1]);
  expect([used.add(topic, 'a'), clock.pending]).toEqual([undefined, 0]);
});

test('a topic that has used hundreds of versions of its subject has lost none', async () => {
  const { topic, used } = open();
  const guids = Array.from({ length: 300 }, (_, at) => `${100 + at}`);
  for (const guid of guids) await used.add(topic, guid);
  expect(countLostSchemas(topic, guids)).toBe(0);
});

test('a full list stops growing, and counts as incomplete', async () => {
  const { topic, alterTopic, used } = open();
  const guids = Array.from({ length: 1010 }, (_, at) => `${1000 + at}`);
  for (const guid of guids) await used.add(topic, guid);
  expect([alterTopic.mock.calls.length, countLostSchemas(topic, guids)]).toEqual([1000, 1]);
});
