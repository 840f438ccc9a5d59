/**
 * Pull consumers, which track their own position. Offsets have gaps at transaction markers and at expired or compacted
 * records.
 */

import { batchesIn, omissionsIn, readSkippingTrimmed } from '@robustmq/broker-common/internal/log';
import { isStorageError, nextOffset, type Shard, type ShardOffsets, type StoredRecord } from '@robustmq/core';
import { expiresAt, lagFrom } from '@robustmq/core/internal/broker';
import { deletionTime, registerPools, Semaphore } from '@robustmq/core/internal/runtime';
import { instanceAt, offsetsIfOpen } from '@robustmq/core/internal/shard';
import { startAfterRestore } from '@robustmq/core/internal/topics';
import { RocketError } from '../errors.ts';
import { responseBytesOf } from '../settings.ts';
import { clamp, MAX_MESSAGES, MAX_WAIT_MS, type ModelDependencies } from './dependencies.ts';
import type { HiddenRetries } from './hidden-retries.ts';
import { retryTopicOf } from './names.ts';
import type { Bounds, Caller, CountedBounds, PullRequest, PullResult, Queue, StoredMessage } from './port.ts';
import { PullReadCache, ReadCursor } from './read-ahead.ts';
import { parseLocator, toStored } from './record.ts';

/** The response size limit, which only the first message may exceed. */
const MAX_BYTES = 1024 * 1024;
/** The size of one read. Records that do not fit in the response are cached for the next pull. */
const READ_BYTES = 256 * 1024;
/** A read returns whole batches, which are often far larger than `READ_BYTES`. */
const BYTES_PER_READ = 2 * 1024 * 1024;

export interface Located {
  readonly shard: Shard;
  readonly record: StoredRecord;
  /** The topic's RocketMQ name. */
  readonly name: string;
}

export class PullService {
  readonly #parts: ModelDependencies;
  readonly #hidden: HiddenRetries;
  readonly #readCache: PullReadCache;
  /** By engine instance, so that a store that hangs delays only its own readers. */
  readonly #reads = new Map<string, Semaphore>();

