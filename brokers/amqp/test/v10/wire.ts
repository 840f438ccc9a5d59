/**
 * A test harness for an AMQP 1.0 connection without a socket. Its mock virtual host has one queue, and counts open
 * deliveries, consumers and sessions to detect leaks.
 */
import { Duplex } from 'node:stream';
import { ChunkBuffer, ClientLog, DeadlineSweep, LogLimit, TickBudget } from '@robustmq/broker-common/internal/net';
import { type Logger, systemClock, systemRandom } from '@robustmq/core';
import { MemoryShare } from '@robustmq/core/internal/runtime';
import type { Message } from '../../src/model/message.ts';
import type { Consumer, HostSession, Queue } from '../../src/model/port.ts';
import type { AmqpServices } from '../../src/services.ts';
import type { AmqpSettings } from '../../src/settings.ts';
import { Connection } from '../../src/v10/connection.ts';
import { type Frame, frameStart, readFrame, takeFrame } from '../../src/v10/frames.ts';
import { CODE, composite, described, encode, type TypedValue, types } from '../../src/v10/values.ts';

export const { wrap_uint: uint, wrap_boolean: flag, wrap_string: text } = types;
export const AMQP_HEADER = Buffer.from('AMQP\x00\x01\x00\x00', 'latin1');
export const SASL_HEADER = Buffer.from('AMQP\x03\x01\x00\x00', 'latin1');

export function frame(performative: TypedValue, payload: Uint8Array = Buffer.alloc(0), type = 0): Buffer {
  return Buffer.concat([frameStart(0, performative, payload.length, type), payload]);
}

export const data = (body: Uint8Array): Buffer => encode(described(CODE.data, types.wrap_binary(body)));
export const open = (...rest: (TypedValue | undefined)[]): Buffer => frame(composite(CODE.open, text('test'), ...rest));
export const begin = (window = 1000): Buffer => frame(composite(CODE.begin, undefined, uint(0), uint(window), uint(9)));

export function attach(handle: number, role: 'sender' | 'receiver', address = '/queues/q'): Buffer {
  const ends = [composite(CODE.source, text(address)), composite(CODE.target, text(address))];
  return frame(
    composite(CODE.attach, text('link'), uint(handle), flag(role === 'receiver'), undefined, undefined, ...ends),
  );
}

export function credit(handle: number, count: number, { window = 1000, seen = 0, drain = false } = {}): Buffer {
  const numbers = [seen, window, 0, 9, handle, 0, count].map(uint);
  return frame(composite(CODE.flow, ...numbers, undefined, flag(drain)));
}

export function transfer(
  handle: number,
  id: number,
  payload: Uint8Array,
  { more = false, aborted = false } = {},
): Buffer {
  const start = [uint(handle), uint(id), types.wrap_binary(Buffer.from('t')), uint(0), flag(false), flag(more)];
  return frame(composite(CODE.transfer, ...start, undefined, undefined, undefined, flag(aborted)), payload);
}

export function disposition(first: number, last: number, outcome: number): Buffer {
  return frame(composite(CODE.disposition, flag(true), uint(first), uint(last), flag(true), composite(outcome)));
}

export class Wire {
  readonly ready: Message[] = [];
  /** Warnings and errors that the broker has logged. */
  readonly faults: unknown[] = [];
  /** Numbers of open deliveries, consumers and host sessions. */
  readonly held = { deliveries: 0, consumers: 0, hosts: 0 };
  readonly memory: MemoryShare = new MemoryShare('test', 2 ** 20);
  readonly frames: Frame[] = [];
  readonly closed: Promise<void>;
  readonly stream: Duplex;
  /** The mock host's `publish` returns this promise, so a test sets it to apply backpressure. */
  backpressure: Promise<void> | undefined;
  readonly #received = new ChunkBuffer();
  #changed: (() => void) | undefined;
  #resumeWrite: (() => void) | undefined;
  #isReading = true;

