import { type EncodeOptions, encodeBatch } from '@robustmq/core';
import { until } from '../../support/wait.ts';
import { connectKafka } from '../access/kafka-client.ts';

interface SendOptions extends EncodeOptions {
  readonly partition?: number;
  readonly timestamp?: number;
  readonly transactionalId?: string;
  readonly isTombstone?: boolean;
}

export interface Transaction {
  send(keys: readonly string[], options?: SendOptions): Promise<void>;
  end(how: 'commit' | 'abort'): Promise<void>;
}

type Connection = Awaited<ReturnType<typeof connectKafka>>;

/** Writes to a single broker without a client library, so that a test decides where each batch and marker goes. */
export class Writer implements Disposable {
  readonly call: Connection['call'];
  readonly [Symbol.dispose]: () => void;
  #batches = 0;

  private constructor({ call, close }: Connection) {
    this.call = call;
    this[Symbol.dispose] = close;
  }

  static async open(port: number): Promise<Writer> {
    return new Writer(await connectKafka({ kafka: port }, undefined));
  }

  async create(name: string, numPartitions = 1, settings: Readonly<Record<string, string>> = {}): Promise<void> {
    const configs = Object.entries(settings).map(([name, value]) => ({ name, value }));
    const topics = [{ name, numPartitions, replicationFactor: 1, configs }];
    await this.call('CreateTopics', { topics, timeoutMs: 60_000 });
    await this.#untilServed(name, numPartitions - 1);
  }

  async grow(name: string, count: number): Promise<void> {
    await this.call('CreatePartitions', { topics: [{ name, count }], timeoutMs: 60_000 });
    await this.#untilServed(name, count - 1);
  }

  /** Sends one batch with a record for each key. @returns its base offset */
  async send(name: string, keys: readonly string[], options: SendOptions = {}): Promise<number> {
    const { partition: index = 0, timestamp = Date.now(), transactionalId } = options;
    const value = Buffer.from(`batch-${this.#batches++}`);
    const headers = [{ key: 'origin', value }];
    const batch = keys.map((key) => ({
      timestamp,
      key: Buffer.from(key),
      value: options.isTombstone ? null : value,
      headers,
    }));
    const topicData = [{ name, partitionData: [{ index, records: [encodeBatch(batch, options)] }] }];
    const request = { transactionalId, acks: -1, timeoutMs: 60_000, topicData };
    return (await this.call('Produce', request, { version: 9 })).responses[0].partitionResponses[0].baseOffset;
  }

  /** Also aborts a transaction that an earlier producer with this name left open. */
  async begin(name: string, producerName: string): Promise<Transaction> {
    const transactionalId = `${name}-${producerName}`;
    await this.call('FindCoordinator', { keyType: 1, key: transactionalId }, { version: 3 });
    const init = { transactionalId, transactionTimeoutMs: 900_000 };
    const { producerId: id, producerEpoch: epoch } = await this.call('InitProducerId', init, { version: 2 });
    const ids = { transactionalId, producerId: id, producerEpoch: epoch };
    const added = {
      v3AndBelowTransactionalId: transactionalId,
      v3AndBelowProducerId: id,
      v3AndBelowProducerEpoch: epoch,
      v3AndBelowTopics: [{ name, partitions: [0] }],
    };
    await this.call('AddPartitionsToTxn', added, { version: 3 });
    let sequence = 0;
    return {
      send: async (keys, options) => {
        await this.send(name, keys, {
          ...options,
          transactionalId,
          transactional: true,
          producer: { id, epoch, sequence },
        });
        sequence += keys.length;
      },
      end: (how) => this.call('EndTxn', { ...ids, committed: how === 'commit' }, { version: 3 }),
    };
  }

  async deleteBefore(name: string, offset: number): Promise<void> {
    const topics = [{ name, partitions: [{ partitionIndex: 0, offset }] }];
    await this.call('DeleteRecords', { topics, timeoutMs: 60_000 });
  }

  async commit(groupId: string, name: string, committedOffset: number): Promise<void> {
    await this.call('FindCoordinator', { key: groupId }, { version: 3 });
    const partitions = [{ partitionIndex: 0, committedOffset, committedMetadata: `at ${committedOffset}` }];
    const request = { groupId, generationIdOrMemberEpoch: -1, topics: [{ name, partitions }] };
    await this.call('OffsetCommit', request, { version: 8 });
  }

  async endOf(name: string, partitionIndex = 0): Promise<number> {
    const topics = [{ name, partitions: [{ partitionIndex, timestamp: -1 }] }];
    return (await this.call('ListOffsets', { replicaId: -1, topics }, { version: 5 })).topics[0].partitions[0].offset;
  }

  /** Apache Kafka responds before a new partition has a leader. */
  #untilServed(name: string, partition: number): Promise<void> {
    return until(`a leader of ${name}/${partition}`, async () => (await this.endOf(name, partition)) >= 0);
  }
}

export function keys(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}-${i}`);
}
