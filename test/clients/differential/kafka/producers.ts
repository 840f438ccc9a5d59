/** Plain, idempotent and transactional producers. A producer initializes itself when it is first used. */
import { encodeBatch } from '../../../../core/src/batch/records.ts';
import { eventually } from '../../../support/wait.ts';
import {
  AddOffsetsToTxn,
  AddPartitionsToTxn,
  DescribeProducers,
  DescribeTransactions,
  EndTxn,
  InitProducerId,
  Produce,
  TxnOffsetCommit,
} from './apis.ts';
import { type Client, errorIn, NO_ID, TIMEOUT_MS } from './client.ts';
import type { Partition, StepOf } from './generator.ts';
import { BASE_TIME, timeOf } from './logs.ts';
import type { Identity } from './members.ts';
import { offsetsOf } from './offsets.ts';

type ProduceStep = StepOf<'produce' | 'produceInTransaction'>;

interface Producer {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly sequences: Map<string, number>;
  /** The partitions and groups of the open transaction. */
  readonly added: Set<string>;
  /** Batches that may be sent again, newest first. */
  readonly sent: (Partition & { batch: Uint8Array })[];
}

/** After one of these errors a real producer is closed, and the application creates a new one. */
const FATAL = /PRODUCER_FENCED|INVALID_PRODUCER_EPOCH|INVALID_TXN_STATE/;

export class Producers {
  readonly #client: Client;
  readonly #producers = new Map<string, Producer>();
  /** The epochs of each producer id. Only their order has a meaning, so the transcript shows ranks. */
  readonly #epochs = new Map<number, number[]>();
  #records = 0;

  constructor(client: Client) {
    this.#client = client;
  }