  constructor(parts: ModelDependencies, hidden: HiddenRetries) {
    this.#hidden = hidden;
    this.#parts = parts;
    this.#readCache = new PullReadCache(parts.ctx.clock, responseBytesOf(parts.ctx.config) / 4);
    registerPools(parts.ctx.metrics, `brokers.${parts.ctx.instance}`, { 'read-ahead': this.#readCache.memory });
  }

  async pull(caller: Caller, request: PullRequest): Promise<PullResult> {
    const { ctx, callers, topics, filters, sent } = this.#parts;
    const { offset } = request;
    // a pull names its own offset, and so does not affect the group
    callers.requireGroup(caller, 'read', request.group, false);
    const shard = topics.requireShard(caller, 'read', request);
    callers.requireQuota(caller, 'bytesOut');
    const filter = filters.of(request.filter);
    const max = clamp(request.max, 1, MAX_MESSAGES);
    const found = await this.#read(shard, request, max === 1 && filter === undefined ? 1 : READ_BYTES);
    if (found === undefined) {
      const offsets = await shard.offsets();
      const isInside = offset >= offsets.logStart && offset <= offsets.committed;
      const next = isInside ? offset : offset > offsets.committed ? offsets.lastStable : offsets.logStart;
      return { ...boundsOf(offsets), status: isInside ? 'none' : 'moved', messages: [], next };
    }
    const now = deletionTime(ctx.clock);
    const { records, bytes } = await found.reading.take(ctx.clock, {
      omitted: omissionsIn(ctx.storage, shard),
      max,
      maxBytes: clamp(request.maxBytes || MAX_BYTES, 1, MAX_BYTES),
      matches: (record) => expiresAt(record, shard.topic.settings) > now && (filter?.(record) ?? true),
    });
    const { next } = found.reading;
    this.#readCache.keep(shard, found.reading);
    const bounds = boundsOf(found.offsets);
    if (records.length === 0) return { ...bounds, status: next > offset ? 'skipped' : 'none', messages: [], next };
    // a permission may have been revoked during the wait
    callers.requireGroup(caller, 'read', request.group, false);
    callers.requireTopic(caller, 'read', request.topic);
    const messages: StoredMessage[] = [];
    const hidden: StoredRecord[] = [];
    for (const record of records) {
      const message = toStored(record, shard, request.topic);
      if (callers.maySee(caller, message)) messages.push(message);
      else hidden.push(record);
    }
    if (hidden.length > 0 && request.topic === retryTopicOf(request.group))
      await this.#hidden.pass(caller, request.group, shard, hidden);
    this.#parts.traffic.add(messages.length, request.topic, request.group);
    sent.value += messages.length;
    await callers.throttle(caller, { bytesOut: bytes, messagesOut: messages.length });
    return { ...bounds, status: messages.length > 0 ? 'found' : 'skipped', messages, next };
  }

  async bounds(caller: Caller, queue: Queue): Promise<CountedBounds> {
    const shard = this.#parts.topics.requireShard(caller, 'describe', queue);
    const offsets = await shard.offsets();
    const count = lagFrom(0, { ...offsets, committed: offsets.lastStable });
    return { ...boundsOf(offsets), count, restoredStart: startAfterRestore(shard, offsets) };
  }

  async countFrom(caller: Caller, queue: Queue, from: number, maxBytes: number): Promise<number> {
    const shard = this.#parts.topics.requireShard(caller, 'describe', queue);
    const offsets = await shard.offsets();
    let [count, next] = [0, from];
    for (let left = maxBytes; left > 0 && next < offsets.lastStable; left -= READ_BYTES) {
      const read = await readSkippingTrimmed(shard, next, { maxBytes: READ_BYTES, isolation: 'stable' });
      for (const { header } of batchesIn(read, next)) count += Math.min(header.recordCount, nextOffset(header) - next);
      next = read.next;
    }
    return count + lagFrom(next, { ...offsets, committed: offsets.lastStable });
  }

  async offsetAt(caller: Caller, queue: Queue, time: number): Promise<number> {
    const shard = this.#parts.topics.requireShard(caller, 'describe', queue);
    const { lastStable } = await shard.offsets();
    const found = await shard.offsetForTimestamp(clamp(time, 0, Number.MAX_SAFE_INTEGER));
    return Math.min(found?.offset ?? lastStable, lastStable);
  }

  async find(caller: Caller, topic: string, locator: bigint, group?: string): Promise<StoredMessage> {
    const { shard, record, name } = await this.locate(caller, topic, locator, group);
    return toStored(record, shard, name);
  }

  /** @throws MESSAGE_NOT_FOUND */
  async locate(caller: Caller, requestedTopic: string, locator: bigint, group?: string): Promise<Located> {
    const { callers, topics } = this.#parts;
    const { isRetry, queue, offset } = parseLocator(locator);
    const name = isRetry && group !== undefined ? retryTopicOf(group) : requestedTopic;
    const topic = topics.require(caller, 'read', name);
    const shard = queue >= 0 && queue < topic.shards ? topics.shard(topic, queue) : undefined;
    const read = shard && (await readAt(shard, offset, { maxBytes: 1 }));
    const found =
      read && (await read.reading.take(this.#parts.ctx.clock, { max: 1, maxBytes: 1, matches: () => true }));
    const record = found?.records[0];
    if (shard === undefined || record?.offset !== offset)
      throw new RocketError('MESSAGE_NOT_FOUND', `${name} has no message at offset ${offset} of queue ${queue}`);
    callers.requireVisible(caller, toStored(record, shard, name));
    return { shard, record, name };
  }

  /** A pull that waits for new messages holds nothing meanwhile, so only reads of stored ones are limited. */
  async #read(shard: Shard, request: PullRequest, maxBytes: number): Promise<ReadResult | undefined> {
    const { offset, signal } = request;
    const read = async (maxWaitMs: number): Promise<ReadResult | undefined> =>
      (await this.#resume(shard, offset)) ??
      (await readAt(shard, offset, { maxBytes, maxWaitMs, ...(signal && { signal }) }));
    const known = offsetsIfOpen(shard);
    const isStored = known !== undefined && offset >= known.logStart && offset < known.lastStable;
    if (!isStored) return await read(clamp(request.maxWaitMs, 0, MAX_WAIT_MS));
    const instance = instanceAt(shard, offset);
    await request.beforeRead?.(instance);
    const reads =
      this.#reads.get(instance) ?? new Semaphore(Math.ceil(responseBytesOf(this.#parts.ctx.config) / BYTES_PER_READ));
    this.#reads.set(instance, reads);
    return await reads.run(async () => (signal?.aborted ? undefined : await read(0)));
  }

  async #resume(shard: Shard, offset: number): Promise<ReadResult | undefined> {
    const reading = this.#readCache.take(shard, offset);
    if (reading === undefined) return undefined;
    const offsets = await shard.offsets();
    return offset < offsets.logStart ? undefined : { reading, offsets };
  }
}

interface ReadResult {
  readonly reading: ReadCursor;
  readonly offsets: ShardOffsets;
}

/** Returns undefined if the offset is out of range or the wait was aborted. */
export async function readAt(
  shard: Shard,
  offset: number,
  options: Parameters<Shard['read']>[1],
): Promise<ReadResult | undefined> {
  if (!Number.isSafeInteger(offset) || offset < 0) return undefined;
  try {
    const read = await shard.read(offset, { ...options, isolation: 'stable' });
    return { reading: new ReadCursor(read, offset), offsets: read.offsets };
  } catch (error) {
    if (isStorageError(error, 'OFFSET_TRIMMED', 'OFFSET_BEYOND_END', 'ABORTED')) return undefined;
    throw error;
  }
}

function boundsOf({ logStart, lastStable }: ShardOffsets): Bounds {
  return { min: logStart, max: lastStable };
}
