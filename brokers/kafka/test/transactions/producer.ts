import { decodeRecords, encodeBatch, forEachBatch } from '@robustmq/core';
import { isVisibleToReaders } from '@robustmq/core/internal/shard';
import { ERRORS } from '../../src/error-codes.ts';
import { produceTo } from '../support/requests.ts';

export const errorNameOf = (code) => Object.keys(ERRORS).find((name) => ERRORS[name] === code);

/**
 * A transactional producer for topic `t` and group `g`. Each method sends one request and returns the name of its error
 * code.
 */
export class Producer {
  who = { producerId: -1, producerEpoch: -1 };
  sequences = [];

  constructor(call, transactionalId = 'tx') {
    this.call = call;
    this.transactionalId = transactionalId;
  }

  #request(key, version, more) {
    return this.call(key, version, { transactionalId: this.transactionalId, ...this.who, ...more });
  }

  async init(transactionTimeoutMs = 60_000) {
    const { errorCode, producerId, producerEpoch } = await this.#request(22, 4, { transactionTimeoutMs });
    if (errorCode === 0) Object.assign(this, { who: { producerId, producerEpoch }, sequences: [] });
    return errorNameOf(errorCode);
  }

  async add(...partitions) {
    const { resultsByTopicV3AndBelow: topics } = await this.call(24, 3, {
      v3AndBelowTransactionalId: this.transactionalId,
      v3AndBelowProducerId: this.who.producerId,
      v3AndBelowProducerEpoch: this.who.producerEpoch,
      v3AndBelowTopics: [{ name: 't', partitions }],
    });
    return errorNameOf(topics[0].resultsByPartition[0].partitionErrorCode);
  }

  async send(index, value, transactional = true) {
    const producer = { id: this.who.producerId, epoch: this.who.producerEpoch, sequence: this.sequences[index] ?? 0 };
    const batch = encodeBatch([{ timestamp: 1, key: null, value: Buffer.from(value) }], { producer, transactional });
    const { responses } = await this.call(
      0,
      9,
      produceTo('t', { batch, index, transactionalId: this.transactionalId }),
    );
    const { errorCode } = responses[0].partitionResponses[0];
    if (errorCode === 0) this.sequences[index] = producer.sequence + 1;
    return errorNameOf(errorCode);
  }

  async addGroup() {
    return errorNameOf((await this.#request(25, 3, { groupId: 'g' })).errorCode);
  }

  async commitOffset(committedOffset, indexes = [0], committedMetadata = '') {
    const topics = [
      {
        name: 't',
        partitions: indexes.map((partitionIndex) => ({ partitionIndex, committedOffset, committedMetadata })),
      },
    ];
    return errorNameOf(
      (await this.#request(28, 3, { groupId: 'g', memberId: '', topics })).topics[0].partitions[0].errorCode,
    );
  }

  /** Returns the group's committed offset, or the name of the error. */
  async offset(index = 0, requireStable = true) {
    const { errorCode, topics } = await this.call(9, 7, {
      groupId: 'g',
      requireStable,
      topics: [{ name: 't', partitionIndexes: [index] }],
    });
    const found = topics[0]?.partitions[0] ?? { errorCode };
    return found.errorCode === 0 ? found.committedOffset : errorNameOf(found.errorCode);
  }

  async end(committed, version = 3) {
    return errorNameOf((await this.#request(26, version, { committed })).errorCode);
  }
}

export async function committedValues(shard) {
  const read = await shard.read(0, { maxBytes: 10_000_000, isolation: 'stable' });
  const values = [];
  for (const chunk of read.chunks)
    forEachBatch(chunk, (header, at) => {
      if (isVisibleToReaders(header, read))
        values.push(`${Buffer.from(decodeRecords(chunk.subarray(at, at + header.bytes))[0].value)}`);
    });
  return values;
}
