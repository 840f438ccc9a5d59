import { readSkippingTrimmed } from '@robustmq/broker-common/internal/log';
import { type Clock, readHeader, type Shard, type ShardOffsets, type Topic } from '@robustmq/core';
import { expiresAt } from '@robustmq/core/internal/broker';
import { Pace } from '@robustmq/core/internal/runtime';
import { isVisibleToReaders } from '@robustmq/core/internal/shard';
import { gapsIn } from '../../fetch/for-mirror.ts';
import { inTime, type MirrorContext } from '../context.ts';
import { reasonOf } from '../errors.ts';
import { splitBatches } from '../fetched-batches.ts';
import type { Check, Finding } from '../findings.ts';
import { hiddenBatches } from '../hidden-batches.ts';
import { offsetsBetween } from '../lag.ts';
import { offsetAtSource, READ_BYTES, readSource } from '../read-source.ts';
import type { Source } from '../source.ts';
import type { Route } from '../source-view.ts';
import type { VerifiedShard } from '../status.ts';
import { compareLogs } from './compare-logs.ts';
import { type ComparedLog, type ComparedLogs, entriesIn } from './log-cursor.ts';

/** One partition on both sides. Works on any node, and while the source is written. */
export class Partition {
  readonly topic: Topic;
  readonly index: number;
  readonly #context: MirrorContext;
  readonly #source: Source;

  constructor(context: MirrorContext, source: Source, topic: Topic, index: number) {
    this.#context = context;
    this.#source = source;
    this.topic = topic;
    this.index = index;
  }

  /** From the latest metadata, since a long comparison outlasts leaders. @throws as `SourceView.routeOf` */
  get route(): Route {
    const { view } = this.#source;
    if (view === undefined) throw new Error('the source has not answered yet');
    return view.routeOf(this.topic, this.index);
  }

  offsets(): Promise<ShardOffsets> {
    return inTime(this.#context.clock, this.#source.config.timeoutMs, 'the shard', this.#shard.offsets());
  }

  /** See `Mirrors.readerBelow`. */
  readerBelow(offset: number): Promise<string | undefined> {
    const { clock, mirrors } = this.#context;
    return inTime(
      clock,
      this.#source.config.timeoutMs,
      "the shard's readers",
      mirrors.readerBelow(this.#shard, offset),
    );
  }

  /** Compares the records in the range that both sides have. */
  async compareRecords(): Promise<VerifiedShard> {
    const { logStart, lastStable, committed } = await this.offsets();
    const [start, stable, end] = await Promise.all([
      this.#atSource('start'),
      this.#atSource('stable'),
      this.#atSource('end'),
    ]);
    const to = Math.min(committed, end);
    const from = Math.min(Math.max(logStart, start), to);
    const range = { from, stable: Math.min(lastStable, stable, to), to };
    const compared = await compareLogs(this.#logs, range, new Pace(this.#context.clock));
    // only a fetch tells of the gaps, and the lag is an upper bound without them
    const reader = { client: this.#source.client, signal: this.#context.signal };
    const ahead = to < end ? await readSource(reader, this.route, to).catch(() => undefined) : undefined;
    const gaps = gapsIn(ahead?.aborted?.map((one) => ({ ...one, offset: one.firstOffset })) ?? []);
    return { shard: this.index, from, to, lagRecords: offsetsBetween(to, end, gaps), ...compared };
  }

  /** Offsets alone do not tell whether a range has records, because of markers and compaction. */
  async firstRecord(side: 'source' | 'copy', from: number, to: number): Promise<number | undefined> {
    for await (const [first] of entriesIn(this.#logs[side], { from, stable: 0, to })) if (first) return first.offset;
    return undefined;
  }

  finding(kind: Finding['kind'], offset: number, what: string, check: Check = 'records'): Finding {
    const { topic, index: shard } = this;
    return { check, kind, topic: topic.name, at: { shard, offset }, message: `partition ${shard} ${what}` };
  }

  failure(error: unknown): Finding {
    const message = `partition ${this.index} cannot be compared: ${reasonOf(error)}`;
    return { check: 'records', kind: 'unknown', topic: this.topic.name, message };
  }

  get #shard(): Shard {
    return this.#context.storage.shard(this.topic, this.index);
  }

  get #logs(): ComparedLogs {
    const { clock, signal } = this.#context;
    const { client, config } = this.#source;
    const expiry = { messageTtlMs: ttlAtSource(this.topic) };
    return {
      isExpired: (entry) => expiresAt(entry, expiry) <= clock.wall(),
      source: sourceLogOf({ client, signal }, this.route, isCompactedAtSource(this.topic)),
      copy: logOf(this.#shard, { clock, signal, timeoutMs: config.timeoutMs }),
    };
  }

  async #atSource(which: 'start' | 'stable' | 'end'): Promise<number> {
    return await offsetAtSource(this.#source.client, this.route, which);
  }
}

export function isCompactedAtSource({ mirror, settings }: Topic): boolean {
  return (mirror?.settings.cleanup ?? settings.cleanup) !== 'delete';
}

export function ttlAtSource({ mirror }: Topic): number {
  return mirror?.details?.settings.messageTtlMs ?? -1;
}

function sourceLogOf(
  { client, signal }: { readonly client: Source['client']; readonly signal: AbortSignal },
  route: Route,
  isCompacted: boolean,
): ComparedLog {
  return {
    isCompacted,
    lastStable: () => offsetAtSource(client, route, 'stable'),
    async read(from, isCommitted) {
      const read = await readSource({ client, signal, isCommitted }, route, from);
      return { ...read, hidden: hiddenBatches(read) };
    },
  };
}

export function logOf(
  shard: Shard,
  { clock, signal, timeoutMs }: { readonly clock: Clock; readonly signal: AbortSignal; readonly timeoutMs: number },
): ComparedLog {
  return {
    isCompacted: shard.topic.settings.cleanup !== 'delete',
    lastStable: async () => (await inTime(clock, timeoutMs, 'the shard', shard.offsets())).lastStable,
    async read(from, isCommitted) {
      const options = { maxBytes: READ_BYTES, signal, ...(isCommitted && { isolation: 'stable' as const }) };
      const read = await inTime(clock, timeoutMs, 'the shard', readSkippingTrimmed(shard, from, options));
      const batches = read.chunks.flatMap((chunk) => splitBatches(chunk, from).batches);
      const hidden = new Set(batches.filter((batch) => !isVisibleToReaders(readHeader(batch), read)));
      return { batches, hidden, next: read.next, ...(read.offsets === undefined && { logStart: read.next }) };
    },
  };
}
