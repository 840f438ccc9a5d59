import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { seed } from '../../support/seeds.ts';
import { until } from '../../support/wait.ts';
import type { ReadingWriter } from './readings.ts';
import { DAY_MS, midnight } from './rows.ts';
import type { Site } from './site.ts';

export const TOPIC = 'readings';
const TRANSACTIONS = [undefined, 'abort', 'commit'] as const;
const BATCH_RECORDS = 12;
const BATCH_INTERVAL_MS = 100;

/** Writes plain batches, aborted transactions and committed ones in turn, to three shards and two days. */
export class Load {
  /** Records that were acknowledged and not aborted. */
  committed = 0;
  write: ReadingWriter;
  readonly #site: Site;
  readonly #random = new SeededRandom(seed);
  #batches = 0;

  constructor(site: Site, write: ReadingWriter) {
    this.#site = site;
    this.write = write;
  }

  /** Writes while `faults` runs. Any error of a producer fails the test. */
  async during(faults: () => Promise<void>): Promise<void> {
    const done = new AbortController();
    await Promise.all([this.#run(done.signal), faults().finally(() => done.abort())]);
  }

  /** Waits for a new batch of each kind. */
  async advances(): Promise<void> {
    const target = this.#batches + TRANSACTIONS.length;
    await until('the producers to advance', () => this.#batches > target);
  }

  /** Waits until records that are written from now on are in the table. */
  async reachesTable(): Promise<void> {
    await this.advances();
    const { committed } = this;
    await this.#site.untilTable(TOPIC, ({ rows }) => rows >= committed);
  }

  async #run(signal: AbortSignal): Promise<void> {
    for (; !signal.aborted; await sleep(BATCH_INTERVAL_MS)) {
      const transaction = TRANSACTIONS[this.#batches % TRANSACTIONS.length];
      const records = Array.from({ length: BATCH_RECORDS }, (_, at) => ({
        ...this.write(this.#batches * BATCH_RECORDS + at),
        shard: at % 3,
        key: transaction ?? null,
        timestamp: midnight(2) + Math.floor(this.#random.next() * 2 * DAY_MS),
      }));
      await this.#site.produce(TOPIC, records, { transaction, codec: 'lz4' });
      if (transaction !== 'abort') this.committed += records.length;
      this.#batches++;
    }
  }
}
