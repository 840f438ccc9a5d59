/** Tests frames that client libraries never send or do not let a test control. */
import { once } from 'node:events';
import { setImmediate as turn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { Frame } from '../../src/v10/frames.ts';
import { CODE, composite, decode } from '../../src/v10/values.ts';
import {
  AMQP_HEADER,
  attach,
  begin,
  credit,
  data,
  disposition,
  frame,
  open,
  SASL_HEADER,
  transfer,
  uint,
  Wire,
} from './wire.ts';

const conditionIn = ({ performative }: Frame, field: number) => performative?.fields(field).text(0);
const stored = (bytes: number) => ({ exchange: '', routingKey: 'q', properties: {}, body: Buffer.alloc(bytes, 7) });
const hex = (digits: string): Buffer => Buffer.from(digits.replaceAll(' ', ''), 'hex');

test.each([
  ['an array of four billion nulls', 'f0 00000005 ffffffff 40'],
  ['a list that declares four billion values', 'd0 00000005 ffffffff 40'],
  ['arrays of many nulls in an array', `e0 f2 50 e0 ${'02ff40'.repeat(0x50)}`],
  ['a list that is shorter than its values', 'c0 02 02 40 40'],
  ['an endless chain of descriptors', '00'.repeat(100_000)],
  ['a value with 100 nested descriptors', `${'005301'.repeat(100)} 40`],
  ['a list of 10,001 nulls', `d0 00002715 00002711 ${'40'.repeat(10_001)}`],
  ['a type that does not exist', '57 00'],
])('%s is a decode error', (_, digits) => {
  expect(() => decode(hex(digits), 0)).toThrow(expect.objectContaining({ condition: 'amqp:decode-error' }));
});

test('a frame that is too large is refused by its size alone', async () => {
  const wire = new Wire();
  wire.send(AMQP_HEADER, open(), hex('7fffffff'));
  expect(conditionIn(await wire.frame(CODE.close), 0)).toBe('amqp:connection:framing-error');
});

test('a frame of more than 16 KiB before the login ends the connection', async () => {
  const wire = new Wire();
  wire.send(SASL_HEADER, hex('00004001'));
  await once(wire.stream, 'finish');
  expect(wire.held.hosts).toBe(0);
});

test("a partly received message counts against the node's memory limit, and its next frames wait while that limit is reached", async () => {
  const wire = new Wire();
  const message = data(Buffer.alloc(200_000));
  wire.memory.tryTake(wire.memory.limit);
  wire.send(AMQP_HEADER, open(), begin(), attach(0, 'sender'));
  wire.send(transfer(0, 0, message.subarray(0, 100_000), { more: true }));
  await expect.poll(() => wire.memory.waiting).toBe(1);
  wire.memory.give(wire.memory.limit);
  await expect.poll(() => wire.memory.used).toBe(100_000);
  wire.send(transfer(0, 0, message.subarray(100_000)));
  expect((await wire.frame(CODE.disposition)).performative?.fields(4).code).toBe(CODE.accepted);
  expect(wire.memory.used).toBe(0);
});

test('a message may have 1,024 sections', async () => {
  const wire = new Wire();
  const sections = (count: number): Buffer => Buffer.concat(Array(count).fill(data(hex('01'))));
  wire.send(AMQP_HEADER, open(), begin(), attach(0, 'sender'));
  wire.send(transfer(0, 0, sections(1024)), transfer(0, 1, sections(1025)));
  await wire.frame(CODE.disposition, 2);
  const outcomes = wire.of(CODE.disposition).map(({ performative }) => performative?.fields(4).code);
  expect(outcomes).toEqual([CODE.accepted, CODE.rejected]);
});

test('an oversized message detaches its link before its last frame, and other links continue', async () => {
  const wire = new Wire({ maxMessageBytes: 1000 });
  const piece = transfer(0, 0, Buffer.alloc(600), { more: true });
  wire.send(AMQP_HEADER, open(), begin(), attach(0, 'sender'), attach(1, 'sender'), piece, piece, piece);
  expect(conditionIn(await wire.frame(CODE.detach), 2)).toBe('amqp:link:message-size-exceeded');
  wire.send(transfer(1, 1, data(Buffer.from('a'))));
  expect((await wire.frame(CODE.disposition)).performative?.fields(4).code).toBe(CODE.accepted);
});

test('an aborted delivery is discarded, and a malformed message is rejected between accepted ones', async () => {
  const wire = new Wire();
  wire.send(AMQP_HEADER, open(), begin(), attach(0, 'sender'));
  wire.send(transfer(0, 0, hex('0053'), { more: true }), transfer(0, 0, hex(''), { aborted: true }));
  wire.send(transfer(0, 1, data(hex('01'))), transfer(0, 2, hex('005375a005')), transfer(0, 3, data(hex('03'))));
  await wire.frame(CODE.disposition, 3);
  expect(wire.of(CODE.disposition).map(({ performative: p }) => [p?.uint(1), p?.uint(2), p?.fields(4).code])).toEqual([
    [1, 1, CODE.accepted],
    [2, 2, CODE.rejected],
    [3, 3, CODE.accepted],
  ]);
  expect(wire.ready.map(({ body }) => body[0])).toEqual([1, 3]);
});

test('a disposition of four billion ids and a drain of four billion credits are answered', async () => {
  const wire = new Wire();
  wire.ready.push(stored(1), stored(1));
  wire.send(AMQP_HEADER, open(), begin(), attach(0, 'receiver'), credit(0, 2 ** 32 - 1, { drain: true }));
  const { performative } = await wire.frame(CODE.flow);
  expect([performative?.uint(5), performative?.uint(6), wire.held.deliveries]).toEqual([2 ** 32 - 1, 0, 2]);
  wire.send(disposition(0, 2 ** 32 - 1, CODE.accepted), frame(composite(CODE.end)));
  await wire.frame(CODE.end);
  expect([wire.held.deliveries, wire.ready.length]).toEqual([0, 0]);
});

test("a message is sent in frames of the client's size, as many as its window allows", async () => {
  const wire = new Wire();
  wire.ready.push(stored(2000));
  wire.send(AMQP_HEADER, open(undefined, uint(512)), begin(2), attach(0, 'receiver'), credit(0, 1, { window: 2 }));
  await wire.frame(CODE.transfer, 2);
  await turn();
  expect(wire.of(CODE.transfer)).toHaveLength(2);
  wire.send(credit(0, 1, { seen: 2 }));
  expect((await wire.frame(CODE.transfer, 5)).performative?.flag(5)).toBe(false);
  expect(Buffer.concat(wire.of(CODE.transfer).map(({ payload }) => payload)).subarray(-2000)).toEqual(
    stored(2000).body,
  );
});

test('a receiver that stops reading is sent about a megabyte regardless of its credit, and the rest when it resumes', async () => {
  const wire = new Wire();
  wire.ready.push(...Array.from({ length: 100 }, () => stored(100_000)));
  wire.send(AMQP_HEADER, open(), begin(), attach(0, 'receiver'));
  await wire.frame(CODE.attach);
  wire.isReading = false;
  wire.send(credit(0, 1000));
  for (let i = 0; i < 20; i++) await turn();
  expect(wire.held.deliveries).toBe(11);
  wire.isReading = true;
  await wire.frame(CODE.transfer, 100);
});

test('the socket is not read while the queues apply backpressure', async () => {
  const wire = new Wire();
  let releaseBackpressure = (): void => {};
  wire.backpressure = new Promise((resolve) => {
    releaseBackpressure = resolve;
  });
  wire.send(AMQP_HEADER, open(), begin(), attach(0, 'sender'), ...[0, 1].map((id) => transfer(0, id, data(hex('01')))));
  await wire.frame(CODE.disposition);
  expect([wire.stream.isPaused(), wire.ready.length]).toEqual([true, 1]);
  releaseBackpressure();
  await wire.frame(CODE.disposition, 2);
});

test('a silent client gets heartbeats, then a close, and its deliveries are requeued', async () => {
  const wire = new Wire({ heartbeatMs: 400 });
  wire.ready.push(stored(1));
  wire.send(
    AMQP_HEADER,
    open(undefined, undefined, undefined, uint(100)),
    begin(),
    attach(0, 'receiver'),
    credit(0, 1),
  );
  expect(conditionIn(await wire.frame(CODE.close), 0)).toBe('amqp:resource-limit-exceeded');
  wire.stream.push(null);
  await wire.closed;
  expect(wire.frames.some(({ performative }) => performative === undefined)).toBe(true);
  expect([wire.ready.length, wire.held]).toEqual([1, { deliveries: 0, consumers: 0, hosts: 0 }]);
});

test('a client that never sends an open frame is disconnected', async () => {
  const wire = new Wire({ connectTimeoutMs: 20 });
  wire.send(AMQP_HEADER);
  await wire.closed;
  expect(wire.stream.destroyed).toBe(true);
});
