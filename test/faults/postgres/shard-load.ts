import { decodeRecords, encodeBatch, forEachBatch } from '@robustmq/core';
import { expect } from 'vitest';
import type { ClusterNodes } from '../../support/cluster-nodes.ts';
import { KafkaWire } from '../../support/kafka-wire.ts';
import { until } from '../../support/wait.ts';

const REQUEST_TIMEOUT_MS = 5000;

/** An idempotent producer that writes numbered records to one shard without a pause, at whichever node owns it. */
export class ShardLoad {
  readonly #nodes: ClusterNodes;
  readonly #topic: string;
  readonly #shard: number;
  /** The offset with which each record was acknowledged. */
  readonly #offsets: number[] = [];
  #producer: { readonly id: number; readonly epoch: number } | undefined;
  #running: Promise<void> | undefined;
  #isStopping = false;
  #turn = 0;

  constructor(nodes: ClusterNodes, topic: string, shard: number) {
    this.#nodes = nodes;
    this.#topic = topic;
    this.#shard = shard;
  }

  start(): void {
    this.#isStopping = false;
    this.#running = until(`the producer of shard ${this.#shard}`, async () => {
      const { ids } = this.#nodes;
      const wire = await KafkaWire.open(this.#nodes.portsOf(ids[this.#turn++ % ids.length]).kafka, REQUEST_TIMEOUT_MS);
      return await this.#write(wire).finally(() => wire.close());
    });
  }

  progress(): Promise<void> {
    const target = this.#offsets.length + 50;
    return until(`writes to shard ${this.#shard}`, () => this.#offsets.length >= target);
  }

  /** Waits until the last record is acknowledged. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#running;
  }

  /** Asserts that the shard holds exactly the acknowledged records, at their offsets. */
  async expectStored(): Promise<void> {
    const stored: [number, string][] = [];
    await until(`shard ${this.#shard} to be read`, async () => {
      const wire = await KafkaWire.open(await this.#nodes.portOf(this.#topic, this.#shard));
      const reply = await wire.fetch(this.#topic, this.#shard, stored.length, 1 << 20).finally(() => wire.close());
      if (reply.error !== 0) return `error ${reply.error}`;
      forEachBatch(reply.records, (_, at) => {
        for (const { offset, value } of decodeRecords(reply.records, {}, at))
          stored.push([offset, Buffer.from(value ?? []).toString()]);
      });
      return stored.length >= reply.highWatermark;
    });
    expect(stored).toEqual(this.#offsets.map((offset, i) => [offset, `record ${i}`]));
  }

  async #write(wire: KafkaWire): Promise<true | string> {
    if (this.#producer === undefined) {
      const { error, id, epoch } = await wire.initProducerId();
      if (error !== 0) return `error ${error}`;
      this.#producer = { id, epoch };
    }
    do {
      const sequence = this.#offsets.length;
      const record = { timestamp: Date.now(), key: null, value: Buffer.from(`record ${sequence}`) };
      const batch = encodeBatch([record], { producer: { ...this.#producer, sequence } });
      const { error, offset } = await wire.produce(this.#topic, this.#shard, batch);
      if (error !== 0) return `error ${error}`;
      this.#offsets.push(offset);
    } while (!this.#isStopping);
    return true;
  }
}