  constructor(settings: Partial<AmqpSettings> = {}) {
    this.stream = new Duplex({
      read: () => {},
      write: (chunk: Buffer, _, done) => {
        this.#receive(chunk);
        if (this.#isReading) done();
        else this.#resumeWrite = done;
      },
    });
    const fault = (fields: object): void => void this.faults.push(fields);
    const logger: Logger = { debug: () => {}, info: () => {}, warn: fault, error: fault, child: () => logger };
    const flow = () => ({ received: { value: 0 }, sent: { value: 0 } });
    let closed = (): void => {};
    this.closed = new Promise((resolve) => {
      closed = resolve;
    });
    const limits = { maxChannels: 8, maxConsumers: 8, maxFrameBytes: 131_072, maxMessageBytes: 262_144 };
    const services = {
      settings: { connectTimeoutMs: 60_000, heartbeatMs: 60_000, ...limits, ...settings },
      hosts: { open: async () => this.#host() },
      clusterId: 'cluster',
      clock: systemClock,
      random: systemRandom,
      logger,
      memory: this.memory,
      partlyReceived: { bytes: 0 },
      sweep: new DeadlineSweep(systemClock, 10),
      reading: new TickBudget(2 ** 20),
      traffic: { messages: flow(), bytes: flow() },
      identify: async () => ({ name: 'guest', tenant: 'default' }),
      isValid: () => true,
      meter: () => undefined,
      closed,
    };
    const peer = { host: 'test', port: 1, endpoint: { host: 'test', port: 2 }, listener: 'test' };
    const log = new ClientLog(new LogLimit(systemClock), logger, 'test');
    new Connection(this.stream, services as unknown as AmqpServices, log, peer);
  }

  send(...pieces: Uint8Array[]): void {
    this.stream.push(Buffer.concat(pieces));
  }

  set isReading(isReading: boolean) {
    this.#isReading = isReading;
    if (isReading) this.#resumeWrite?.();
  }

  of(code: number): Frame[] {
    return this.frames.filter(({ performative }) => performative?.code === code);
  }

  /** Waits for the nth frame of a kind. */
  async frame(code: number, nth = 1): Promise<Frame> {
    for (;;) {
      const found = this.of(code)[nth - 1];
      if (found !== undefined) return found;
      await new Promise<void>((resolve) => {
        this.#changed = resolve;
      });
    }
  }

  #receive(chunk: Buffer): void {
    this.#received.push(chunk);
    for (;;) {
      let bytes: Buffer | undefined;
      try {
        bytes = takeFrame(this.#received, 2 ** 24);
      } catch {
        // a protocol header, read as a frame size, exceeds the limit
        if (this.#received.take(8)?.toString('latin1', 0, 4) === 'AMQP') continue;
        this.faults.push('the broker wrote bytes that are not a valid frame');
      }
      if (bytes === undefined) break;
      this.frames.push(readFrame(bytes));
    }
    this.#changed?.();
  }

  #host(): HostSession {
    this.held.hosts++;
    const queue: Partial<Queue> = {
      counts: async () => ({ messages: this.ready.length, unacknowledged: 0, consumers: 0 }),
      consume: async (consumer) => {
        this.held.consumers++;
        return { pump: () => this.#pump(consumer), cancel: async () => void this.held.consumers-- };
      },
    };
    const host: Partial<HostSession> = {
      queue: async () => queue as Queue,
      checkRead: () => {},
      checkExchange: async () => {},
      declareQueue: async () => ({ name: 'made', ...(await (queue as Queue).counts()) }),
      deleteQueue: async () => 0,
      bind: async () => {},
      publish: (message, sink, token) => {
        this.ready.push(message);
        sink.published(token, 'stored');
        return this.backpressure;
      },
      close: async () => void this.held.hosts--,
    };
    return host as HostSession;
  }

  #pump(consumer: Consumer): void {
    while (consumer.credit() > 0) {
      const message = this.ready.shift();
      if (message === undefined) return;
      this.held.deliveries++;
      const settle = (outcome: string): void => {
        this.held.deliveries--;
        if (outcome === 'requeue') this.ready.push(message);
      };
      consumer.deliver({ message, redelivered: false, settle });
    }
  }
}
