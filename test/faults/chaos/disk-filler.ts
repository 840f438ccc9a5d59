import { encodeBatch } from '@robustmq/core';
import type { ClusterNodes } from '../../support/cluster-nodes.ts';
import { KafkaWire } from '../../support/kafka-wire.ts';
import { until } from '../../support/wait.ts';

const SHARDS = [0, 1, 2, 3, 4, 5];
const VALUE = Buffer.alloc(500_000);
const REQUEST_TIMEOUT_MS = 3000;
const PRODUCER_ID = 2 ** 40;

/** An idempotent Kafka producer with its own topic, none of whose shards completes a segment. */
export class DiskFiller {
  readonly topic: string;
  readonly #nodes: ClusterNodes;
  /** By shard: the number of acknowledged batches. */
  readonly #sequences = SHARDS.map(() => 0);

  private constructor(nodes: ClusterNodes, topic: string) {
    this.#nodes = nodes;
    this.topic = topic;
  }

  static async create(nodes: ClusterNodes, name: string, engine: string): Promise<DiskFiller> {
    const settings = { engine, shards: SHARDS.length, segment: { bytes: 2 ** 27 } };
    await nodes.admin(nodes.ids[0] ?? 1, 'POST', 'topics', { name, settings });
    return new DiskFiller(nodes, name);
  }

  /** Writes until no shard accepts a batch, and a majority of the nodes report DISK_FULL. */
  async fill(): Promise<void> {
    const nodes = this.#nodes;
    await until('the disks to fill', async () => {
      while ((await Promise.all(SHARDS.map((shard) => this.#sendNext(shard)))).includes(true));
      const reports = await Promise.all(nodes.ids.map((id) => nodes.admin(id, 'GET', '/readyz').catch(String)));
      return 2 * reports.filter((report) => report.includes('DISK_FULL')).length > reports.length || reports.join();
    });
  }

  /** Waits until every shard has accepted several batches, and every node is ready. */
  async waitUntilServed(): Promise<void> {
    const nodes = this.#nodes;
    for (let round = 0; round < 3; round++)
      await Promise.all(SHARDS.map((shard) => until(`a write to ${this.topic}/${shard}`, () => this.#sendNext(shard))));
    for (const id of nodes.ids)
      await until(`node ${id} to be ready`, () => nodes.admin(id, 'GET', '/readyz').then(() => true));
  }

  /** Sends each shard's last acknowledged batch again, which must keep its offset. */
  async expectDuplicates(): Promise<void> {
    for (const shard of SHARDS) {
      const last = this.#sequences[shard] - 1;
      let offset: number | undefined;
      await until(`an answer from ${this.topic}/${shard}`, async () => {
        offset = await this.#send(shard, last);
        return true;
      });
      if (offset !== last) throw new Error(`${this.topic}/${shard} stored a retry of offset ${last} at ${offset}`);
    }
  }

  lowerRetention(retention: { readonly ms?: number; readonly bytes?: number }): Promise<void> {
    return this.#change('PATCH', { settings: { retention } });
  }

  deleteTopic(): Promise<void> {
    return this.#change('DELETE');
  }

  #change(method: string, body?: object): Promise<void> {
    const nodes = this.#nodes;
    const request = () => nodes.admin(nodes.ids[0] ?? 1, method, `topics/${this.topic}`, body).then(() => true);
    return until(`${method} of ${this.topic}`, request);
  }

  async #sendNext(shard: number): Promise<boolean> {
    const offset = await this.#send(shard, this.#sequences[shard]).catch(() => undefined);
    if (offset !== undefined) this.#sequences[shard]++;
    return offset !== undefined;
  }

  async #send(shard: number, sequence: number): Promise<number> {
    const producer = { id: PRODUCER_ID, epoch: 0, sequence };
    const batch = encodeBatch([{ timestamp: Date.now(), key: null, value: VALUE }], { producer });
    const leaders = await ask(this.#nodes.port('kafka'), (wire) => wire.leaders(this.topic));
    const { kafka } = this.#nodes.portsOf(leaders[shard]);
    const { error, offset } = await ask(kafka, (wire) => wire.produce(this.topic, shard, batch));
    if (error !== 0) throw new Error(`error ${error}`);
    return offset;
  }
}

async function ask<T>(port: number, request: (wire: KafkaWire) => Promise<T>): Promise<T> {
  const wire = await KafkaWire.open(port, REQUEST_TIMEOUT_MS);
  return await request(wire).finally(() => wire.close());
}
