/**
 * Seeded AMQP 0-9-1 conversations in which frames are mutated one at a time. Each mutated frame is sent on a connection
 * that is still open.
 */
import { inspect } from 'node:util';
import type { Random } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { type FieldTable, NO_FIELDS } from '../../src/model/message.ts';
import type { VirtualHosts } from '../../src/model/port.ts';
import type { Method } from '../../src/v091/codec/method.ts';
import { METHODS } from '../../src/v091/codec/methods.ts';
import { CLOSE, CONSUME, DECLARE, framesOf, handshakeMethods, Peer, PUBLISH } from './peer.ts';
import { EVERY_PROPERTY, EVERY_TYPE } from './samples.ts';

const BOUNDARY_BYTES = [0, 1, 0x7f, 0x80, 0xce, 0xff];
const ARGUMENTS: FieldTable = new Map([
  ['x-message-ttl', { type: 'I', value: 1000 }],
  ['x-max-length', { type: 'b', value: 5 }],
  ['x-max-priority', { type: 'b', value: 2 }],
  ['x-dead-letter-exchange', { type: 'S', value: Buffer.from('amq.fanout') }],
]);
/** Common client commands, which create consumers and deliveries for the other commands to act on. */
const COMMON_METHODS: readonly Method[] = [
  ...[PUBLISH, PUBLISH, PUBLISH, CONSUME, DECLARE, { ...DECLARE, queue: '', exclusive: true, arguments: ARGUMENTS }],
  { name: 'basic.get', queue: 'q', noAck: false },
  { name: 'basic.nack', deliveryTag: 0, multiple: true, requeue: false },
];

/**
 * `hosts` replaces the scripted host that each connection gets by default.
 * @returns the number of mutated frames for each response
 * @throws if the broker logs an internal error, writes an invalid frame, or leaks resources of a closed connection
 */
export async function fuzz(seed: number, frames: number, hosts?: VirtualHosts): Promise<Record<string, number>> {
  const random = new SeededRandom(seed);
  const answers: Record<string, number> = {};
  for (let done = 0; done < frames;) {
    const peer = new Peer(hosts && { hosts });
    const sent: Buffer[] = [];
    const script = [...handshakeMethods().map((method) => framesOf(0, method)), framesOf(1, { name: 'channel.open' })];
    const mutatesHandshake = random.next() < 0.1;
    if (mutatesHandshake) script.length = 1 + randomBelow(random, script.length);
    else
      script.push(
        framesOf(1, DECLARE),
        command(random, COMMON_METHODS),
        command(random, COMMON_METHODS),
        command(random, COMMON_METHODS),
      );
    let last = mutatesHandshake ? script.pop() : undefined;
    for (const bytes of script) peer.stream.push(bytes);
    let answer = await responseOf(peer);
    while (done < frames && !answer.startsWith('connection')) {
      const { bytes, isFramed } = mutated(
        random,
        last ?? command(random, random.next() < 0.5 ? COMMON_METHODS : [anyMethod(random)]),
      );
      sent.push(bytes);
      const cut = randomBelow(random, bytes.length);
      for (const part of [bytes.subarray(0, cut), bytes.subarray(cut)]) peer.stream.push(part);
      answer = await responseOf(peer);
      answers[answer] = (answers[answer] ?? 0) + 1;
      done++;
      // otherwise the next frame would be parsed as the rest of this one
      if (!isFramed || mutatesHandshake || peer.connection.session.assembler.arrivingBytes > 0) break;
      last = undefined;
    }
    peer.stream.push(null);
    await peer.closed;
    const { held, consumers } = peer.host;
    const kept = held + consumers.size + peer.services.memory.used + peer.services.uncommitted.used;
    if (peer.errors.length > 0 || kept > 0 || answer === 'connection.close 541')
      throw new Error(
        `seed ${seed}, frame ${done}: ${inspect({ answer, errors: peer.errors, kept, sent: sent.map((bytes) => bytes.toString('hex', 0, 400)) }, { depth: 4 })}`,
      );
  }
  return answers;
}

