/**
 * How a consumer receives messages: the machine says where to read, this node reads there, and the machine assigns
 * those of the messages that are still available.
 */

import {
  type Clock,
  type Counter,
  encodeBatch,
  nextOffset,
  type Shard,
  type StorageAdapter,
  type StoredRecord,
} from '@robustmq/core';
import { expiresAt } from '@robustmq/core/internal/broker';
import { type LateReads, withInstances } from '@robustmq/core/internal/cluster';
import { deletionTime, Pace, sleep } from '@robustmq/core/internal/runtime';
import { type OnOmitted, omissionsIn } from '../log/omissions.ts';
import { readSkippingTrimmed, type SkippingRead } from '../log/read-shard.ts';
import { batchesIn, deliveredRecordOf, openBatch } from '../log/records-in.ts';
import { sizeOf } from '../state/target.ts';
import { murmur2 } from '../topics/partitioner.ts';
import type { Ask, Outlook, TakeRequest } from './commands.ts';
import type { Retried } from './entries.ts';
import type { Source } from './records.ts';
import { keptAmong, readRetried } from './retried.ts';
import { DEFAULT_MAX_DELIVERIES, type QueueSettings } from './settings.ts';
import { type DeliverableRange, WINDOW_SIZE } from './window.ts';

/**
 * How often a waiting consumer checks whether messages held by others were released. New messages wake it immediately.
 */
const POLL_INTERVAL_MS = 100;
/** How often an idle consumer checks whether the queue was reset. */
const IDLE_POLL_INTERVAL_MS = 5000;
/** Bytes to read per requested message. Reading more would waste decoding. */
const BYTES_PER_MESSAGE = 4096;
const MAX_READ_BYTES = 1024 * 1024;
/**
 * Limit on the bytes decoded in one call, which the last record may exceed. Compressed batches can expand a
 * thousandfold.
 */
const MAX_DECODED_BYTES = 16 * 1024 * 1024;
/**
 * A consumer that does not wait still gets this long to skip messages that are expired, aborted or blocked by their
 * key.
 */
const MIN_SCAN_MS = 1000;

export interface ReceiveOptions {
  /** The consumer that will hold the messages. Only it can settle them. */
  readonly consumer: string;
  /** Identifies a client that sends no heartbeats, so that it counts as a consumer for a while. */
  readonly poller?: string | undefined;
  readonly max: number;
  /** Limit on the size of stored batches. The first batch is returned even if it is larger. */
  readonly maxBytes: number;
  readonly maxWaitMs: number;
  /** Overrides the queue's visibility timeout. */
  readonly visibilityMs?: number | undefined;
  /** Messages that do not match are finished for the whole queue, including its other consumers. */
  readonly matches?: ((record: StoredRecord) => boolean) | undefined;
  /**
   * Default settings, stored if the queue has no dead-letter topic yet. They never replace settings that the queue has
   * set explicitly.
   */
  readonly defaults?: Partial<QueueSettings> & { readonly deadLetterTopic: string };
  /** See {@link QueueSettings.isHttp}. */
  readonly isHttp?: boolean;
  /** Start offsets by shard, for a topic that the queue has not read yet. They override `from`. */
  readonly startsIn?: ((topic: Shard['topic']) => Promise<ReadonlyMap<number, number>>) | undefined;
  readonly signal?: AbortSignal;
  /**
   * Awaited before messages are read and taken, with a name for the engine instances involved. The function
   * that it returns is called if none are taken. Otherwise the caller releases what it has reserved.
   */
  readonly beforeRead?: ((instances: string) => Promise<() => void>) | undefined;
}

export interface Received {
  readonly shard: Shard;
  /** In ascending offset order. */
  readonly messages: readonly { readonly record: StoredRecord; readonly deliveries: number }[];
  /** The stored batches that contain the messages. */
  readonly batches: readonly Uint8Array[];
}

export interface Receipt {
  readonly received: readonly Received[];
  /** Shards that could not be read. */
  readonly failed: readonly { readonly shard: Shard; readonly error: unknown }[];
  readonly visibilityMs: number;
}

export interface Receiver {
  readonly queue: string;
  readonly ask: Ask;
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly counters: { readonly delivered: Counter; readonly redelivered: Counter; readonly expired: Counter };
  /**
   * Returns the queue's state in each shard. First sets the queue's start offsets in any topic that it has not read
   * yet.
   */
  look(shards: readonly Shard[]): Promise<Outlook>;
  /** Shared by the queue's consumers on this node. */
  lateReads(): LateReads<SkippingRead>;
}