  async init(name: string, keepsId: boolean, transactionTimeoutMs = 600_000): Promise<string> {
    const current = this.#producers.get(name);
    // an intended difference: Kafka can let a fenced producer take its transactional id back
    const known = keepsId && current !== undefined && !this.#isFenced(current) ? current : undefined;
    const transaction = transactionOf(name);
    // an idempotent producer bumps its epoch locally, without a request
    if (known !== undefined && transaction === undefined)
      return this.#begin(name, known.producerId, known.producerEpoch + 1);
    const response = await this.#client.call(transaction === undefined ? 'any' : { transaction }, InitProducerId, {
      transactionalId: this.#transactionalId(name),
      transactionTimeoutMs,
      producerId: known?.producerId,
      producerEpoch: known?.producerEpoch,
    });
    if (response.errorCode !== 0) return this.#outcome(name, response);
    return this.#begin(name, response.producerId, response.producerEpoch);
  }

  async produce(step: ProduceStep): Promise<string> {
    const { producer: name, topic, partition } = step;
    if (name === 'plain') return await this.#send(name, step, this.#batch(step));
    const producer = await this.#producer(name);
    const key = `${topic}/${partition}`;
    if (step.do === 'produceInTransaction' && !producer.added.has(key)) {
      const response = await this.#client.call({ transaction: name[0] }, AddPartitionsToTxn, {
        v3AndBelowTransactionalId: this.#client.fullName(name[0]),
        v3AndBelowProducerId: producer.producerId,
        v3AndBelowProducerEpoch: producer.producerEpoch,
        v3AndBelowTopics: [{ name: this.#client.fullName(topic), partitions: [partition] }],
      });
      if (errorIn(response) !== 'NONE') return `not added: ${this.#outcome(name, response)}`;
      producer.added.add(key);
    }
    const sequence = producer.sequences.get(key) ?? 0;
    const shape = this.#isFenced(producer) ? 'plain' : step.shape;
    const batch = this.#batch({ ...step, shape }, { id: producer.producerId, epoch: producer.producerEpoch, sequence });
    const outcome = await this.#send(name, step, batch);
    if (outcome.startsWith('NONE')) {
      producer.sequences.set(key, sequence + step.times.length);
      producer.sent.unshift({ topic, partition, batch });
    }
    return outcome;
  }

  /** Resends a batch, as a producer does after a lost acknowledgement. */
  async resend({ producer: name, back }: StepOf<'resend'>): Promise<string> {
    const sent = this.#producers.get(name)?.sent ?? [];
    if (sent.length === 0) return 'skipped';
    const again = sent[back % sent.length];
    this.#client.disconnect();
    // Kafka reports a log append time for every duplicate, even on a topic that uses CreateTime
    return (await this.#send(name, again, again.batch)).replace(/@\w+/, '');
  }

  async commitOffset(step: StepOf<'commitInTransaction'>, identity: Identity): Promise<string> {
    const { producer: name, group } = step;
    const producer = await this.#producer(name);
    if (this.#isFenced(producer) && step.partition >= (await this.#client.partitionCount(step.topic))) return 'skipped';
    const { producerId, producerEpoch, added } = producer;
    const request = { transactionalId: this.#client.fullName(name[0]), producerId, producerEpoch, ...identity };
    if (!added.has(group)) {
      const response = await this.#client.call({ transaction: name[0] }, AddOffsetsToTxn, request);
      if (response.errorCode !== 0) return `not added: ${this.#outcome(name, response)}`;
      added.add(group);
    }
    const topics = offsetsOf(this.#client, step);
    return this.#outcome(name, await this.#client.call({ group }, TxnOffsetCommit, { ...request, topics }));
  }

  /** Lets a transaction time out. Its producer then tries to commit it, or asks for a new epoch. */
  async expire({ producer: name, recovers }: StepOf<'expireTransaction'>): Promise<string> {
    await this.init(name, false, 1);
    const { producerId, producerEpoch, added } = await this.#producer(name);
    const request = {
      transactionalId: this.#client.fullName(name[0]),
      producerId,
      producerEpoch,
      groupId: this.#client.fullName('g'),
    };
    await this.#client.call({ transaction: name[0] }, AddOffsetsToTxn, request);
    added.add('g');
    await eventually(
      () => this.describeTransaction(name[0]),
      (state) => state.startsWith('CompleteAbort'),
      TIMEOUT_MS,
    );
    return recovers
      ? await this.init(name, true)
      : await this.end({ producer: name, isCommit: true, isRepeated: false });
  }

  /** Returns once the markers are written. */
  async end({ producer: name, isCommit, isRepeated }: Omit<StepOf<'endTransaction'>, 'do'>): Promise<string> {
    const producer = this.#producers.get(name);
    if (producer === undefined || producer.added.size === 0) return 'skipped';
    const { producerId, producerEpoch } = producer;
    const request = { transactionalId: this.#client.fullName(name[0]), producerId, producerEpoch, committed: isCommit };
    if (isRepeated) await this.#client.call({ transaction: name[0] }, EndTxn, request);
    const response = await this.#client.call({ transaction: name[0] }, EndTxn, request);
    producer.added.clear();
    producer.sent.length = 0;
    const describe = () => this.describeTransaction(name[0]);
    return `${this.#outcome(name, response)}, ${await eventually(describe, (state) => !state.includes('Prepare'), TIMEOUT_MS)}`;
  }

  async describeTransaction(transaction: string): Promise<string> {
    const transactionalIds = [this.#client.fullName(transaction)];
    const response = await this.#client.call({ transaction }, DescribeTransactions, { transactionalIds });
    if (errorIn(response) !== 'NONE') return errorIn(response);
    const { transactionState, producerId, producerEpoch, topics } = response.transactionStates[0];
    // Kafka also lists `__consumer_offsets`, and topics that have been deleted
    const counts = await Promise.all(
      topics.map(({ topic }) => this.#client.partitionCount(this.#client.shortName(topic))),
    );
    const own = topics.filter((_, at) => counts[at] > 0);
    const partitions = own.flatMap(({ topic, partitions }) =>
      partitions.map((index) => `${this.#client.shortName(topic)}/${index}`),
    );
    return `${transactionState} ${this.#label(producerId, producerEpoch)} ${partitions.toSorted()}`;
  }

  async describe({ topic, partition }: Partition): Promise<string> {
    const topics = [{ name: this.#client.fullName(topic), partitionIndexes: [partition] }];
    const response = await this.#client.call({ topic, partition }, DescribeProducers, { topics });
    const producers = response.topics[0].partitions[0].activeProducers.map(
      (each) =>
        `${this.#label(each.producerId, each.producerEpoch)} sequence ${each.lastSequence} open ${each.currentTxnStartOffset}`,
    );
    return `${errorIn(response)} ${producers.toSorted()}`;
  }

  /** Commits the open transactions that include a topic. */
  async commitAllOn(topic: string): Promise<void> {
    for (const [producer, { added }] of this.#producers)
      if ([...added].some((key) => key.startsWith(`${topic}/`)))
        await this.end({ producer, isCommit: true, isRepeated: false });
  }

  names(): string[] {
    return [...this.#producers.keys()];
  }

  async #producer(name: string): Promise<Producer> {
    const outcome = this.#producers.has(name) || (await this.init(name, false));
    const producer = this.#producers.get(name);
    if (producer === undefined) throw new Error(`InitProducerId: ${outcome}`);
    return producer;
  }

  #begin(name: string, producerId: number, producerEpoch: number): string {
    this.#epochs.set(producerId, [...(this.#epochs.get(producerId) ?? []), producerEpoch]);
    this.#producers.set(name, { producerId, producerEpoch, sequences: new Map(), added: new Set(), sent: [] });
    return this.#label(producerId, producerEpoch);
  }

  #batch(
    { times, shape, do: kind }: ProduceStep,
    producer?: { id: number; epoch: number; sequence: number },
  ): Uint8Array {
    const records = times.map((time) => {
      const text = `r${this.#records++}`;
      const value = Buffer.from(text.padEnd(shape === 'large' ? 1000 : 0));
      return { timestamp: BASE_TIME + time, key: shape === 'keyless' ? null : Buffer.from(text), value };
    });
    const codec = shape === 'gzip' ? 'gzip' : 'none';
    return encodeBatch(records, {
      codec,
      ...(producer && { producer }),
      transactional: kind === 'produceInTransaction',
    });
  }

  async #send(name: string, { topic, partition }: Partition, batch: Uint8Array): Promise<string> {
    const topicData = [
      { name: this.#client.fullName(topic), topicId: NO_ID, partitionData: [{ index: partition, records: [batch] }] },
    ];
    const request = { transactionalId: this.#transactionalId(name), acks: -1, timeoutMs: TIMEOUT_MS, topicData };
    const response = await this.#client.call({ topic, partition }, Produce, request);
    const { errorCode, baseOffset, logAppendTimeMs, logStartOffset } = response.responses[0].partitionResponses[0];
    if (errorCode !== 0) return this.#outcome(name, response);
    return `NONE ${baseOffset}@${timeOf(logAppendTimeMs)}, start ${logStartOffset}`;
  }

  #outcome(name: string, response: unknown): string {
    const error = errorIn(response);
    if (FATAL.test(error)) this.#producers.delete(name);
    return error;
  }

  #transactionalId(name: string): string | null {
    const transaction = transactionOf(name);
    return transaction === undefined ? null : this.#client.fullName(transaction);
  }

  #label(producerId: number, epoch: number): string {
    const earlier = this.#epochs.get(producerId)?.filter((each) => each < epoch);
    return `producer ${[...this.#epochs.keys()].indexOf(producerId)} epoch ${earlier?.length}`;
  }

  /**
   * It is unspecified which of two applicable errors a request gets, so a fenced producer sends only requests that are
   * otherwise valid.
   */
  #isFenced({ producerId, producerEpoch }: Producer): boolean {
    return this.#epochs.get(producerId)?.at(-1) !== producerEpoch;
  }
}

function transactionOf(producer: string): string | undefined {
  return producer === 'plain' || producer === 'idempotent' ? undefined : producer[0];
}
