import { noopMetrics } from '@robustmq/core';
import { brokerContextDefaults, VirtualClock } from '@robustmq/core/internal/testing';
import { afterEach, expect, test, vi } from 'vitest';
import { Delays } from '../src/topology/delays.ts';
import { loadTable, saveTable } from '../src/topology/fields.ts';
import { Framer } from '../src/v091/codec/framer.ts';
import { CommandAssembler } from '../src/v091/commands.ts';
import { closeTestNodes, fields, openTestNode } from './queue/test-node.ts';
import { framesOf, PUBLISH } from './v091/peer.ts';

afterEach(closeTestNodes);

const SINK = { published: () => {} };
/** The header is in Node's buffer pool, and the body is not. */
const WITH_HEADER = {
  exchange: '',
  routingKey: 'q',
  properties: { headers: fields({ a: 'abc' }) },
  body: Buffer.alloc(100),
};

const pinnedByHeader = ({ properties }) => properties.headers.get('a').value.buffer.byteLength;

test('a body in an in-memory queue pins no larger buffer', async () => {
  const q = await (await openTestNode()).declare('q', {}, { node: 1 });
  await q.put('abc');
  expect((await q.get()).message.body.buffer.byteLength).toBe(3);
});

test('a header in an in-memory queue pins no larger buffer', async () => {
  const q = await (await openTestNode()).declare('q', {}, { node: 1 });
  q.queue.enqueue(WITH_HEADER, SINK, 0);
  expect(pinnedByHeader((await q.get()).message)).toBe(3);
});

test('a header of a message that is delayed in memory pins no larger buffer', async () => {
  const clock = new VirtualClock();
  const enqueue = vi.fn();
  const resource = { type: 'topic', name: 'q', amqp: { vhost: '/', name: 'q', topic: 'q' } };
  const known = { kind: 'queue', id: 'q', identity: { node: 1 }, resource, queue: { enqueue } };
  const delays = new Delays(
    { ...brokerContextDefaults(), clock, config: {}, metrics: noopMetrics },
    { byId: () => known, resourceOf: () => resource },
  );
  await delays.enqueue(known, WITH_HEADER, 1000, { name: 'alice' }, SINK, 0);
  await clock.advance(1000);
  expect(pinnedByHeader(enqueue.mock.calls[0][0])).toBe(3);
});

test('the properties that a connection caches pin no larger buffer', () => {
  const frames = framesOf(1, PUBLISH, WITH_HEADER);
  const framer = new Framer(4096);
  const assembler = new CommandAssembler(4096);
  framer.push(frames);
  const commands = [];
  for (let payload = framer.next(); payload !== undefined; payload = framer.next())
    commands.push(assembler.take(framer.type, framer.channel, payload));
  expect(pinnedByHeader(commands.at(-1).content)).toBeLessThan(frames.length);
});

test('an argument of a queue or binding pins no larger buffer', () => {
  expect(loadTable(saveTable(fields({ a: 'abc' }))).get('a').value.buffer.byteLength).toBe(3);
});
