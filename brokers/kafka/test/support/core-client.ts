import { ClientLog, LogLimit } from '@robustmq/broker-common/internal/net';
import {
  type BrokerContext,
  type Clock,
  type Logger,
  noopMetrics,
  type StorageAdapter,
  silentLogger,
  systemRandom,
} from '@robustmq/core';
import { FramePool, MemoryShare } from '@robustmq/core/internal/runtime';
import { brokerContextDefaults, fakeAuthorizer, VirtualClock } from '@robustmq/core/internal/testing';
import { FakeStorage } from '../../../common/test/fake-storage.ts';
import { Identity } from '../../src/access/identity.ts';
import { apis } from '../../src/api/registry.ts';
import { Connection, type ConnectionPort, type ConnectionServices } from '../../src/connection.ts';
import { Coordinators } from '../../src/coordinator/coordinators.ts';
import { FetchReadAhead } from '../../src/fetch/read-ahead.ts';
import { FilteredTopics } from '../../src/filtered/filtered-topics.ts';
import { TopicPatterns } from '../../src/groups/consumer/topic-patterns.ts';
import { createMetrics } from '../../src/metrics.ts';
import { OutputAccount } from '../../src/output-account.ts';
import { TurnBatch } from '../../src/produce/turn-batch.ts';
import { codecOf } from '../../src/schema/compile.ts';
import type { Encodable, MessageTable } from '../../src/schema/table.ts';
import { DEFAULT_SETTINGS, type KafkaSettings } from '../../src/settings.ts';
import { Reader } from '../../src/wire/reader.ts';
import { Writer } from '../../src/wire/writer.ts';

/** A decoded message. Tests inspect it with `toMatchObject`. */
export type Message = Record<string, unknown>;

export interface CoreClientOptions {
  readonly settings?: Partial<KafkaSettings>;
  readonly authorize?: BrokerContext['authorizer']['authorize'];
  readonly memory?: MemoryShare;
  readonly logger?: Logger;
  readonly authenticator?: BrokerContext['authenticator'];
  readonly validation?: ConnectionServices['validation'];
}

/**
 * Drives a connection without a socket: sends requests, decodes responses and records all calls that the connection
 * makes to its `ConnectionPort`.
 */
export class CoreClient<S extends StorageAdapter = FakeStorage> implements ConnectionPort {
  readonly storage: S;
  readonly clock: Clock;
  readonly services: ConnectionServices;
  readonly coordinators: Coordinators;
  readonly connection: Connection;
  readonly log: string[] = [];
  reading = true;
  closed: 'flushed' | 'cut' | undefined;
  /** Response frames that `answer` has not consumed yet. */
  readonly frames: Buffer[] = [];
  /** The original parts of each write. */
  readonly writes: (readonly Uint8Array[])[] = [];
  heldBytes = 0;
  #correlationId = 0;
  #wakeReader: (() => void) | undefined;

