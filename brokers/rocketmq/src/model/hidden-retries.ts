import type { Clock, Shard, StoredRecord } from '@robustmq/core';
import { lruCache, Pace } from '@robustmq/core/internal/runtime';
import type { GroupPositions } from './group-positions.ts';
import type { Caller } from './port.ts';

const MAX_REMEMBERED = 10_000;
const MAX_CONCURRENT_RETRIES = 32;

type Retry = (caller: Caller, group: string, shard: Shard, record: StoredRecord) => Promise<void>;

/**
 * A consumer passes the retries whose original topic it may not read. Its next commit would lose them for the whole
 * group, so each counts as a failed delivery: it comes again later, and finally becomes a dead letter.
 */
export class HiddenRetries {
  readonly #clock: Clock;
  readonly #positions: GroupPositions;
  readonly #retry: Retry;
  /** A repeated pull must not make another copy. */
  readonly #passed = lruCache<string, Promise<void>>(MAX_REMEMBERED);

  constructor(clock: Clock, positions: GroupPositions, retry: Retry) {
    this.#clock = clock;
    this.#positions = positions;
    this.#retry = retry;
  }

  /** Resolves when the group may commit an offset beyond these records. */
  async pass(caller: Caller, group: string, shard: Shard, records: readonly StoredRecord[]): Promise<void> {
    const committed = (await this.#positions.committedIn(group, shard)) ?? 0;
    const passOne = async (record: StoredRecord): Promise<void> => {
      const key = `${shard.topic.id}/${shard.index}/${record.offset}`;
      const passed = this.#passed.get(key) ?? this.#retry(caller, group, shard, record);
      this.#passed.set(key, passed);
      await passed.catch((error: unknown) => {
        this.#passed.delete(key);
        throw error;
      });
    };
    const unfinished = records.filter(({ offset }) => offset >= committed);
    await new Pace(this.#clock).map(unfinished, passOne, MAX_CONCURRENT_RETRIES);
  }
}
