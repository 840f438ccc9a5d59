import { readHeader, type Shard } from '@robustmq/core';
import type { MirrorPosition, MissingOffsets } from '@robustmq/core/internal/mirror';
import { Backoff, Condition, sleep } from '@robustmq/core/internal/runtime';
import { logStartIfOpen } from '@robustmq/core/internal/shard';
import { arrivalsIn, gapsIn, keptIn } from '../fetch/for-mirror.ts';
import type { MirrorContext } from './context.ts';
import { CopyWindow } from './copy-window.ts';
import { compareLastBatch, lacksEpochs, maySkipTo, outOfRange, truncated } from './divergence.ts';
import { reasonOf, stopFor } from './errors.ts';
import { lastBatchOf } from './fetched-batches.ts';
import type { Fetched, PartitionReader } from './fetcher.ts';
import { HoleWatch } from './hole-watch.ts';
import { HoleFiller, mayHideMarker } from './holes.ts';
import { Lag } from './lag.ts';
import { storablePart } from './obstacles.ts';
import type { Source } from './source.ts';
import type { MirroredShardStatus } from './status.ts';
import { type ToStore, TransactionEnds } from './transaction-ends.ts';

const FIRST_RETRY_MS = 100;
const MAX_RETRY_MS = 5000;

/**
 * Copies one partition into a shard that this node owns. After any failure it starts again from the end of the log, and
 * first checks that the source still has the same log.
 */
export class Follower {
  readonly #context: MirrorContext;
  readonly #source: Source;
  readonly #shard: Shard;
  readonly #lag: Lag;
  readonly #closed = new AbortController();
  readonly #topicChanged = new Condition();
  readonly #backoff = new Backoff(FIRST_RETRY_MS, MAX_RETRY_MS);
  readonly #filler = new HoleFiller();
  #error: string | undefined;
  #missing: MissingOffsets | undefined;

  constructor(context: MirrorContext, source: Source, shard: Shard) {
    this.#context = { ...context, signal: this.#closed.signal };
    this.#source = source;
    this.#shard = shard;
    this.#lag = new Lag(context.clock);
    void this.#run();
  }

  status(): MirroredShardStatus {
    const { writeAgesMs } = this.#lag;
    return {
      shard: this.#shard.index,
      node: this.#context.node.id,
      ...this.#lag.report(),
      writeAgesMs,
      missing: this.#missing,
      error: this.#error,
    };
  }

  topicChanged(): void {
    this.#topicChanged.notifyAll();
  }

  close(): void {
    this.#closed.abort();
    this.#topicChanged.notifyAll();
  }

