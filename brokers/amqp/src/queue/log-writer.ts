import { sizeOf } from '@robustmq/broker-common/internal/state';
import { waitForTopic } from '@robustmq/broker-common/internal/topics';
import { isStorageError, type RecordHeader, type RecordToWrite, type Shard, type Topic } from '@robustmq/core';
import { AmqpError } from '../errors.ts';
import type { Message } from '../model/message.ts';
import type { PublishSink } from '../model/port.ts';
import { toRecord } from '../record/record.ts';
import type { QueueServices } from './backing.ts';
import { Fifo } from './fifo.ts';
import type { QueueSpec } from './spec.ts';
import { shardFor, topicOfQueue, withKeyFor } from './topics.ts';

/** How long to wait for the queue's topic. A node may learn of a queue before it learns of the topic. */
const TOPIC_WAIT = { timeoutMs: 5000, pollIntervalMs: 20 };

export interface PendingPublish {
  readonly message: Message;
  readonly sink: PublishSink;
  readonly token: number;
}

/** Appends messages to a queue's topic, from any node, in call order. */
export class LogWriter {
  readonly #shared: QueueServices;
  readonly #spec: QueueSpec;
  readonly #topic: string;
  readonly #sinks = new Map<number, ShardSink>();
  /** Messages waiting for the topic or for capacity. */
  readonly #waiting = new Fifo<PendingPublish>();
  #last: (Omit<Message, 'body'> & { readonly headers: readonly RecordHeader[] }) | undefined;
  #drained: Promise<void> | undefined;

  constructor(shared: QueueServices, spec: QueueSpec) {
    this.#shared = shared;
    this.#spec = spec;
    this.#topic = topicOfQueue(spec.identity);
  }

  enqueue(message: Message, sink: PublishSink, token: number): Promise<void> | undefined {
    const pending = { message, sink, token };
    const topic = this.#drained === undefined ? this.#shared.storage.topic(this.#topic) : undefined;
    if (topic !== undefined && this.#write(topic, pending) === undefined) return undefined;
    this.#waiting.push(pending);
    this.#drained ??= this.#drain();
    return this.#drained;
  }

  /** Never rejects. */
  async #drain(): Promise<void> {
    const { storage, clock } = this.#shared;
    const topic = await waitForTopic(clock, TOPIC_WAIT, () => storage.topic(this.#topic));
    for (let pending = this.#waiting.shift(); pending !== undefined; pending = this.#waiting.shift()) {
      if (topic === undefined) pending.sink.published(pending.token, 'refused');
      else
        for (let backpressure = this.#write(topic, pending); backpressure; backpressure = this.#write(topic, pending))
          await backpressure;
    }
    this.#drained = undefined;
  }

  /** @returns a promise that resolves when to retry, if there is no capacity */
  #write(topic: Topic, pending: PendingPublish): Promise<void> | undefined {
    const { storage, publisher, clock } = this.#shared;
    const shard = shardFor(storage, topic, this.#spec, pending.message);
    const record = withKeyFor(this.#shared, topic, this.#recordOf(pending.message, clock.wall()));
    const bytes = sizeOf(record);
    const backpressure = publisher.reserve(shard, bytes);
    if (backpressure !== undefined) return backpressure;
    let sink = this.#sinks.get(shard.index);
    if (sink?.shard !== shard) {
      sink = new ShardSink(shard);
      this.#sinks.set(shard.index, sink);
    }
    sink.pending.push(pending);
    publisher.publish(shard, record, bytes, sink, 0, '');
    return undefined;
  }

  /**
   * Reuses the previous message's record headers where they are the same. Messages with buffer views are not cached,
   * since they would pin the socket's read buffer.
   */
  #recordOf(message: Message, timestamp: number): RecordToWrite {
    const { exchange, routingKey, properties, body, sections } = message;
    const last = this.#last;
    const isAlike = last?.properties === properties && last.exchange === exchange && last.routingKey === routingKey;
    if (isAlike && sections === undefined) return { timestamp, key: null, value: body, headers: last.headers };
    const record = toRecord(message, this.#spec.identity.name, timestamp);
    if (sections === undefined && (properties.headers?.size ?? 0) === 0)
      this.#last = { exchange, routingKey, properties, headers: record.headers ?? [] };
    return record;
  }
}

/** Reports append results to publishers. Relies on the shard completing appends in order. */
class ShardSink {
  readonly shard: Shard;
  readonly pending: Fifo<PendingPublish> = new Fifo<PendingPublish>();

  constructor(shard: Shard) {
    this.shard = shard;
  }

  published(_token: number, error: unknown): void {
    const pending = this.pending.shift();
    pending?.sink.published(pending.token, error === undefined ? 'stored' : outcomeOf(error));
  }
}

/**
 * Maps an append error to a publish outcome. A permanent error closes the channel with the reason; any other becomes a
 * nack.
 */
function outcomeOf(error: unknown): 'refused' | AmqpError {
  if (!isStorageError(error, 'BATCH_TOO_LARGE')) return 'refused';
  return new AmqpError('PRECONDITION_FAILED', `${error.message}. Raise maxMessageBytes of the queue's topic`);
}
