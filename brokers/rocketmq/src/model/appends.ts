import { Publisher } from '@robustmq/broker-common/internal/log';
import { sizeOf } from '@robustmq/broker-common/internal/state';
import { type BrokerContext, type RecordToWrite, type Shard, StorageError } from '@robustmq/core';
import { encodeBatchPaced } from '@robustmq/core/internal/batch';
import { backlogOf } from '@robustmq/core/internal/cluster';
import { Pace } from '@robustmq/core/internal/runtime';
import { RETRY_TIMEOUT_MS } from './dependencies.ts';
import { TIME_SLICE_MS } from './map-paced.ts';

const MAX_PENDING_BYTES = 8 * 1024 * 1024;

/**
 * Appends messages to shards. Single messages are batched with those of other clients, while a client's batch is stored
 * as its own batch.
 */
export class Appends {
  readonly #node: Pick<BrokerContext, 'clock' | 'memory'>;
  readonly #publisher: Publisher;
  readonly #lastSingle = new WeakMap<Shard, Promise<number>>();

  constructor({ clock, memory, metrics }: BrokerContext) {
    this.#node = { clock, memory };
    const limits = { maxPendingBytes: MAX_PENDING_BYTES, retryForMs: RETRY_TIMEOUT_MS };
    this.#publisher = new Publisher({ protocol: 'rocketmq', clock, memory, metrics, ...limits });
  }

  /** Calls `onOrdered` once later appends can no longer overtake these records. @returns the first record's offset */
  append(shard: Shard, records: readonly RecordToWrite[], onOrdered?: () => void): Promise<number> {
    const [record] = records;
    if (record !== undefined && records.length === 1) return this.#appendSingle(shard, record, onOrdered);
    return this.#appendBatch(shard, records, onOrdered);
  }

  drain(): Promise<void> {
    return this.#publisher.drain();
  }

  async #appendSingle(shard: Shard, record: RecordToWrite, onOrdered?: () => void): Promise<number> {
    const publisher = this.#publisher;
    const bytes = sizeOf(record);
    for (let room = publisher.reserve(shard, bytes); room; room = publisher.reserve(shard, bytes))
      await this.#unlessFailing(shard, room);
    const stored = new Promise<number>((resolve, reject) => {
      const published = (_token: number, error: unknown, _name: string, offset = 0): void =>
        error === undefined ? resolve(offset) : reject(error);
      publisher.publish(shard, record, bytes, { published }, 0, '');
    });
    this.#lastSingle.set(shard, stored);
    onOrdered?.();
    return await stored;
  }

  async #appendBatch(shard: Shard, records: readonly RecordToWrite[], onOrdered?: () => void): Promise<number> {
    const batch = await encodeBatchPaced(records, new Pace(this.#node.clock, TIME_SLICE_MS));
    // wait for the previous single message; if it fails, the error is reported to its own sender
    await this.#lastSingle.get(shard)?.catch(() => {});
    const backlog = backlogOf(this.#node, shard);
    const ready = (): Promise<void> | undefined => shard.ready(batch.length) ?? backlog.waitForCapacity();
    for (let credit = ready(); credit; credit = ready()) await this.#unlessFailing(shard, credit);
    const appended = shard.append([batch]);
    backlog.add(batch.length);
    appended.then(
      () => backlog.remove(batch.length),
      (error: unknown) => backlog.remove(batch.length, error),
    );
    onOrdered?.();
    return (await appended).base;
  }

  /** Calls that wait count against the node's limit for all topics, so none may queue up behind a dead store. */
  #unlessFailing(shard: Shard, credit: Promise<void>): Promise<void> {
    if (backlogOf(this.#node, shard).state(shard) !== 'failing') return credit;
    throw new StorageError('BACKPRESSURE', `instance ${shard.topic.settings.engine} has not answered earlier appends`);
  }
}

/**
 * Keeps calls in order when each may wait for something different, such as topic creation, decompression or a schema
 * check.
 */
export class OrderedCalls {
  readonly #last = new Map<string, Promise<void>>();

  /**
   * Queues the caller behind earlier calls with the same `key`. The caller awaits `ahead`, and must then call `pass` to
   * let the next call proceed, even after a failure. `pass` is idempotent.
   */
  join(key: string): { readonly ahead: Promise<void> | undefined; readonly pass: () => void } {
    const ahead = this.#last.get(key);
    let passed = (): void => {};
    const own = new Promise<void>((resolve) => {
      passed = resolve;
    });
    this.#last.set(key, own);
    const pass = (): void => {
      if (this.#last.get(key) === own) this.#last.delete(key);
      passed();
    };
    return { ahead, pass };
  }
}
