import type { Clock, Counter, Metrics, RecordToWrite, Shard } from '@robustmq/core';
import { backlogOf } from '@robustmq/core/internal/cluster';
import { type MemoryShare, settlesWithin } from '@robustmq/core/internal/runtime';
import type { IdempotentAppend } from './idempotent-appends.ts';
import type { PublishSink } from './publish-sink.ts';
import { ShardPublisher } from './shard-publisher.ts';

/** How often a QoS 0 message that waits for capacity checks whether its store is failing. */
const FAILING_CHECK_MS = 250;

export interface PublisherOptions {
  /** The metrics label. */
  readonly protocol: string;
  readonly clock: Clock;
  readonly memory: MemoryShare;
  readonly metrics: Metrics;
  /** Limit on the bytes of records pending for one shard. */
  readonly maxPendingBytes: number;
  /** How long to retry an append that was temporarily refused. */
  readonly retryForMs: number;
  /** Whether QoS 0 messages for a failing store may be dropped. By default they wait. */
  readonly mayDrop?: () => boolean;
  /** See `ShardPublisherOptions`. */
  readonly appendOnce?: IdempotentAppend;
}

/**
 * Batches the messages of many clients into shared appends. Messages that arrive during a shard's append share the next
 * one, which starts when that append has settled or turns out to be slow. Call order is preserved. Call
 * {@link Publisher.reserve} first.
 */
export class Publisher {
  readonly #options: PublisherOptions;
  readonly #shards = new Map<Shard, ShardPublisher>();
  /** Shards whose store is failing, and that have no capacity. */
  readonly #overflowing = new Set<Shard>();
  readonly #dropped: Counter;

  constructor(options: PublisherOptions) {
    this.#options = options;
    const labels = { protocol: options.protocol };
    this.#dropped = options.metrics.counter(
      'robust_publish_dropped_total',
      'QoS 0 messages dropped on arrival because memory, storage or a queue was full, or they were too large for their topic',
      labels,
    );
    options.metrics.gauge(
      'robust_publish_pending_bytes',
      'Bytes of records that are waiting for an append or in flight',
      () => this.pendingBytes,
      labels,
    );
  }

  get pendingBytes(): number {
    let bytes = 0;
    for (const shard of this.#shards.values()) bytes += shard.pendingBytes;
    return bytes;
  }

  /**
   * Reserves the credit that {@link publish} needs and returns `undefined`. Otherwise reserves nothing and returns a
   * promise for when to retry; stop reading the socket meanwhile.
   */
  reserve(shard: Shard, bytes: number): Promise<void> | undefined {
    const publisher = this.#shards.get(shard);
    if (
      publisher !== undefined &&
      publisher.pendingBytes > 0 &&
      publisher.pendingBytes + bytes > this.#options.maxPendingBytes
    )
      return publisher.waitForCapacity();
    const full = (publisher?.backlog ?? backlogOf(this.#options, shard)).waitForCapacity();
    if (full !== undefined) return full;
    return this.#options.memory.tryTake(bytes) ? undefined : this.#options.memory.waitForCapacity(bytes);
  }

  /** Call before {@link reserve} for a QoS 0 message. @returns true if it is dropped, which is counted */
  drops(shard: Shard): boolean {
    if (!this.#overflowing.has(shard)) return false;
    this.#dropped.value++;
    return true;
  }

  /**
   * For a QoS 0 message: awaits the promise from {@link reserve}, unless the shard's store is failing. Its QoS 0
   * messages are then dropped until there is capacity, so that their connections can continue with other stores.
   */
  async waitUnlessFailing(shard: Shard, capacity: Promise<void>): Promise<void> {
    const { clock, mayDrop } = this.#options;
    while (backlogOf(this.#options, shard).state(shard) !== 'failing')
      if (await settlesWithin(clock, FAILING_CHECK_MS, capacity)) return;
    if (mayDrop?.() !== true) return capacity;
    this.#overflowing.add(shard);
    void capacity.then(() => this.#overflowing.delete(shard));
  }

  /**
   * The bytes must have been reserved. Without a sink this is QoS 0: an append with an unknown outcome is not retried.
   */
  publish(
    shard: Shard,
    record: RecordToWrite,
    bytes: number,
    sink: PublishSink | undefined,
    token: number,
    name: string,
  ): void {
    this.#publisherFor(shard).push({ record, bytes, sink, token, name });
  }

  /** Counts a message that was refused without notifying its sender, for example because it is too large. */
  tooLarge(): void {
    this.#dropped.value++;
  }

  /** Resolves when everything that was published so far has settled. */
  async drain(): Promise<void> {
    await Promise.all([...this.#shards.values()].map((shard) => shard.idle()));
  }

  /**
   * Resolves when what was published to these shards so far has settled. Unlike {@link drain} it does not wait for
   * later records.
   */
  async settled(shards: Iterable<Shard>): Promise<void> {
    await Promise.all([...shards].map((shard) => this.#shards.get(shard)?.settled()));
  }

  #publisherFor(shard: Shard): ShardPublisher {
    let publisher = this.#shards.get(shard);
    if (publisher === undefined) {
      publisher = new ShardPublisher(shard, this.#options, {
        dropped: () => this.#dropped.value++,
        idle: () => this.#shards.delete(shard), // idle shards are forgotten, so they cost nothing
      });
      this.#shards.set(shard, publisher);
    }
    return publisher;
  }
}
