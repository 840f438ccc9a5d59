import { Duplex } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { ClientLog, DeadlineSweep, LogLimit, TickBudget } from '@robustmq/broker-common/internal/net';
import { ANONYMOUS } from '@robustmq/broker-common/internal/topics';
import { silentLogger, systemRandom } from '@robustmq/core';
import { MemoryShare } from '@robustmq/core/internal/runtime';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { type Message, NO_FIELDS } from '../../src/model/message.ts';
import type { AmqpServices } from '../../src/services.ts';
import { type AmqpSettings, settingsSchema } from '../../src/settings.ts';
import { FRAME } from '../../src/v091/codec/frame.ts';
import { writeFrames } from '../../src/v091/codec/frame-writer.ts';
import { Framer } from '../../src/v091/codec/framer.ts';
import { type Method, readMethod } from '../../src/v091/codec/method.ts';
import { readProperties } from '../../src/v091/codec/properties.ts';
import { Writer } from '../../src/v091/codec/writer.ts';
import { Connection } from '../../src/v091/connection.ts';
import { ScriptedHost } from './scripted-host.ts';

export type Content = Pick<Message, 'properties' | 'body'>;

export const SETTINGS = Object.fromEntries(
  Object.entries(settingsSchema.properties as Record<string, { default: unknown }>).map(([name, schema]) => [
    name,
    schema.default,
  ]),
) as unknown as AmqpSettings;

export const HEADER: Buffer = Buffer.from('AMQP\0\0\x09\x01', 'latin1');
const ADDRESS = { host: '127.0.0.1', port: 1 };

export function handshakeMethods(heartbeat = 0): [Method<'connection.start-ok'>, Method<'connection.tune-ok'>, Method] {
  const yes = { type: 't', value: true } as const;
  const capabilities = new Map(['connection.blocked', 'consumer_cancel_notify'].map((name) => [name, yes]));
  return [
    {
      name: 'connection.start-ok',
      clientProperties: new Map([['capabilities', { type: 'F', value: capabilities }]]),
      mechanism: 'PLAIN',
      response: Buffer.from('\0guest\0guest'),
      locale: 'en_US',
    },
    { name: 'connection.tune-ok', channelMax: 10, frameMax: 4096, heartbeat },
    { name: 'connection.open', virtualHost: '/' },
  ];
}

export const CLOSE = { replyCode: 200, replyText: '', classId: 0, methodId: 0 } as const;
export const PUBLISH = {
  name: 'basic.publish',
  exchange: '',
  routingKey: 'q',
  mandatory: false,
  immediate: false,
} as const;
export const CONSUME: Method<'basic.consume'> = {
  name: 'basic.consume',
  queue: 'q',
  consumerTag: 'c',
  arguments: NO_FIELDS,
  noLocal: false,
  noAck: false,
  exclusive: false,
  noWait: false,
};
export const DECLARE: Method<'queue.declare'> = {
  name: 'queue.declare',
  queue: 'q',
  arguments: NO_FIELDS,
  passive: false,
  durable: false,
  exclusive: false,
  autoDelete: false,
  noWait: false,
};

export function framesOf(channel: number, method: Method, content?: Content): Buffer {
  const writer = new Writer();
  const output = {
    get page() {
      return writer.bytes;
    },
    claim: (bytes: number) => writer.claim(bytes),
    write: (chunk: Uint8Array) => writer.raw(chunk),
  };
  writeFrames(output, 4096, channel, method, content);
  return writer.written;
}

/** A scripted client on a connection without a socket. */
export class Peer {
  readonly host: ScriptedHost = new ScriptedHost();
  readonly services: AmqpServices;
  readonly connection: Connection;
  readonly stream: Duplex;
  readonly received: (Method & { readonly channel: number })[] = [];
  readonly bodies: Buffer[] = [];
  /** Internal errors that the broker has logged. */
  readonly errors: object[] = [];
  /** Resolves when the broker has released the connection. */
  readonly closed: Promise<unknown>;
  heartbeats = 0;
  /** While this is set, the peer stops reading. The array collects the callbacks that resume the writes. */
  stalled: (() => void)[] | undefined;
  readonly #framer = new Framer(SETTINGS.maxFrameBytes);

  constructor(services: Partial<AmqpServices> = {}) {
    // with the clock stopped, the tick budget never runs out, so all responses arrive in one event loop iteration
    const { clock = new VirtualClock() } = services;
    const flow = { received: { value: 0 }, sent: { value: 0 } };
    const closed = Promise.withResolvers<unknown>();
    this.closed = closed.promise;
    this.services = {
      settings: SETTINGS,
      clusterId: 'test',
      clock,
      random: systemRandom,
      logger: silentLogger,
      hosts: { open: async () => this.host },
      memory: new MemoryShare('inflight', 64 * 2 ** 20),
      uncommitted: new MemoryShare('uncommitted', 64 * 2 ** 20),
      sweep: new DeadlineSweep(clock, 200),
      reading: new TickBudget(2 ** 30),
      traffic: { messages: flow, bytes: flow },
      identify: async () => ANONYMOUS,
      isValid: () => true,
      meter: () => undefined,
      closed: closed.resolve,
      ...services,
    };
    this.stream = new Duplex({
      read: () => {},
      write: (chunk: Buffer, _, done) => {
        this.#receive(chunk);
        if (this.stalled === undefined) done();
        else this.stalled.push(done);
      },
    });
    this.stream.pause().push(HEADER);
    const logger = { ...silentLogger, error: (fields: object) => void this.errors.push(fields) };
    const log = new ClientLog(new LogLimit(clock), logger, ADDRESS.host);
    this.connection = new Connection(this.stream, this.services, log, { ...ADDRESS, endpoint: ADDRESS, listener: '' });
  }

  /** Opens a connection and channel 1. */
  static async open(services: Partial<AmqpServices> = {}, heartbeat = 0): Promise<Peer> {
    const peer = new Peer(services);
    for (const method of handshakeMethods(heartbeat)) peer.send(0, method);
    await peer.send(1, { name: 'channel.open' }).answers();
    return peer;
  }

  send(channel: number, method: Method, content?: Content): this {
    this.stream.push(framesOf(channel, method, content));
    return this;
  }

  publish(body: string | Buffer, fields: Partial<Method<'basic.publish'>> = {}, channel = 1): this {
    return this.send(channel, { ...PUBLISH, ...fields }, { properties: {}, body: Buffer.from(body) });
  }

  /**
   * Lets the broker finish its work, then returns the methods received since the last call: each name with its reply
   * code or delivery tag, and `+` for `multiple`.
   */
  async answers(): Promise<string[]> {
    await setImmediate();
    return this.received.splice(0).map((method) => {
      if ('replyCode' in method) return `${method.name} ${method.replyCode}`;
      const more = 'multiple' in method && method.multiple ? '+' : '';
      return 'deliveryTag' in method ? `${method.name} ${method.deliveryTag}${more}` : method.name;
    });
  }

  #receive(chunk: Buffer): void {
    const framer = this.#framer;
    framer.push(Buffer.from(chunk));
    for (let payload = framer.next(); payload !== undefined; payload = framer.next())
      if (framer.type === FRAME.method) this.received.push({ ...readMethod(payload), channel: framer.channel });
      else if (framer.type === FRAME.heartbeat) this.heartbeats++;
      else if (framer.type === FRAME.body) this.bodies.push(payload.bytes.subarray(payload.at, payload.end));
      else {
        payload.skip(12);
        readProperties(payload);
        payload.finish();
      }
  }
}