/** Returns the broker's response, and reopens the channel if the broker closed it. */
async function responseOf(peer: Peer): Promise<string> {
  const received = await peer.answers();
  const end = received.find((answer) => answer.startsWith('connection.close'));
  const refusal = received.find((answer) => answer.startsWith('channel.close'));
  if (end === undefined && refusal !== undefined)
    peer.send(1, { name: 'channel.close-ok' }).send(1, { name: 'channel.open' });
  return end ?? refusal ?? 'no error';
}

function command(random: Random, methods: readonly Method[]): Buffer {
  const method = pick(random, methods);
  const channel = method.name.startsWith('connection.') ? 0 : 1;
  if (method.name !== 'basic.publish') return framesOf(channel, method);
  const body = Buffer.alloc(pick(random, [0, 3, 3, 100, 5000]), 'body');
  return framesOf(channel, method, { properties: pick(random, [{}, EVERY_PROPERTY]), body });
}

function anyMethod(random: Random): Method {
  const [name, [, , fields]] = pick(random, ALL_METHODS);
  const values = {
    bit: [false, true],
    shortstr: ['', 'q', 'c', 'missing', 'direct', 'amq.topic', '#.*'],
    longstr: [Buffer.from('guest')],
    table: [NO_FIELDS, EVERY_TYPE, ARGUMENTS],
  };
  const filled = Object.entries<string>(fields).map(([field, type]) => [
    field,
    pick(random, Reflect.get(values, type) ?? [0, 1, 2]),
  ]);
  return { ...CLOSE, name, ...Object.fromEntries(filled) };
}

const ALL_METHODS = Object.entries(METHODS);

/** Mutates one of the frames. `isFramed` is true if its size field is still correct. */
function mutated(random: Random, command: Buffer): { readonly bytes: Buffer; readonly isFramed: boolean } {
  const frames: Buffer[] = [];
  for (let at = 0; at < command.length; at += frames.at(-1)?.length ?? 0)
    frames.push(command.subarray(at, at + 8 + command.readUInt32BE(at + 3)));
  const which = randomBelow(random, frames.length);
  const frame = frames[which] as Buffer;
  const isFramed = random.next() < 0.9;
  let changed = frame;
  while (changed.equals(frame))
    if (isFramed) {
      const payload = changeBytes(random, frame.subarray(7, -1));
      changed = Buffer.concat([frame.subarray(0, 7), payload, frame.subarray(-1)]);
      changed.writeUInt32BE(payload.length, 3);
    } else changed = Buffer.concat([changeBytes(random, frame.subarray(0, 7)), frame.subarray(7)]);
  return { bytes: Buffer.concat(frames.with(which, changed)), isFramed };
}

function changeBytes(random: Random, given: Buffer): Buffer {
  const bytes = Buffer.from(given);
  const at = randomBelow(random, bytes.length);
  const some = 1 + randomBelow(random, 4);
  switch (randomBelow(random, 8)) {
    case 0:
      return bytes.subarray(0, at);
    case 1:
      return Buffer.concat([bytes.subarray(0, at), bytes.subarray(at + some)]);
    case 2:
      return Buffer.concat([bytes.subarray(0, at + some), bytes.subarray(at)]);
    case 3:
      return bytes.fill(pick(random, BOUNDARY_BYTES), at, Math.min(at + some, bytes.length));
    case 4:
      return bytes.fill(randomBelow(random, 256), at, at + 1);
    default:
      return bytes.fill((bytes[at] ?? 0) ^ (1 << randomBelow(random, 8)), at, at + 1);
  }
}

function randomBelow(random: Random, bound: number): number {
  return Math.floor(random.next() * bound);
}

function pick<T>(random: Random, values: readonly T[]): T {
  return values[randomBelow(random, values.length)] as T;
}
