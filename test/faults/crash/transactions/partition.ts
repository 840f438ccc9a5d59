import { decodeRecords, forEachBatch, nextOffset } from '@robustmq/core';
import { isControl } from '@robustmq/core/internal/batch';
import { fetchOne, produceTo } from '../../../../brokers/kafka/test/support/requests.ts';
import { endingOf } from '../../../../core/src/batch/transactions/control-batch.ts';
import { Client, type Network } from './client.ts';

interface Fetched {
  readonly highWatermark: number;
  readonly lastStableOffset: number;
  readonly abortedTransactions: { readonly producerId: number; readonly firstOffset: number }[];
  readonly records: Buffer;
}

export interface Consumed extends Pick<Fetched, 'highWatermark' | 'lastStableOffset'> {
  readonly records: readonly { readonly offset: number; readonly value: string }[];
  readonly next: number;
}

/** A client of one partition. */
export class Partition {
  readonly topic: string;
  readonly index: number;
  readonly #client: Client;

  constructor(network: Network, topic: string, index: number) {
    this.topic = topic;
    this.index = index;
    this.#client = new Client(network);
  }

  async produce(batch: Uint8Array, transactionalId: string | null = null): Promise<void> {
    await this.#client.ask('Produce', produceTo(this.topic, { batch, index: this.index, transactionalId }));
  }

  /**
   * Like a Kafka consumer with read_committed, skips a producer from the first offset of an aborted transaction up to
   * its marker.
   */
  async consume(from: number): Promise<Consumed> {
    const request = fetchOne(this.topic, from, { partition: this.index, isolationLevel: 1, partitionMaxBytes: 30_000 });
    const { responses } = await this.#client.ask<{ responses: [{ partitions: [Fetched] }] }>('Fetch', request);
    const { records: bytes, abortedTransactions: aborted, ...ends } = responses[0].partitions[0];
    const skipped = new Set<number | undefined>();
    const records: { offset: number; value: string }[] = [];
    let next = from;
    forEachBatch(bytes, (header, at) => {
      next = nextOffset(header);
      while ((aborted[0]?.firstOffset ?? next) < next) skipped.add(aborted.shift()?.producerId);
      if (isControl(header)) {
        if (endingOf(bytes, at) === 'abort') skipped.delete(header.producerId);
      } else if (!skipped.has(header.producerId))
        for (const { offset, value } of decodeRecords(bytes.subarray(at, at + header.bytes)))
          if (offset >= from) records.push({ offset, value: Buffer.from(value ?? []).toString() });
    });
    return { ...ends, records, next };
  }
}
