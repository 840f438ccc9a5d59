import type { Topic } from '@robustmq/core';
import { Pace, sleep } from '@robustmq/core/internal/runtime';
import type { MirrorHead } from '@robustmq/core/internal/shard';
import { type MirrorContext, stillMirrored } from '../context.ts';
import { NoAnswer } from '../errors.ts';
import type { Finding } from '../findings.ts';
import type { Reports } from '../reports.ts';
import type { Source } from '../source.ts';
import type { MirroredTopicStatus, VerifiedShard } from '../status.ts';
import {
  type Bounds,
  type BoundsOf,
  boundsAtSource,
  compareEnds,
  compareSkipped,
  compareStarts,
  hasReached,
} from './bounds.ts';
import { Partition } from './partition.ts';
import { quietTimeMs } from './producers.ts';

const POLL_MS = 100;
const QUIET_POLL_MS = 1000;
const SHARDS_AT_ONCE = 32;

/** The steps that compare the partitions of a source's mirrors, in their order. A partition that fails is left out. */
export class RecordChecks {
  readonly findings: Finding[] = [];
  /** By topic. */
  readonly shards: Map<string, VerifiedShard[]> = new Map();
  readonly partitions: Set<Partition>;
  readonly #context: MirrorContext;
  readonly #source: Source;
  readonly #reports: Reports;
  readonly #topics: readonly Topic[];
  readonly #before = new Map<Partition, Bounds>();
  readonly #ours = new Map<Partition, Bounds>();
  /** By topic, for those whose promotion has begun. */
  readonly #heads = new Map<Topic, MirrorHead[]>();
  /** Their other partitions are not tried, since each would cost a timeout. */
  readonly #hung = new Set<Topic>();

  constructor(context: MirrorContext, source: Source, reports: Reports, topics: readonly Topic[]) {
    this.#context = context;
    this.#source = source;
    this.#reports = reports;
    this.#topics = topics;
    this.partitions = new Set(
      topics.flatMap((topic) =>
        Array.from({ length: topic.shards }, (_, index) => new Partition(context, source, topic, index)),
      ),
    );
  }