export async function receive(receiver: Receiver, shards: readonly Shard[], options: ReceiveOptions): Promise<Receipt> {
  const { clock, storage } = receiver;
  const { signal } = options;
  const began = clock.monotonic();
  const pace = new Pace(clock);
  for (let isFirstRound = true; ; isFirstRound = false) {
    const { settings, windows } = await receiver.look(shards);
    const received: Received[] = [];
    const failed: Receipt['failed'][number][] = [];
    const left = { max: options.max, maxBytes: options.maxBytes };
    const budget = { bytes: MAX_DECODED_BYTES };
    let hasRead = false;
    const skipsRetries = isFirstRound && windows.some((window) => window?.prefersNew);
    const wanted = shards.flatMap((shard, at) => {
      const window = windows[at];
      const from =
        skipsRetries && window?.prefersNew ? window.next : (window?.wanted ?? (window?.retried && window.next));
      return from === undefined ? [] : [{ shard, from, isolation: 'stable' as const }];
    });
    const { positions, isMixed } = await withInstances(clock, wanted);
    const retriedIn = new Map(windows.flatMap((window, at) => (window?.retried ? [[shards[at], window.retried]] : [])));
    const unreadable: typeof failed = [];
    const add = (got: Received): boolean => {
      if (got.messages.length === 0) return false;
      received.push(got);
      left.max -= got.messages.length;
      for (const batch of got.batches) left.maxBytes -= batch.length;
      return true;
    };
    const late = isMixed ? receiver.lateReads() : undefined;
    const skipped = new Set<Shard>();
    late?.keepOnly(positions);
    const release = positions.length > 0 ? await options.beforeRead?.(instancesOf(positions)) : undefined;
    for (const position of positions) {
      const { shard, from, instance } = position;
      if (left.max <= 0 || left.maxBytes <= 0 || budget.bytes <= 0 || signal?.aborted) break;
      await pace.step();
      const retried = retriedIn.get(shard);
      try {
        if (retried && add(await takeRetried(receiver, shard, retried, settings, { ...options, ...left }))) continue;
        hasRead ||= retried !== undefined;
      } catch (error) {
        // a dead-letter topic that cannot be read does not hold up the other messages
        unreadable.push({ shard, error });
      }
      try {
        const maxBytes = Math.min(left.maxBytes, left.max * BYTES_PER_MESSAGE, MAX_READ_BYTES);
        const start = () => readSkippingTrimmed(shard, from, { maxBytes, isolation: 'stable' });
        const read = await (late?.read(instance, position, start) ?? start());
        if (read === undefined) skipped.add(shard);
        if (read === undefined || read.next <= from) continue;
        add(await takeFrom(receiver, position, read, settings, { ...options, ...left }, budget, pace));
        hasRead = true;
      } catch (error) {
        failed.push({ shard, error });
      }
    }
    if (received.length === 0) {
      release?.();
      failed.push(...unreadable);
    }
    if (skipsRetries && received.length + failed.length === 0) continue;
    const passedMs = clock.monotonic() - began;
    // an empty result would claim that the skipped shards have no messages
    const leftMs =
      skipped.size > 0 ? Number.POSITIVE_INFINITY : Math.max(options.maxWaitMs, hasRead ? MIN_SCAN_MS : 0) - passedMs;
    if (received.length + failed.length > 0 || leftMs <= 0 || signal?.aborted)
      return { received, failed, visibilityMs: options.visibilityMs ?? settings.visibilityMs };
    if (hasRead) continue;
    const maxWaitMs = Math.min(
      leftMs,
      windows.some((window) => window?.isBusy) ? POLL_INTERVAL_MS : IDLE_POLL_INTERVAL_MS,
    );
    const others = positions.filter(({ shard }) => !skipped.has(shard));
    const wait = (until: AbortSignal | undefined): Promise<void> =>
      others.length === 0
        ? sleep({ clock, ...(until && { signal: until }) }, maxWaitMs)
        : storage.wait(others, { maxWaitMs, ...(until && { signal: until }) });
    await (late !== undefined && skipped.size > 0 ? late.orUntilSettled(signal, wait) : wait(signal));
  }
}

export function sourceOf({ topic, index }: Pick<Shard, 'topic' | 'index'>): Source {
  return { topicId: topic.id, shard: index };
}

function instancesOf(positions: readonly { readonly instance: string }[]): string {
  return [...new Set(positions.map(({ instance }) => instance))].sort().join();
}

