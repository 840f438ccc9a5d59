import { setTimeout as sleep } from 'node:timers/promises';
import { encodeBatch, type Random } from '@robustmq/core';
import { KafkaWire } from '../../support/kafka-wire.ts';
import type { History } from './history.ts';
import type { Load } from './load.ts';
import { encodePayload } from './payload.ts';

const IN_FLIGHT = 5;
const OK = 0;
/** The batch is older than those the server remembers for this producer, so it is already stored. */
const DUPLICATE_SEQUENCE = 46;

export interface IdempotentTarget {
  readonly topic: string;
  readonly partition: number;
  readonly port: () => number;
  readonly random: Random;
  /** The maximum records per batch. */
  readonly records?: number;
  /** The average pause after each acknowledgement. By default pauses are occasional and short. */
  readonly pauseMs?: () => number;
  /** Disconnects from a server that is silent for this long. By default the producer waits indefinitely. */
  readonly timeoutMs?: number;
}

const MAX_RECORDS = 4;

interface Batch {
  readonly first: number;
  readonly count: number;
  reply: Promise<{ error: number; offset: number }>;
}

/**
 * An idempotent producer for one partition that never gives up. It keeps up to five batches in flight. After a lost
 * connection or an error it resends all unacknowledged batches in order, with the same sequence numbers, so each record
 * must end up stored exactly once.
 */
export class IdempotentLoad implements Load {
  readonly name: string;
  readonly errors = new Map<number, number>();
  /** Batches sent more than once. */
  resent = 0;
  readonly #history: History;
  readonly #target: IdempotentTarget;
  readonly #inFlight: Batch[] = [];
  #wire: KafkaWire | undefined;
  #producer: { id: number; epoch: number } | undefined;
  #sent = 0;
  #stopping = false;

  constructor(history: History, name: string, to: IdempotentTarget) {
    this.name = name;
    this.#history = history;
    this.#target = to;
    history.writer(name, 'once');
  }

  stop(): void {
    this.#stopping = true;
  }

  /**
   * Ignores all further responses on the current connection. Used before a kill, to make sure that stored batches are
   * resent.
   */
  goDeaf(): void {
    this.#wire?.ignoreResponses();
  }

  /** Closes the current connection. Unacknowledged batches are sent again on the next one. */
  reconnect(): void {
    this.#wire?.close();
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted && !(this.#stopping && this.#inFlight.length === 0)) {
      const wire = await KafkaWire.open(this.#target.port(), this.#target.timeoutMs).catch(() => undefined);
      this.#wire = wire;
      if (wire !== undefined) {
        // the connection is gone, or the server returned an error, so resend
        await this.#session(wire, signal).catch(() => undefined);
        wire.close();
      }
      await sleep(20);
    }
  }

  async #session(wire: KafkaWire, signal: AbortSignal): Promise<void> {
    const producer = this.#producer ?? (await this.#initProducerId(wire));
    for (const batch of this.#inFlight) this.#send(wire, producer, batch);
    this.resent += this.#inFlight.length;
    while (!signal.aborted) {
      while (!this.#stopping && this.#inFlight.length < IN_FLIGHT) this.#send(wire, producer, this.#next());
      const head = this.#inFlight[0];
      if (head === undefined) return;
      const { error, offset } = await head.reply;
      if (error !== OK && error !== DUPLICATE_SEQUENCE) {
        this.errors.set(error, (this.errors.get(error) ?? 0) + 1);
        throw new Error(`error ${error}`);
      }
      this.#inFlight.shift();
      for (let i = 0; i < head.count; i++)
        this.#history.acknowledged(this.name, head.first + i, error === OK ? offset + i : undefined);
      await this.#pause();
    }
  }

  async #pause(): Promise<void> {
    const { random, pauseMs } = this.#target;
    if (pauseMs !== undefined) await sleep(pauseMs() * 2 * random.next());
    else if (random.next() < 0.2) await sleep(random.next() * 8);
  }

  async #initProducerId(wire: KafkaWire): Promise<{ id: number; epoch: number }> {
    const { error, id, epoch } = await wire.initProducerId();
    if (error !== OK) throw new Error(`error ${error}`);
    this.#producer = { id, epoch };
    return this.#producer;
  }

  #next(): Batch {
    const { topic, partition, random, records = MAX_RECORDS } = this.#target;
    const count = 1 + Math.floor(random.next() * records);
    const batch: Batch = { first: this.#sent, count, reply: Promise.reject(new Error('not sent')) };
    batch.reply.catch(() => {});
    for (let i = 0; i < count; i++) this.#history.sent(this.name, this.#sent++, `${topic}/${partition}`);
    this.#inFlight.push(batch);
    return batch;
  }

  #send(wire: KafkaWire, producer: { id: number; epoch: number }, batch: Batch): void {
    const records = Array.from({ length: batch.count }, (_, i) => ({
      timestamp: Date.now(),
      key: Buffer.from(this.name),
      value: encodePayload(this.name, batch.first + i),
    }));
    const bytes = encodeBatch(records, { producer: { ...producer, sequence: batch.first } });
    batch.reply = wire.produce(this.#target.topic, this.#target.partition, bytes);
    batch.reply.catch(() => {}); // awaited when it reaches the head of the queue
  }
}