  get #isActive(): boolean {
    const { mirror } = this.#shard.topic;
    return !this.#closed.signal.aborted && mirror !== undefined && mirror.stop === undefined;
  }

  async #run(): Promise<void> {
    while (!this.#closed.signal.aborted)
      if (this.#isActive) await this.#follow().catch((error: unknown) => this.#failed(error));
      else await this.#topicChanged.wait();
  }

  async #follow(): Promise<void> {
    const { mirrors, budgets, signal } = this.#context;
    const shard = this.#shard;
    const { engine } = shard.topic.settings;
    const { memory, opening } = budgets.of(engine);
    const position = await opening.run(() => mirrors.position(shard), signal);
    this.#lag.copied(position.end);
    if (position.isClosed) {
      this.#lag.sawSourceEnd(position.end);
      this.#error = undefined;
      return this.close();
    }
    const route = (await this.#source.refresh()).routeOf(shard.topic, shard.index);
    const last = await opening.run(
      () => lastBatchOf(shard, position.end).then((one) => one && readHeader(one)),
      signal,
    );
    const reader = this.#source.read(route, engine);
    const window = new CopyWindow(memory);
    const ends = new TransactionEnds(position, (from) => this.#source.readCommitted(route, from, signal));
    try {
      if (last !== undefined) await compareLastBatch(shard, last, reader);
      await this.#copy(position, reader, ends, window, () => {
        if (!this.#isActive || shard.topic.settings.engine !== engine) return false;
        // a leader that is cut off from its cluster may continue to answer
        return this.#source.view?.has(route) === true;
      });
    } finally {
      reader.close();
      await window.drained();
    }
  }

  async #copy(
    position: MirrorPosition,
    reader: PartitionReader,
    ends: TransactionEnds,
    window: CopyWindow,
    isCurrent: () => boolean,
  ): Promise<void> {
    const { mirrors, clock } = this.#context;
    const shard = this.#shard;
    let { end, sourceEpoch: lastFetchedEpoch, hasStarted } = position;
    if (lacksEpochs(this.#source.discovery.topics.get(shard.topic.name)?.configs)) lastFetchedEpoch = -1;
    let trimAt = 0;
    const holes = new HoleWatch(this.#context, shard, position);
    while (isCurrent()) {
      const answer = await reader.fetch({ fetchOffset: end, minEnd: end, lastFetchedEpoch });
      if (!this.#isActive) return;
      if ('range' in answer) {
        const { start } = answer.range;
        if (start > end && (!hasStarted || maySkipTo(shard, start))) return mirrors.skipTo(shard, start);
        throw outOfRange(shard, end, answer);
      }
      // KIP-595. Asking once is enough, because a new leader refuses the route's epoch.
      const epochEnd = answer.divergingEpoch?.endOffset ?? -1;
      if (epochEnd >= 0 && epochEnd < end) throw truncated(shard, `differs from the copy from offset ${epochEnd} on`);
      lastFetchedEpoch = -1;
      // from now on, records that the source deletes before they are copied are a gap
      if (!hasStarted && answer.end === end) await mirrors.skipTo(shard, end);
      hasStarted = true;
      this.#lag.sawSourceEnd(answer.highWatermark, gapsIn(answer.aborts));
      await holes.beforeStoring(end, answer);
      const toStore = this.#prepare(end, answer, ends);
      window.add(answer.bytes, this.#store(end, answer, toStore));
      const prepared = await toStore;
      // no later copy may overtake an abort
      if (prepared.aborts.size > 0) await window.drained();
      end = prepared.end;
      const keeping = this.#keepAsSource(answer);
      window.add(0, keeping);
      if (answer.logStartOffset > (logStartIfOpen(shard) ?? 0) && clock.monotonic() >= trimAt) {
        trimAt = Number.POSITIVE_INFINITY;
        // only its failure enters the window, since the copy must not wait for the answer of the mirror's readers
        const trimming = keeping.then(() => mirrors.followLogStart(shard, answer.logStartOffset));
        void trimming.then(
          () => {
            trimAt = clock.monotonic() + this.#source.config.refreshIntervalMs;
          },
          () => window.add(0, trimming),
        );
      }
      await window.waitForRoom();
    }
  }

  async #keepAsSource({ logStartOffset: logStart, aborts }: Fetched): Promise<void> {
    // Kafka has no undo, but its log start can fall when another replica becomes the leader
    if (this.#source.discovery.isOtherProduct || logStart < 0) return;
    const missing = await this.#context.mirrors.keepAsSource(this.#shard, { logStart, kept: keptIn(aborts) });
    // until discovery has asked, the source may still be Kafka
    this.#missing = this.#shard.topic.mirror?.details?.kind === 'robustmq' ? missing : undefined;
  }

  async #prepare(from: number, answer: Fetched, ends: TransactionEnds): Promise<ToStore> {
    const shard = this.#shard;
    const part = await storablePart(shard, from, answer, this.#context.mirrors.maxBatchBytes(shard.topic));
    // only a source of ours keeps the offsets of records that it has lost
    if (!this.#source.discovery.isOtherProduct) return ends.complete(from, part, () => true);
    const toStore = await ends.complete(from, part, (hole) => mayHideMarker(shard, hole, part));
    // a marker in the place of a skipped record would contradict the source
    if (shard.topic.mirror?.skipped?.some((one) => one.shard === shard.index && one.to > from)) return toStore;
    return { ...toStore, batches: this.#filler.fill(toStore.batches, from, part.end) };
  }

  async #store(start: number, { timestamp, aborts: told }: Fetched, toStore: Promise<ToStore>): Promise<void> {
    const arrivals = arrivalsIn(told);
    const { batches: all, aborts, end } = await toStore;
    let [from, batches] = [start, all];
    for (const [offset, aborted] of aborts) {
      const before = batches.filter((batch) => readHeader(batch).baseOffset < offset);
      await this.#shard.copy(before, { from, end: offset, arrivals });
      await this.#context.mirrors.abort(this.#shard, new Set(aborted.map(({ producerId }) => producerId)));
      [from, batches] = [offset, batches.slice(before.length)];
    }
    if (end > from) await this.#shard.copy(batches, { from, end, arrivals });
    const gaps = gapsIn(told)
      .map((gap) => ({ base: Math.max(gap.base, start), end: Math.min(gap.end, end) }))
      .filter((gap) => gap.base < gap.end);
    if (gaps.length > 0) await this.#context.mirrors.storeGaps(this.#shard, gaps);
    if (end > start) this.#lag.copied(end, timestamp);
    // an empty answer says nothing about a copy that keeps failing
    if (end === start && !this.#lag.isCaughtUp) return;
    this.#error = undefined;
    this.#backoff.reset();
  }

  async #failed(error: unknown): Promise<void> {
    if (!this.#isActive) return;
    const { mirrors, logger } = this.#context;
    const { topic, index } = this.#shard;
    const stop = stopFor(error, topic, index);
    this.#error = stop?.message ?? reasonOf(error);
    logger.debug({ topic: topic.name, shard: index, err: error }, 'a mirrored shard cannot be copied');
    if (stop !== undefined)
      await mirrors.stop(topic, stop).catch((err: unknown) => logger.debug({ err }, 'a mirror cannot be stopped yet'));
    await sleep(this.#context, this.#backoff.next());
  }
}
