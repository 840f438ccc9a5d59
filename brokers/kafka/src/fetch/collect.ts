import type { Steps } from '@robustmq/broker-common/internal/net';
import type { Topic } from '@robustmq/core';
import type { Allocate } from '@robustmq/core/internal/engine';
import type { RequestContext } from '../api/api.ts';
import { forEachPaced } from '../api/for-each-paced.ts';
import { isFailure, shardFor } from '../api/partition.ts';
import { FilteredRead } from '../filtered/filtered-read.ts';
import { unfiltered } from '../filtered/filtered-topics.ts';
import { readableTopic } from '../filtered/readable-topic.ts';
import { isView } from '../filtered/topic-view.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import type { ReadRound } from './add-read.ts';
import {
  type FetchedPartition,
  type FetchedTopic,
  isolationOf,
  mustRespond,
  type PartitionFetch,
  type Request,
} from './partition-fetch.ts';
import { type PartitionSet, watchIfIdle } from './partition-set.ts';
import { readRound } from './read-round.ts';
import { type WaitPosition, waitForAny } from './wait-for-any.ts';

/** The minimum time allowed for reading once a response has data, even if the client's `maxWaitMs` is shorter. */
const MIN_READ_TIME_MS = 500;
const NONE: readonly never[] = [];

/** Reads until `minBytes` is reached, the wait expires, or a partition needs an immediate response. */
export class Collector {
  /** The partitions that were visited. The others are idle and unchanged. */
  visited: PartitionFetch[] = [];
  readonly #request: Request;
  readonly #context: RequestContext;
  readonly #watch: PartitionSet['watch'];
  readonly #limit: number;
  readonly #since: number;
  readonly #allocate: Allocate;
  /** The partitions of the current round. Between rounds, those that are read again without being woken. */
  #positions = this.visited;
  #count = 0;
  #rounds = 0;
  #total = 0;
  /** The last lookup, since the partitions of a topic usually follow each other. */
  #topic: FetchedTopic | undefined;
  #found: Topic | KafkaFailure | undefined;

  constructor(request: Request, context: RequestContext, { watch }: PartitionSet) {
    const { settings, output, clock } = context.services;
    this.#request = request;
    this.#context = context;
    this.#watch = watch;
    this.#limit = Math.min(Math.max(1, Math.min(request.maxBytes, settings.maxFetchBytes)), output.allowance());
    this.#since = clock.monotonic();
    // a slice of Node's pool keeps the whole pool buffer, so only a response that leaves at once may use it
    const allocateFirst = request.minBytes <= 1 ? Buffer.allocUnsafe : Buffer.allocUnsafeSlow;
    this.#allocate = (bytes) => context.buffers.allocate(allocateFirst, bytes);
  }

  *collect(beforeWait: () => void): Steps {
    if (this.#watch.isEmpty) return;
    for (;;) {
      const woken = this.#startRound();
      yield forEachPaced(this.#context.pace, woken, Collector.#visit, this);
      const round = this.#newRound();
      yield readRound(this.#positions, round);
      if (this.#isDone(round, woken.length) || !(yield* this.#wait(beforeWait))) return;
    }
  }

  #startRound(): FetchedPartition[] {
    const woken = this.#watch.take();
    const added = new Array<PartitionFetch>(woken.length);
    this.#count = this.#positions.length;
    this.#positions = this.#count === 0 ? added : this.#positions.concat(added);
    this.#topic = undefined;
    if (this.#rounds++ === 0) this.visited = added;
    return woken;
  }

  static #visit(partition: FetchedPartition, self: Collector): undefined {
    if (partition.fetch === undefined) {
      if (self.#found === undefined || partition.topic !== self.#topic)
        self.#found = readableTopic(self.#context, 'read', partition.topic);
      self.#topic = partition.topic;
      partition.fetch = newPartitionFetch(self.#request, self.#context, partition, self.#found);
      if (self.#rounds > 1) self.visited.push(partition.fetch);
    }
    self.#positions[self.#count++] = partition.fetch;
  }

  #newRound(): ReadRound {
    return {
      context: this.#context,
      limit: this.#limit - this.#total,
      until: this.#readUntil,
      isolation: isolationOf(this.#request),
      earlier: this.#total,
      allocate: this.#allocate,
      read: 0,
      kept: 0,
      near: [],
      archived: [],
    };
  }

  get #readUntil(): number {
    return this.#since + Math.max(this.#request.maxWaitMs, MIN_READ_TIME_MS);
  }

  #isDone({ read, kept }: ReadRound, woken: number): boolean {
    this.#total += kept;
    if (this.#context.services.output.allowance(this.#total) <= 0) return true;
    // the next wait could end at once too: respond instead of spinning
    if (this.#positions.length > 0 && read === 0 && this.#rounds > 1 && (woken === 0 || this.#total > 0)) return true;
    return this.#total >= Math.min(this.#request.minBytes, this.#limit) || this.#positions.some(mustRespond);
  }

  /** @returns whether another round follows */
  *#wait(beforeWait: () => void): Steps<boolean> {
    const { services, pace, signal, instances } = this.#context;
    const [positions, watch, isolation] = [this.#positions, this.#watch, isolationOf(this.#request)];
    const hasLate = positions.some(({ isLate }) => isLate);
    const until = hasLate && this.#total === 0 ? this.#readUntil : this.#since + this.#request.maxWaitMs;
    if (signal.aborted || services.clock.monotonic() >= until) return false;
    const waiting: WaitPosition[] = [];
    this.#positions = [];
    const watchOrKeep = (one: PartitionFetch): undefined => {
      const { shard, from } = one;
      const wantsMore = !one.isLate && one.bytes < one.asked.partitionMaxBytes;
      if (wantsMore && watchIfIdle(one, isolation)) return;
      this.#positions.push(one);
      if (wantsMore && shard !== undefined) waiting.push({ shard, from, isolation });
    };
    yield forEachPaced(pace, positions, watchOrKeep, undefined);
    if (waiting.length === 0 && watch.isEmpty && this.#total > 0) return false;
    beforeWait();
    const wait = (signal: AbortSignal) => waitForAny(watch, waiting, until, { services, signal, pace });
    yield hasLate && !instances.lateReads.isEmpty ? instances.lateReads.orUntilSettled(signal, wait) : wait(signal);
    return true;
  }
}

function newPartitionFetch(
  request: Request,
  context: RequestContext,
  partition: FetchedPartition,
  found: Topic | KafkaFailure,
): PartitionFetch {
  const { asked } = partition;
  const target = isFailure(found) ? found : shardFor(context, unfiltered(found), asked.partition, 'read');
  const filtered = isView(found) ? new FilteredRead(found, asked, isolationOf(request), context) : undefined;
  const outOfRange = asked.fetchOffset < 0 ? failure('OFFSET_OUT_OF_RANGE', `offset ${asked.fetchOffset}`) : undefined;
  const isRefused = isFailure(target);
  return {
    partition,
    asked,
    shard: isRefused ? undefined : target,
    filtered,
    chunks: NONE,
    aborted: NONE,
    from: filtered?.from ?? asked.fetchOffset,
    bytes: 0,
    isLate: false,
    isInMemory: false,
    offsets: undefined,
    failed: isRefused ? target : outOfRange,
    diverging: undefined,
  };
}
