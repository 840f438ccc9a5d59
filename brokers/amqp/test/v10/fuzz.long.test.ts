/**
 * Fuzzes AMQP 1.0 connections and messages. To run longer or with another seed: `FUZZ_FRAMES=1000000 SEED=7 npm test --
 * brokers/amqp/test/v10/fuzz.long.test.ts`.
 */
import { SeededRandom } from '@robustmq/core/internal/testing';
import rhea from 'rhea';
import { expect, test, vi } from 'vitest';
import { AmqpError } from '../../src/errors.ts';
import { readMessage } from '../../src/v10/read-message.ts';
import { sectionsOf } from '../../src/v10/sections.ts';
import { CODE, composite, types } from '../../src/v10/values.ts';
import { writeMessage } from '../../src/v10/write-message.ts';
import {
  AMQP_HEADER,
  attach,
  begin,
  credit,
  disposition,
  flag,
  frame,
  open,
  SASL_HEADER,
  text,
  transfer,
  uint,
  Wire,
} from './wire.ts';

const SEED = Number(process.env.SEED ?? 1);
const FRAMES = Number(process.env.FUZZ_FRAMES ?? 800);
const TIMEOUT_MS = 60_000 + 10 * FRAMES;
/** Type codes and boundary values. */
const INTERESTING_BYTES = [
  0, 1, 0x40, 0x41, 0x45, 0x53, 0x70, 0x7f, 0x80, 0x83, 0xa1, 0xb0, 0xc0, 0xc1, 0xd0, 0xd1, 0xe0, 0xf0, 0xff,
];

const MESSAGE: Buffer = rhea.message.encode({
  durable: true,
  ttl: 5000,
  message_id: 7,
  correlation_id: Buffer.alloc(16, 1),
  creation_time: new Date(1e12),
  subject: 'subject',
  delivery_annotations: { hop: 1 },
  message_annotations: {
    'x-list': [1, -2, { deep: [null, 1.5] }],
    'x-array': rhea.types.wrap_array([1, 2], 0x70, undefined),
  },
  application_properties: { a: 'b', large: 2 ** 40, at: new Date(5000) },
  body: rhea.message.data_section(Buffer.from('body')),
});

const CONVERSATION = [
  SASL_HEADER,
  frame(
    composite(CODE['sasl-init'], types.wrap_symbol('PLAIN'), types.wrap_binary(Buffer.from('\0a\0b'))),
    undefined,
    1,
  ),
  AMQP_HEADER,
  open(text('vhost:/'), uint(512), types.wrap_ushort(9), uint(60_000)),
  begin(),
  attach(0, 'sender'),
  transfer(0, 0, MESSAGE),
  transfer(0, 1, MESSAGE.subarray(0, 50), { more: true }),
  transfer(0, 1, MESSAGE.subarray(50)),
  attach(1, 'receiver', '/exchange/x/key'),
  credit(1, 5, { drain: true }),
  disposition(0, 0, CODE.modified),
  frame(composite(CODE.detach, uint(0), flag(true))),
  frame(composite(CODE.end)),
  frame(composite(CODE.close, composite(CODE.error, types.wrap_symbol('some:error'), text('why')))),
];

function mutated(bytes: Buffer, random: SeededRandom): Buffer {
  const randomBelow = (n: number): number => Math.floor(random.next() * n);
  const copy = Buffer.from(bytes);
  for (let changes = 1 + randomBelow(3); changes > 0; changes--) {
    const at = randomBelow(copy.length);
    const how = randomBelow(10);
    if (how < 4) copy[at] = INTERESTING_BYTES[randomBelow(INTERESTING_BYTES.length)] ?? 0;
    else if (how < 8) copy[at] = (copy[at] ?? 0) ^ (1 << randomBelow(8));
    else if (how < 9) copy.fill(0xff, at, Math.min(at + 4, copy.length));
    else copy.copyWithin(at, randomBelow(copy.length));
  }
  return randomBelow(20) === 0 ? copy.subarray(0, randomBelow(copy.length)) : copy;
}

test(`any client input ends in a closed connection, with no leak and no broker error (seed ${SEED})`, {
  timeout: TIMEOUT_MS,
}, async () => {
  const printed = [vi.spyOn(console, 'error'), vi.spyOn(console, 'warn')];
  const random = new SeededRandom(SEED);
  const randomBelow = (n: number): number => Math.floor(random.next() * n);
  let delivering = 0;
  for (let round = 0; round < FRAMES; round++) {
    const frames = [...CONVERSATION];
    const at = randomBelow(frames.length);
    frames[at] = mutated(frames[at] ?? AMQP_HEADER, random);
    if (randomBelow(4) === 0)
      frames.splice(randomBelow(frames.length), randomBelow(2), frames[randomBelow(frames.length)] ?? AMQP_HEADER);
    const wire = new Wire();
    const bytes = Buffer.concat(frames);
    const cut = 1 + randomBelow(bytes.length - 1);
    wire.send(bytes.subarray(0, cut));
    wire.send(bytes.subarray(cut));
    wire.stream.push(null);
    await wire.closed;
    expect({ round, faults: wire.faults, ...wire.held }).toEqual({
      round,
      faults: [],
      deliveries: 0,
      consumers: 0,
      hosts: 0,
    });
    if (wire.of(CODE.transfer).length > 0) delivering++;
  }
  expect(delivering).toBeGreaterThan(FRAMES / 5);
  for (const spy of printed) expect(spy).not.toHaveBeenCalled();
});

test(`a damaged message is refused, or comes back with its bare message unchanged (seed ${SEED})`, {
  timeout: TIMEOUT_MS,
}, () => {
  const random = new SeededRandom(SEED);
  const bare = (bytes: Buffer): string => bytes.toString('hex', sectionsOf(bytes).bareAt);
  let accepted = 0;
  for (let round = 0; round < 5 * FRAMES; round++) {
    const bytes = mutated(MESSAGE, random);
    let read: ReturnType<typeof readMessage>;
    try {
      read = readMessage(bytes);
    } catch (error) {
      if (error instanceof AmqpError) continue;
      throw error;
    }
    const message = { ...read, exchange: '', routingKey: 'q' };
    expect(bare(Buffer.concat(writeMessage({ message, redelivered: false })))).toBe(bare(bytes));
    // a Kafka client can write arbitrary bytes as the sections of a record
    const forged = { ...message, sections: mutated(Buffer.from(read.sections ?? []), random) };
    expect(writeMessage({ message: forged, redelivered: false }).length).toBeGreaterThan(0);
    accepted++;
  }
  expect(accepted).toBeGreaterThan(FRAMES / 2);
});
