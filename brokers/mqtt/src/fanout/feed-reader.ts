import { omissionsIn, RecordReader, sliceEnd, type TailReader } from '@robustmq/broker-common/internal/log';
import { fromRecord, type Message, secondsLeft, withExpiry } from '@robustmq/broker-common/internal/mqtt';
import { retryUntil } from '@robustmq/broker-common/internal/runtime';
import type { Filterable } from '@robustmq/broker-common/internal/topics';
import { type Counter, isStorageError, type Shard, type StoredRecord } from '@robustmq/core';
import { deletionTime, Pace } from '@robustmq/core/internal/runtime';
import type { LiveFeedOptions } from './live-feed-options.ts';
import { RecentReads } from './recent-reads.ts';

/** How long to wait for a shard that another node is taking over. */
const RECORD_TIMEOUT_MS = 15_000;
/** Records between checks of the clock. */
const RECORDS_PER_CLOCK_CHECK = 64;
/** Read-ahead size when consecutive messages are reread for redelivery. */
const READ_AHEAD_BYTES = 32 * 1024;

/** A record converted for delivery over MQTT. */
export interface FeedRecord {
  readonly offset: number;
  readonly message: Message;
  readonly client: string | undefined;
  /** Key and headers, for filters. */
  readonly stored?: Filterable;
}

interface Counters {
  readonly unnamed: Counter;
  readonly expired: Counter;
}

/** Converts records to messages for a live feed, and reads the records that are behind a shard's tail. */
export class FeedReader {
  readonly #options: LiveFeedOptions;
  readonly #counters: Counters;
  readonly #signal: AbortSignal;
  readonly #recent: RecentReads;

  constructor(options: LiveFeedOptions, counters: Counters, signal: AbortSignal) {
    this.#options = options;
    this.#counters = counters;
    this.#signal = signal;
    this.#recent = new RecentReads(options.clock);
  }

  /** Leaves out records that have expired or have no valid MQTT name. */
  toMessages(shard: Shard, stored: readonly StoredRecord[]): FeedRecord[] {
    const found: FeedRecord[] = [];
    const now = deletionTime(this.#options.clock);
    const { topic } = shard;
    const omitted = omissionsIn(this.#options.storage, shard);
    for (const record of stored) {
      const naming = this.#options.mapping.at(shard, record.offset);
      const known = fromRecord(topic, record, naming, omitted);
      const message = known && withExpiry(known.message, record, topic.settings);
      if (message === undefined) {
        // the topic is read only for the messages from before its mapping was removed
        if (!naming.reads(topic)) continue;
        this.#counters.unnamed.value++;
        omitted('mqtt');
      } else if ((secondsLeft(message, now) ?? 1) <= 0) this.#counters.expired.value++;
      else found.push({ offset: record.offset, message, client: known?.client, stored: record });
    }
    return found;
  }

  /** `amount` is a number of bytes, or a single record. */
  async readBehind(
    tail: TailReader,
    from: number,
    amount: number | 'record',
    pace: Pace,
  ): Promise<{ records: FeedRecord[]; next: number }> {
    const signal = this.#signal;
    let rest = this.#recent.takeRemainder(tail.shard, from);
    if (rest === undefined) {
      const maxBytes = amount === 'record' ? 1 : amount;
      const read = await tail.shard.read(from, { maxBytes, isolation: 'stable', signal });
      rest = {
        reader: new RecordReader(read, from, {
          ...this.#options,
          omitted: omissionsIn(this.#options.storage, tail.shard),
        }),
        end: read.next,
      };
    }
    const stored = await rest.reader.take(pace, amount === 'record' ? 1 : undefined);
    const next = rest.reader.next ?? rest.end;
    const records: FeedRecord[] = [];
    for (let at = 0, end = 0; at < stored.length; at = end) {
      end = sliceEnd(stored, at, RECORDS_PER_CLOCK_CHECK);
      records.push(...this.toMessages(tail.shard, stored.slice(at, end)));
      await pace.turn();
    }
    if (next < rest.end && !signal.aborted) this.#recent.keepRemainder(tail.shard, rest);
    return { records, next };
  }

  /**
   * Returns `undefined` if the record no longer exists.
   * @throws if it is temporarily unreadable, or OFFSET_TRIMMED if an undo would bring it back
   */
  async recordAt(shard: Shard, offset: number): Promise<FeedRecord | undefined> {
    const { logger, storage } = this.#options;
    try {
      const record = this.#recent.record(shard, offset) ?? (await this.#readAt(shard, offset));
      const known = record && fromRecord(shard.topic, record, this.#options.mapping.at(shard, offset));
      if (record === undefined || known === undefined) return undefined;
      const message = withExpiry(known.message, record, shard.topic.settings);
      return { offset, message, client: known.client, stored: record };
    } catch (err) {
      // an unavailable store, a stopping node or a deletion that can be undone does not mean that the record is gone
      const isKept = storage.keptTopic(shard.topic.id) !== undefined;
      if (isStorageError(err) && (err.retryable || isKept || this.#signal.aborted)) throw err;
      if (isStorageError(err, 'OFFSET_TRIMMED') && (await mayReturn(shard, offset))) throw err;
      logger.debug(
        { err, topic: shard.topic.name, shard: shard.index, offset },
        'cannot reread a message for redelivery',
      );
      return undefined;
    }
  }

  close(): void {
    this.#recent.clear();
  }

  async #readAt(shard: Shard, offset: number): Promise<StoredRecord | undefined> {
    const { clock } = this.#options;
    const signal = this.#signal;
    const maxBytes = this.#recent.isContinuedBy(shard, offset) ? READ_AHEAD_BYTES : 1;
    const options = { maxBytes, isolation: 'stable' as const, signal };
    const read = await retryUntil(clock, clock.monotonic() + RECORD_TIMEOUT_MS, () => shard.read(offset, options));
    const reader = new RecordReader(read, offset, this.#options);
    const stored = await reader.take(new Pace(clock));
    if (!signal.aborted) this.#recent.keep(shard, stored, reader.next ?? read.next);
    return stored.find((one) => one.offset === offset);
  }
}

/** Whether a record that a read has found removed is kept, or is back already. */
async function mayReturn(shard: Shard, offset: number): Promise<boolean> {
  const { logStart, keptFrom = logStart } = await shard.offsets();
  return offset >= keptFrom;
}