  constructor(
    surroundings: CoreClientOptions = {},
    shared: { storage?: S; clock?: Clock; id?: number; coordinators?: Coordinators } = {},
  ) {
    // if no storage is given, S is its default, FakeStorage
    this.storage = shared.storage ?? (new FakeStorage() as unknown as S);
    this.clock = shared.clock ?? new VirtualClock();
    const output = new OutputAccount(surroundings.settings?.maxResponseBytes ?? DEFAULT_SETTINGS.maxResponseBytes);
    const settings = { ...DEFAULT_SETTINGS, ...surroundings.settings };
    const logger = surroundings.logger ?? silentLogger;
    this.coordinators =
      shared.coordinators ??
      new Coordinators({
        node: { id: 1 },
        storage: this.storage,
        settings,
        clock: this.clock,
        logger,
        metrics: noopMetrics,
      });
    this.services = {
      ...brokerContextDefaults(),
      apis,
      storage: this.storage,
      authorizer: fakeAuthorizer(surroundings.authorize),
      node: { id: shared.id ?? 1, clusterId: 'core-test' },
      memory: surroundings.memory ?? new MemoryShare('in flight', 64 * 1024 * 1024),
      output,
      frames: new FramePool(1024 * 1024),
      validation: surroundings.validation ?? { validate: () => undefined, hasSpareCores: false },
      readAhead: new FetchReadAhead(this.clock),
      fetchSessionMemory: new MemoryShare('fetch sessions', settings.maxResponseBytes / 4),
      turnBatch: new TurnBatch(),
      filtered: new FilteredTopics(this.storage),
      patterns: new TopicPatterns(this.storage, this.clock, logger),
      settings,
      clock: this.clock,
      random: systemRandom,
      groups: this.coordinators.groups,
      transactions: this.coordinators.transactions,
      queues: this.coordinators.queues,
      logger,
      metrics: createMetrics(noopMetrics, { connections: () => 1, outputBytes: () => output.held }),
    };
    this.connection = new Connection(this.services, this, {
      identity: new Identity(
        { name: 'anonymous', tenant: 'default' },
        {
          login: { protocol: 'kafka', host: 'client.test' },
          authenticator: surroundings.authenticator ?? brokerContextDefaults().authenticator,
          random: systemRandom,
        },
      ),
      endpoint: { host: 'broker.test', port: 9092 },
      log: new ClientLog(new LogLimit(this.clock), this.#logger(), 'client.test'),
    });
  }

  /** Sends a request and waits for its response. */
  async call(apiKey: number, version: number, message: Message): Promise<Message> {
    this.send(apiKey, version, message);
    return this.answer(apiKey, version);
  }

  send(apiKey: number, version: number, message: Message): void {
    this.connection.receive(this.frame(apiKey, version, message));
  }

  frame(apiKey: number, version: number, message: Message): Buffer {
    const entry = apis.get(apiKey);
    if (entry === undefined) throw new Error(`unknown API key ${apiKey}`);
    const codec = codecOf(entry.api.request, version);
    const writer = new Writer();
    writer.int16(apiKey);
    writer.int16(version);
    writer.int32(++this.#correlationId);
    writer.string('core-test', false);
    if (codec.flexible) writer.uvarint(0);
    codec.encode(writer, message as Encodable<MessageTable>);
    return framed(Buffer.concat(writer.finish()));
  }

  /** Waits for the next response. */
  async answer(apiKey: number, version: number): Promise<Message> {
    while (this.frames.length === 0) {
      if (this.closed !== undefined) throw new Error(`closed: ${this.log.join('; ')}`);
      await new Promise<void>((resolve) => {
        this.#wakeReader = resolve;
      });
    }
    return decodeResponse(this.frames.shift() ?? Buffer.alloc(0), apiKey, version);
  }

  correlationIds(): number[] {
    return this.frames.map((frame) => frame.readInt32BE(4));
  }

  write(parts: readonly Uint8Array[], heldBytes: number): void {
    this.writes.push(parts);
    this.heldBytes += heldBytes;
    const bytes = Buffer.concat(parts);
    for (let at = 0; at < bytes.length;) {
      const end = at + 4 + bytes.readInt32BE(at);
      this.frames.push(bytes.subarray(at, end));
      at = end;
    }
    this.#wakeReader?.();
  }

  setReading(reading: boolean): void {
    this.reading = reading;
  }

  close(flush: boolean): void {
    this.closed = flush ? 'flushed' : 'cut';
    this.#wakeReader?.();
  }

  #logger(): Logger {
    const keep = (fields: { readonly why?: string }, message: string): void => {
      this.log.push(`${message} ${fields.why ?? ''}`);
    };
    return { debug: () => {}, info: keep, warn: keep, error: keep, child: () => this.#logger() };
  }
}

/** Decodes a response frame, which must include its size prefix. */
export function decodeResponse(frame: Buffer, apiKey: number, version: number): Message {
  const table = apis.get(apiKey)?.api.response as MessageTable;
  const codec = codecOf(table, version);
  const reader = new Reader(frame, 8, Number.POSITIVE_INFINITY);
  if (codec.flexible && apiKey !== 18) reader.uvarint();
  const message = codec.decode(reader) as Message;
  if (reader.remaining > 0) throw new Error(`${reader.remaining} unexpected bytes after the response`);
  return message;
}

export function framed(body: Uint8Array): Buffer {
  const size = Buffer.alloc(4);
  size.writeInt32BE(body.length);
  return Buffer.concat([size, body]);
}

/** Waits one event loop iteration, so that pending promise callbacks run. */
export function settled(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
