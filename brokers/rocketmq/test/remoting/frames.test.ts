/**
 * To run more frames, or with another seed: `FUZZ_FRAMES=1000000 SEED=7 npm test -- brokers/rocketmq/test/remoting`.
 */
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { RemotingRefusal } from '../../src/remoting/codes.ts';
import { type Command, FrameError, FrameReader } from '../../src/remoting/frame.ts';
import { decodeBatch } from '../../src/remoting/send.ts';
import { encodeStored, StoreHost } from '../../src/remoting/stored.ts';
import { batch, frame, messagesIn, properties } from './wire.ts';

const SEED = Number(process.env.SEED ?? 1);
const FRAMES = Number(process.env.FUZZ_FRAMES ?? 2000);
const BODY = batch(['one', { TAGS: 'ä', DELAY: 3 }], ['', { KEYS: 'a b', TIMER_DELAY_SEC: 5 }]);
const FIELDS = { b: 'orders', i: properties({ größe: '✓' }), empty: '' };
const SAMPLES = [false, true].map((isBinary) => frame(320, FIELDS, BODY, { isBinary, opaque: -7, remark: 'ß' }));

function read(chunks: readonly Buffer[]): Command[] {
  const reader = new FrameReader();
  const commands: Command[] = [];
  for (const [index, chunk] of chunks.entries()) {
    reader.push(chunk);
    // skip some reads, because chunks accumulate while a real connection is waiting
    if (index % 3 === 1 && index < chunks.length - 1) continue;
    for (let command = reader.next(4096); command !== undefined; command = reader.next(4096)) commands.push(command);
  }
  return commands;
}

test('a header in RocketMQ’s serialization is read as its clients write it', () => {
  const bytes = Buffer.from(
    '00000023 0100001e 0069 09 013d 00000005 00000002 00000000 00000009 0001 62 00000002 6869 21'.replaceAll(' ', ''),
    'hex',
  );
  expect(read([bytes])).toMatchObject([
    { code: 105, language: 'GO', version: 317, opaque: 5, flag: 2, fields: { b: 'hi' }, body: Buffer.from('!') },
  ]);
});

test('frames parse the same however the bytes are split', () => {
  const random = new SeededRandom(SEED);
  const bytes = Buffer.concat([...SAMPLES, ...SAMPLES]);
  const whole = read([bytes]);
  expect(whole).toMatchObject(Array(4).fill({ code: 320, opaque: -7, remark: 'ß', fields: FIELDS, body: BODY }));
  const flat = (commands: Command[]): string =>
    JSON.stringify(commands.map((one) => ({ ...one, body: `${one.body}` })));
  for (const maxChunkBytes of [1, 3, 9, 50, 200, 300, 500, 700]) {
    const chunks = [];
    for (let at = 0; at < bytes.length; at += chunks.at(-1)?.length ?? 0)
      chunks.push(bytes.subarray(at, at + 1 + Math.floor(random.next() * maxChunkBytes)));
    expect(flat(read(chunks)), `seed ${SEED}`).toBe(flat(whole));
  }
});

test('corrupted frames and batches are parsed or refused, and cause no other error', {
  timeout: 60_000 + FRAMES,
}, () => {
  const random = new SeededRandom(SEED);
  const outcomes = { read: 0, FrameError: 0, Refused: 0 };
  for (let round = 0; round < FRAMES; round++) {
    const bytes = Buffer.from(SAMPLES[round % 2] ?? []);
    for (let changes = 1 + Math.floor(random.next() * 3); changes > 0; changes--)
      bytes[Math.floor(random.next() * bytes.length)] =
        [0, 1, 2, 0x7f, 0x80, 0xff][Math.floor(random.next() * 12)] ?? Math.floor(random.next() * 256);
    try {
      for (const { fields, body } of read([bytes])) {
        if (Object.values(fields).some((value) => typeof (value ?? '') !== 'string'))
          throw new Error('a header field is not a string');
        Array.from(decodeBatch(body, { nowMs: 0, producerGroup: undefined }));
        outcomes.read++;
      }
    } catch (cause) {
      if (cause instanceof FrameError) outcomes.FrameError++;
      else if (cause instanceof RemotingRefusal) outcomes.Refused++;
      else throw new Error(`seed ${SEED}: ${bytes.toString('hex')}`, { cause });
    }
  }
  expect(Math.min(...Object.values(outcomes))).toBeGreaterThan(FRAMES / 100);
});

test('records from other protocols cannot break or forge the properties of a message', () => {
  const headers = { plain: 'yes', forged: 'x\x02TAGS\x01admin', huge: 'ä'.repeat(20_000), UNIQ_KEY: 'other', last: '' };
  const message = { id: 'ID', body: Buffer.from('b'), keys: [], properties: new Map(Object.entries(headers)) };
  const where = { topic: 't'.repeat(200), queue: 0, offset: 2 ** 40 + 1, storedAt: 1, locator: 2n ** 62n };
  const both = Array(2).fill({ ...message, ...where });
  const [, second] = messagesIn(encodeStored(both, { storeHost: new StoreHost('::1', 1), language: 'JAVA' }));
  expect(second).toMatchObject({ topic: where.topic, offset: where.offset, locator: `${where.locator}` });
  expect(second?.properties).toEqual({
    plain: 'yes',
    last: '',
    CLUSTER: 'DefaultCluster',
    MSG_REGION: 'DefaultRegion',
    TRACE_ON: 'true',
    UNIQ_KEY: 'ID',
  });
});