async function takeFrom(
  receiver: Receiver,
  { shard, from }: { readonly shard: Shard; readonly from: number },
  read: SkippingRead,
  settings: QueueSettings,
  options: ReceiveOptions,
  budget: DecodeBudget,
  pace: Pace,
): Promise<Received> {
  const { clock, storage } = receiver;
  const { matches } = options;
  const { found, to } = await decode(read, from, budget, pace, omissionsIn(storage, shard));
  const now = deletionTime(clock);
  if (matches !== undefined)
    for (const [offset, { record }] of found) {
      if (!matches(record)) found.delete(offset);
      await pace.step();
    }
  const messages = [...found.values()].map(({ record }): DeliverableRange['messages'][number] => ({
    offset: record.offset,
    ...(settings.order === 'key' && record.key !== null && { key: murmur2(record.key) }),
    ...(expiresAt(record, shard.topic.settings) <= now && { isExpired: true }),
  }));
  const current = read.offsets === undefined ? await shard.offsets() : undefined;
  const deleted = current && { isDeleted: true, keptFrom: current.keptFrom ?? current.logStart };
  const stretch = { from, to, messages, ...deleted };
  return await take(receiver, shard, { stretch }, found, settings, options);
}

/** Each message gets a batch of its own, with the offset that it had in the shard. */
async function takeRetried(
  receiver: Receiver,
  shard: Shard,
  all: readonly Retried[],
  settings: QueueSettings,
  options: ReceiveOptions,
): Promise<Received> {
  const found: Found = new Map();
  const [gone, skipped] = [new Set<number>(), new Set<number>()];
  let bytes = 0;
  const kept = await keptAmong(receiver.storage, shard, all);
  const wanted = all.filter(({ offset }) => !kept.has(offset)).slice(0, options.max);
  for await (const [offset, record] of readRetried(receiver, shard, wanted)) {
    if (record === undefined) gone.add(offset);
    else if (options.matches?.(record) === false) skipped.add(offset);
    else {
      found.set(offset, { record, batch: encodeBatch([record], { baseOffset: offset }) });
      bytes += sizeOf(record);
      if (bytes >= Math.min(options.maxBytes, MAX_READ_BYTES)) break;
    }
  }
  const among = (offsets: Pick<Found, 'has'>): Retried[] =>
    all.filter(({ offset }) => offsets.has(offset)).sort((a, b) => a.offset - b.offset);
  // a letter may have been removed during the read
  for (const offset of await keptAmong(receiver.storage, shard, among(gone))) kept.add(offset);
  const retried = {
    found: among(found),
    gone: among(gone.difference(kept)),
    skipped: among(skipped),
    kept: among(kept),
  };
  return await take(receiver, shard, { stretch: { from: 0, to: 0, messages: [] }, retried }, found, settings, options);
}

/** Asks the machine for the messages that were read, and returns those that it assigns to the consumer. */
async function take(
  { queue, ask, counters }: Receiver,
  shard: Shard,
  read: Pick<TakeRequest, 'stretch' | 'retried'>,
  found: Found,
  settings: QueueSettings,
  { consumer, max, visibilityMs }: ReceiveOptions,
): Promise<Received> {
  const maxDeliveries = settings.maxDeliveries ?? shard.topic.settings.maxDeliveries ?? DEFAULT_MAX_DELIVERIES;
  const { taken, expired } = await ask(queue, 'take', {
    ...sourceOf(shard),
    ...read,
    consumer,
    max,
    maxDeliveries,
    visibilityMs,
  });
  counters.expired.value += expired;
  const batches = new Set<Uint8Array>();
  const given = taken.flatMap(({ offset, deliveries }) => {
    const message = found.get(offset);
    if (message === undefined) return [];
    batches.add(message.batch);
    counters[deliveries > 1 ? 'redelivered' : 'delivered'].value++;
    return [{ record: message.record, deliveries }];
  });
  return { shard, messages: given, batches: [...batches] };
}

/** Messages by offset. */
type Found = Map<number, { readonly record: StoredRecord; readonly batch: Uint8Array }>;

/** Memory overhead of a decoded header, beyond its key and value. */
const DECODED_HEADER_BYTES = 128;

/** The bytes that may still be decoded. */
type DecodeBudget = { bytes: number };

/** Decodes at most one window of records. @throws BATCH_INVALID: a queue never skips what it cannot read */
async function decode(read: SkippingRead, from: number, budget: DecodeBudget, pace: Pace, omitted: OnOmitted) {
  const found: Found = new Map();
  const isFull = (): boolean => found.size === WINDOW_SIZE || budget.bytes <= 0;
  for (const { chunk, at, header } of batchesIn(read, from)) {
    await pace.step();
    const batch = chunk.subarray(at, at + header.bytes);
    const cursor = await openBatch(chunk, at, header);
    while (cursor.next()) {
      const turn = pace.step(cursor.steps);
      if (turn !== undefined) await turn;
      if (cursor.offset < from) continue;
      if (isFull()) return { found, to: cursor.offset };
      const record = deliveredRecordOf(cursor, omitted);
      found.set(cursor.offset, { record, batch });
      budget.bytes -= sizeOf(record) + DECODED_HEADER_BYTES * record.headers.length;
    }
    if (isFull()) return { found, to: nextOffset(header) };
  }
  return { found, to: read.next };
}
