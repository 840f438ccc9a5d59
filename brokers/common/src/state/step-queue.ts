/**
 * Appends the steps of a shard's state machine to its log in order. A step's replies are sent when its records and all
 * earlier ones are durable, so even a read-only step waits for the writes whose effects it has seen. One append is in
 * flight at a time, and steps that arrive meanwhile share the next one.
 */

import {
  type Clock,
  encodeBatch,
  isStorageError,
  type RecordHeader,
  type RecordToWrite,
  type Shard,
  StorageError,
} from '@robustmq/core';
import { BATCH_HEADER_BYTES } from '@robustmq/core/internal/batch';
import { Pace, sleep } from '@robustmq/core/internal/runtime';
import { whereOf } from './errors.ts';
import type { Step } from './machine.ts';

/** Small steps are combined into batches of only this size, because reading one record reads its whole batch. */
const BATCH_BYTES = 16 * 1024;
/** Total for all batches of one append. */
const APPEND_BYTES = 1024 * 1024;
/** Upper bound for a record's lengths, deltas and header count. */
const RECORD_OVERHEAD = 24;
const HEADER_OVERHEAD = 10;
const NO_HEADERS: readonly RecordHeader[] = [];
/** Limits on the steps that wait for a shard's next append: their number, and the bytes of their records. */
const MAX_WAITING = 10_000;
const MAX_WAITING_BYTES = 4 * 1024 * 1024;
/** How long to retry an append that was temporarily refused. */
const RETRY_TIMEOUT_MS = 10_000;
const RETRY_MS = 50;
/**
 * How long delivering replies, and the work they trigger, may block the event loop. The slice grows when other tasks
 * block it for long.
 */
const TIME_SLICE_MS = 0.5;
const MAX_TIME_SLICE_MS = 5;

export interface StepQueueOptions<Out> {
  readonly shard: Shard;
  readonly clock: Clock;
  /** Acquires ownership of the shard. Called once, before anything is appended or delivered. */
  own(): Promise<void>;
  deliver(out: Out): void;
  appended(): void;
  /** The queue has stopped for good. {@link StepQueue.end} returns the undelivered replies. */
  failed(error: unknown): void;
}

type KeyedRecord = RecordToWrite & { readonly key: Uint8Array };

interface QueuedStep<Out> {
  readonly records: readonly KeyedRecord[];
  readonly bytes: number;
  readonly out: readonly Out[];
  readonly stored: (() => void) | undefined;
}

export class StepQueue<Out> {
  readonly #options: StepQueueOptions<Out>;
  #waiting: QueuedStep<Out>[] = [];
  #waitingBytes = 0;
  #inFlight: readonly QueuedStep<Out>[] = [];
  /** How many replies of the steps in flight have been delivered. */
  #delivered = 0;
  #owned = false;
  #running = false;
  #ended = false;
  #settled: Promise<void> = Promise.resolve();

  constructor(options: StepQueueOptions<Out>) {
    this.#options = options;
  }

  get isFull(): boolean {
    return this.#waiting.length >= MAX_WAITING || this.#waitingBytes >= MAX_WAITING_BYTES;
  }

  /** Resolves when nothing is in flight. */
  get settled(): Promise<void> {
    return this.#settled;
  }