  /** Notes what the source has now. That is what the mirrors must have. */
  async begin(): Promise<void> {
    const boundsOf = await this.#atSource();
    await this.#each(this.partitions, (one) => this.#before.set(one, boundsOf(one)));
    for (const topic of this.#topics)
      if (topic.mirror?.state === 'promoting') this.#heads.set(topic, await this.#context.mirrors.headsOf(topic));
  }

  /** @returns whether all have reached the source's ends */
  async waitForCopies(timeoutMs: number): Promise<boolean> {
    const behind = new Set(this.partitions);
    await this.#poll(timeoutMs, POLL_MS, async () => {
      await this.#each([...behind], async (one) => {
        behind.delete(one);
        const offsets = await one.offsets();
        // a promotion's abort markers are not part of the copy
        const { end, aborted } = this.#heads.get(one.topic)?.[one.index] ?? {};
        const ours =
          end === undefined ? offsets : { ...offsets, committed: end, lastStable: aborted?.[0]?.first ?? end };
        this.#ours.set(one, ours);
        if (end === undefined && !(await hasReached(one, ours, this.#before.get(one) ?? ours))) behind.add(one);
      });
      return behind.size === 0;
    });
    return [...this.#ours].every(([one, { committed }]) => committed >= (this.#before.get(one)?.committed ?? 0));
  }

  /** Equal offsets stand for equal records only after a follower has compared its last batch, and while it follows. */
  async waitForFollowers(timeoutMs: number): Promise<void> {
    let failing: Finding[] = [];
    await this.#poll(timeoutMs, POLL_MS, async () => {
      const byName = new Map((await this.statuses()).map((status) => [status.topic, status]));
      failing = [...this.partitions].flatMap((one) => {
        const status = byName.get(one.topic.name);
        const { error = status?.stop?.message, sourceEnd } = status?.shards[one.index] ?? {};
        if (status?.state === 'promoted' || (error === undefined && sourceEnd !== undefined)) return [];
        return one.failure(error ?? 'its copying has not started');
      });
      return failing.every(({ topic = '' }) => byName.get(topic)?.stop);
    });
    for (const finding of failing) this.findings.push(finding);
  }

  /** Ends early if the source is written. */
  async waitForQuiet(): Promise<void> {
    await this.#poll(quietTimeMs(this.#source.config, await this.statuses()), QUIET_POLL_MS, async () => {
      const boundsOf = await this.#atSource();
      let isWritten = false;
      await this.#each(this.partitions, (one) => {
        isWritten ||= boundsOf(one).committed !== this.#before.get(one)?.committed;
      });
      return isWritten;
    });
  }

  async readRecords(isWanted: (topic: Topic) => boolean): Promise<void> {
    const read = async (one: Partition): Promise<void> => {
      if (!isWanted(one.topic)) return;
      // each partition would otherwise wait for a source that hangs
      if (this.#source.error !== undefined) throw new Error(this.#source.error);
      const verified = await one.compareRecords();
      const shards = this.shards.get(one.topic.name) ?? [];
      this.shards.set(one.topic.name, shards);
      shards.push(verified);
      const { difference } = verified;
      if (difference)
        this.findings.push(
          one.finding('different', difference.offset, `differs at offset ${difference.offset}: ${difference.message}`),
        );
    };
    await this.#each(this.partitions, read, 1);
    // a promotion must not pass over what was found here
    for (const topic of stillMirrored(this.#context, this.#topics)) {
      const shards = this.shards.get(topic.name) ?? [];
      const differs = shards.some(({ difference }) => difference);
      if (differs || shards.length === topic.shards)
        await this.#context.mirrors
          .setDiffered(topic, differs)
          .catch((err: unknown) =>
            this.#context.logger.warn({ err, topic: topic.name }, 'the result of a comparison cannot be stored'),
          );
    }
  }

  async compareBounds(isFinal: boolean): Promise<void> {
    // retention may have deleted records meanwhile
    await this.waitForCopies(0);
    const boundsOf = await this.#atSource();
    await this.#each(this.partitions, async (one) => {
      const [before, ours, after] = [this.#before.get(one), this.#ours.get(one), boundsOf(one)];
      if (before === undefined || ours === undefined) throw new Error('its offsets were not read in time');
      this.findings.push(...compareEnds(one, before, ours, after, isFinal));
      this.findings.push(...(await compareStarts(one, before, ours, after)), ...(await compareSkipped(one)));
    });
  }

  async statuses(): Promise<MirroredTopicStatus[]> {
    const names = new Set(this.#topics.map(({ name }) => name));
    return (await this.#reports.ofCluster()).topics.filter(({ topic }) => names.has(topic));
  }

  #atSource(): Promise<BoundsOf> {
    return boundsAtSource(this.#source.client, [...this.partitions]);
  }

  async #each(
    partitions: Iterable<Partition>,
    step: (one: Partition) => unknown,
    atOnce = SHARDS_AT_ONCE,
  ): Promise<void> {
    const { clock, signal } = this.#context;
    const attempt = async (one: Partition): Promise<void> => {
      signal.throwIfAborted();
      try {
        if (this.#hung.has(one.topic)) throw new Error('another partition of the topic did not answer');
        await step(one);
      } catch (error) {
        if (error instanceof NoAnswer) this.#hung.add(one.topic);
        if (this.partitions.delete(one)) this.findings.push(one.failure(error));
      }
    };
    await new Pace(clock).map([...partitions], attempt, atOnce);
  }

  async #poll(timeoutMs: number, intervalMs: number, isDone: () => Promise<boolean>): Promise<void> {
    const { clock, signal } = this.#context;
    for (const deadline = clock.monotonic() + timeoutMs; !(await isDone()) && clock.monotonic() < deadline;) {
      await sleep(this.#context, Math.min(intervalMs, deadline - clock.monotonic()));
      signal.throwIfAborted();
    }
  }
}
