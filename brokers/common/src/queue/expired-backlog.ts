import type { Clock, Logger, Shard } from '@robustmq/core';
import { expiresAt } from '@robustmq/core/internal/broker';
import { deletionTime, KeyedLock, settlesWithin } from '@robustmq/core/internal/runtime';
import { sizeOf } from '../state/target.ts';
import { firstRecords } from './peek.ts';

const RECORDS_PER_READ = 10_000;
/** What one survey of retention reads in all. The next one continues. */
const MAX_BYTES = 512 * 1024 * 1024;
/** Retention on all engines waits for the survey. Reads that take longer count in a later one. */
const TIMEOUT_MS = 2000;

export interface Backlog {
  readonly shard: Shard;
  readonly from: number;
  readonly before: number;
}

/** The messages from `from` up to `to` had expired at the wall time `at`, with this setting. */
interface Expired {
  readonly from: number;
  to: number;
  at: number;
  readonly messageTtlMs: number | undefined;
}

/** Finds where backlogs begin without the messages that have expired, which no queue will deliver. */
export class ExpiredBacklog {
  readonly #options: { readonly clock: Clock; readonly logger: Logger };
  readonly #known = new WeakMap<Shard, Expired>();
  readonly #reading = new Set<Shard>();
  /** Shards on the same stores are read one at a time, so a stalled store has one pending read and delays no other. */
  readonly #stores = new KeyedLock();

  constructor(options: { readonly clock: Clock; readonly logger: Logger }) {
    this.#options = options;
  }

  /** Only a topic with `messageTtlMs` is read. What has not been read in time counts as not expired. */
  async endsIn(backlogs: readonly Backlog[]): Promise<Map<Shard, number>> {
    const budget = { bytes: MAX_BYTES };
    const expiring = backlogs.filter(({ shard }) => (shard.topic.settings.messageTtlMs ?? -1) >= 0);
    const reads = expiring.flatMap((backlog) => {
      const { shard } = backlog;
      if (this.#reading.has(shard)) return [];
      this.#reading.add(shard);
      const { engine, archive } = shard.topic.settings;
      const read = this.#stores.run(`${engine}/${archive.to}`, () => this.#read(backlog, budget));
      return read.finally(() => this.#reading.delete(shard));
    });
    await settlesWithin(this.#options.clock, TIMEOUT_MS, Promise.all(reads));
    return new Map(expiring.map((backlog) => [backlog.shard, this.#expiredIn(backlog).to]));
  }

  async #read(backlog: Backlog, budget: { bytes: number }): Promise<void> {
    const { shard, before } = backlog;
    const { settings } = shard.topic;
    const expired = this.#expiredIn(backlog);
    this.#known.set(shard, expired);
    expired.at = deletionTime(this.#options.clock);
    while (expired.to < before && budget.bytes > 0) {
      const records = await firstRecords(shard, expired.to, RECORDS_PER_READ, this.#options).catch(() => []);
      if (records.length === 0) return;
      for (const record of records) {
        if (expiresAt(record, settings) > expired.at) {
          expired.to = record.offset;
          return;
        }
        budget.bytes -= sizeOf(record);
        expired.to = record.offset + 1;
      }
    }
  }

  /** What earlier reads have found at the beginning of the backlog. */
  #expiredIn({ shard, from }: Backlog): Expired {
    const { messageTtlMs } = shard.topic.settings;
    const [known, at] = [this.#known.get(shard), deletionTime(this.#options.clock)];
    const isCurrent = known !== undefined && known.messageTtlMs === messageTtlMs && known.at <= at;
    return isCurrent && known.from <= from && from <= known.to ? known : { from, to: from, at, messageTtlMs };
  }
}