  /**
   * `stored` is called when the step is durable and its replies are sent.
   * @throws BATCH_TOO_LARGE, without queueing anything
   */
  add({ records, out, isDivisible }: Step<Out>, timestamp: number, stored?: () => void): void {
    if (records.length === 0 && out.length === 0 && stored === undefined) return;
    const toWrite = records.map(({ key, value, headers = NO_HEADERS }) => ({
      timestamp,
      key: Buffer.from(key),
      value,
      headers,
    }));
    const { shard } = this.#options;
    const limit = shard.topic.settings.maxMessageBytes - BATCH_HEADER_BYTES;
    const parts = splitBySize(toWrite, isDivisible === true ? limit : Number.POSITIVE_INFINITY);
    for (const { bytes } of parts)
      if (bytes > limit)
        throw new StorageError('BATCH_TOO_LARGE', `a step with ${bytes} bytes of records, the limit is ${limit}`, {
          where: whereOf(shard),
        });
    for (const part of parts) {
      const isLast = part === parts.at(-1);
      this.#waitingBytes += part.bytes;
      this.#waiting.push({
        records: part.records,
        bytes: part.bytes,
        out: isLast ? out : [],
        stored: isLast ? stored : undefined,
      });
    }
    if (this.#running) return;
    this.#running = true;
    // wait a microtask, so that no reply precedes the return of its call, and steps from one socket event share an
    // append
    this.#settled = Promise.resolve().then(() => this.#run());
  }

  /** Stops appending and delivering. An append in flight may still complete. @returns the undelivered replies */
  end(): Out[] {
    this.#ended = true;
    const inFlight = this.#inFlight.flatMap(({ out }) => out).slice(this.#delivered);
    const left = [...inFlight, ...this.#waiting.flatMap(({ out }) => out)];
    this.#inFlight = [];
    this.#waiting = [];
    this.#waitingBytes = 0;
    return left;
  }

  /** Never rejects. */
  async #run(): Promise<void> {
    try {
      if (!this.#owned) await this.#options.own();
      this.#owned = true;
      while (this.#waiting.length > 0) {
        this.#inFlight = this.#takeNext();
        this.#delivered = 0;
        const batches = batchesOf(this.#inFlight);
        // a successful append proves ownership; without an append it has to be confirmed
        const confirmed = batches.length > 0 ? this.#append(batches) : this.#options.shard.confirm();
        if (confirmed !== undefined) await confirmed;
        await this.#deliver();
      }
      this.#running = false;
    } catch (error) {
      if (!this.#ended) this.#options.failed(error);
    }
  }

  /**
   * Takes the steps for the next append. Leading steps without records are taken alone, so that they wait for no
   * append.
   */
  #takeNext(): readonly QueuedStep<Out>[] {
    const isReadOnly = this.#waiting[0]?.bytes === 0;
    let count = 0;
    let sum = 0;
    for (const { bytes } of this.#waiting) {
      if (isReadOnly ? bytes > 0 : count > 0 && sum + bytes > APPEND_BYTES) break;
      sum += bytes;
      count++;
    }
    this.#waitingBytes -= sum;
    return this.#waiting.splice(0, count);
  }

  async #append(batches: readonly Uint8Array[]): Promise<void> {
    const { shard, clock, appended } = this.#options;
    const giveUpAt = clock.monotonic() + RETRY_TIMEOUT_MS;
    for (;;) {
      for (let credit = shard.ready(0); credit !== undefined; credit = shard.ready(0)) await credit;
      if (this.#ended) return;
      try {
        await shard.append(batches);
        appended();
        return;
      } catch (error) {
        if (!isRetryableRefusal(error) || clock.monotonic() >= giveUpAt) throw error;
      }
      await sleep({ clock }, RETRY_MS);
    }
  }

  async #deliver(): Promise<void> {
    const pace = new Pace(this.#options.clock, TIME_SLICE_MS, MAX_TIME_SLICE_MS);
    for (const { out, stored } of this.#inFlight) {
      for (const one of out) {
        if (this.#ended) return;
        this.#delivered++;
        this.#options.deliver(one);
        const turn = pace.turn();
        if (turn !== undefined) await turn;
      }
      if (!this.#ended) stored?.();
    }
    this.#inFlight = [];
  }
}

/** Upper bound for a record's size in a batch. */
export function bytesOf({
  key,
  value,
  headers = NO_HEADERS,
}: {
  readonly key: string | Uint8Array;
  readonly value: Uint8Array | null;
  readonly headers?: readonly RecordHeader[];
}): number {
  let bytes = RECORD_OVERHEAD + Buffer.byteLength(key) + (value?.length ?? 0);
  for (const header of headers) bytes += HEADER_OVERHEAD + Buffer.byteLength(header.key) + (header.value?.length ?? 0);
  return bytes;
}

/** Splits the records into at least one part. Only a part with a single record can exceed `maxBytes`. */
function splitBySize(
  records: readonly KeyedRecord[],
  maxBytes: number,
): Pick<QueuedStep<never>, 'records' | 'bytes'>[] {
  let part: { records: KeyedRecord[]; bytes: number } = { records: [], bytes: 0 };
  const parts = [part];
  for (const record of records) {
    const bytes = bytesOf(record);
    if (part.bytes > 0 && part.bytes + bytes > maxBytes) {
      part = { records: [], bytes: 0 };
      parts.push(part);
    }
    part.records.push(record);
    part.bytes += bytes;
  }
  return parts;
}

/** Whether the append was not applied and may succeed on retry. */
function isRetryableRefusal(error: unknown): boolean {
  return (
    isStorageError(error) &&
    error.outcome === 'none' &&
    error.retryable &&
    !isStorageError(error, 'NOT_OWNER', 'CLOSED')
  );
}

/** Combines small steps into batches, never splitting a step. */
function batchesOf(steps: readonly QueuedStep<unknown>[]): Uint8Array[] {
  const batches: Uint8Array[] = [];
  let records: RecordToWrite[] = [];
  let sum = 0;
  for (const { records: own, bytes } of steps) {
    if (records.length > 0 && sum + bytes > BATCH_BYTES) {
      batches.push(encodeBatch(records));
      records = [];
      sum = 0;
    }
    for (const record of own) records.push(record);
    sum += bytes;
  }
  if (records.length > 0) batches.push(encodeBatch(records));
  return batches;
}
