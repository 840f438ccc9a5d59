/** Turns the reports of this node's queues into rows: looks up shard ends and timestamps, and computes rates. */
import { countHidden, findHidden, type HiddenOffsets } from '@robustmq/broker-common/internal/log';
import { firstRecords } from '@robustmq/broker-common/internal/queue';
import type { Clock, Logger, QueueReport, QueueSource, QueueTotals, ShardOffsets, Storage } from '@robustmq/core';
import { lagFrom } from '@robustmq/core/internal/broker';
import { deletionTime, Pace } from '@robustmq/core/internal/runtime';
import { Lookups } from './lookups.ts';
import { idOf, type QueueRates, type QueueRow, type QueueSample } from './queue-row.ts';

/** Streams deliver expired records, and the queues of plug-ins may too. */
const SKIP_EXPIRED: ReadonlySet<string> = new Set(['share', 'rocketmq', 'rocketmq-pull']);
const TIME_SLICE_MS = 2;
/** How long a sample waits for the ends of shards and recounts, and then for timestamps and markers. */
const ENDS_WAIT_MS = 300;
const TIMESTAMPS_WAIT_MS = 100;
/** Rates are measured against an earlier sample: preferably one that is 5 to 10 s old. */
const RATE_WINDOW_MS = { min: 1000, usual: 5000, max: 120_000 };

export interface SamplerParts {
  readonly clock: Clock;
  readonly logger: Logger;
  nodeId(): number;
  /** Undefined until all brokers are open. */
  sources(): readonly QueueSource[] | undefined;
  storage(): Storage | undefined;
}

interface Baseline {
  readonly at: number;
  readonly totals: Map<string, QueueTotals>;
}

interface Backlog {
  ready: number;
  published: number;
  oldestTimestamp: number | undefined;
  isPartial: boolean;
  /** A lookup may yet change these figures. */
  isLoading: boolean;
}

export class QueueSampler {
  readonly #parts: SamplerParts;
  readonly #ends: Lookups<ShardOffsets>;
  readonly #timestamps: Lookups<number>;
  readonly #recounts: Lookups<QueueReport>;
  readonly #hidden: Lookups<HiddenOffsets>;
  readonly #scanPace: Pace;
  /** Oldest first. */
  #baselines: readonly Baseline[] = [];

  constructor(parts: SamplerParts) {
    this.#parts = parts;
    this.#scanPace = new Pace(parts.clock, TIME_SLICE_MS);
    this.#ends = new Lookups(parts.clock, { isFinal: false });
    this.#recounts = new Lookups(parts.clock, { isFinal: false });
    this.#hidden = new Lookups(parts.clock, { isFinal: false });
    this.#timestamps = new Lookups(parts.clock, { isFinal: true });
  }

  async sample(): Promise<QueueSample> {
    const { clock, logger } = this.#parts;
    const [storage, sources] = [this.#parts.storage(), this.#parts.sources()];
    if (storage === undefined || sources === undefined) return { rows: [], isComplete: false };
    const pace = new Pace(clock, TIME_SLICE_MS);
    const at = clock.monotonic();
    for (const lookups of [this.#ends, this.#recounts, this.#hidden, this.#timestamps]) lookups.nextRound();
    const all: { report: QueueReport; backlog: Backlog }[] = [];
    let isComplete = true;
    for (const source of sources)
      try {
        for await (const report of source.reports()) {
          all.push({ report, backlog: this.#backlogOf(report, storage) });
          if (report.recount !== undefined) this.#recounts.get(idOf(report), report.recount);
          const turn = pace.step(1 + (report.unread?.length ?? 0));
          if (turn !== undefined) await turn;
        }
      } catch (err) {
        isComplete = false;
        logger.debug({ err }, 'some queues cannot be reported now');
      }
    const update = (queue: (typeof all)[number]): void => {
      if (queue.backlog.isLoading) queue.backlog = this.#backlogOf(queue.report, storage);
    };
    await Promise.all([this.#ends.run(ENDS_WAIT_MS), this.#recounts.run(ENDS_WAIT_MS)]);
    await pace.map(all, (queue) => {
      const { recount } = queue.report;
      const counted = recount && this.#recounts.get(idOf(queue.report), recount);
      if (counted?.value !== undefined && !counted.isLoading) {
        queue.report = counted.value;
        queue.backlog = this.#backlogOf(counted.value, storage);
      } else update(queue);
    });
    await Promise.all([this.#timestamps.run(TIMESTAMPS_WAIT_MS), this.#hidden.run(TIMESTAMPS_WAIT_MS)]);
    await pace.map(all, update);
    const ratesOf = this.#beginRates(at);
    const rows = await pace.map(all, ({ report, backlog }) => this.#rowOf(report, backlog, storage, ratesOf));
    return { rows, isComplete };
  }

  #backlogOf(report: QueueReport, storage: Storage): Backlog {
    const { ready, unread = [], oldestTimestamp, isPartial = false } = report;
    const backlog: Backlog = { ready, published: 0, oldestTimestamp, isPartial, isLoading: false };
    for (const { topicId, shard: index, from, oldest } of unread) {
      const topic = storage.topicById(topicId);
      if (topic === undefined || index >= topic.shards) continue;
      let offsets = storage.offsetsInMemory(topic, index);
      if (offsets === undefined) {
        const found = this.#ends.get(`${topicId}/${index}`, () => storage.shard(topic, index).offsets());
        offsets = found.value;
        backlog.isLoading ||= found.isLoading;
      }
      backlog.isPartial ||= offsets === undefined;
      if (offsets === undefined) continue;
      backlog.ready += lagFrom(from, offsets);
      // AMQP queues count their messages themselves
      if (from < offsets.lastStable && report.kind !== 'amqp') {
        const hidden = this.#hidden.get(`${idOf(report)}/${topicId}/${index}`, (last) =>
          findHidden(
            storage.shard(topic, index),
            from,
            offsets,
            last,
            SKIP_EXPIRED.has(report.kind) ? this.#scanPace : undefined,
          ),
        );
        backlog.ready -= countHidden(hidden.value, from, offsets, deletionTime(this.#parts.clock));
        backlog.isLoading ||= hidden.isLoading;
      }
      backlog.published += offsets.committed;
      const first = Math.max(oldest ?? offsets.lastStable, offsets.logStart);
      if (first >= offsets.lastStable) continue;
      const { value: timestamp = -1, isLoading } = this.#timestamps.get(`${topicId}/${index}/${first}`, async () => {
        const [record] = await firstRecords(storage.shard(topic, index), first, 1, this.#parts);
        return record?.timestamp;
      });
      backlog.isLoading ||= isLoading;
      if (timestamp >= 0) backlog.oldestTimestamp = Math.min(timestamp, backlog.oldestTimestamp ?? timestamp);
    }
    if (backlog.ready === 0) backlog.oldestTimestamp = oldestTimestamp;
    return backlog;
  }

  #rowOf(
    report: QueueReport,
    { ready, published, oldestTimestamp, isPartial }: Backlog,
    storage: Storage,
    ratesOf: (id: string, totals: QueueTotals) => QueueRates | undefined,
  ): QueueRow {
    const { kind, name, vhost, broker, resource, unacknowledged, consumers, actions, isSecondary = false } = report;
    // a sum that lacks a shard would look like a counter reset, and then like a burst
    const totals = { ...report.totals, published: isPartial ? undefined : (report.totals.published ?? published) };
    return {
      kind,
      name,
      vhost,
      broker,
      node: this.#parts.nodeId(),
      resource,
      topics: report.topicIds.flatMap((id) => storage.topicById(id)?.name ?? []),
      ready,
      unacknowledged,
      held: report.held,
      consumers,
      oldestAgeMs: oldestTimestamp === undefined ? undefined : Math.max(0, this.#parts.clock.wall() - oldestTimestamp),
      totals,
      rates: ratesOf(idOf(report), totals),
      actions,
      isPartial,
      isSecondary,
    };
  }

  /** Returns a function that gives a queue's rates, and keeps its totals for later samples. */
  #beginRates(at: number): (id: string, totals: QueueTotals) => QueueRates | undefined {
    const { min, usual, max } = RATE_WINDOW_MS;
    const kept = this.#baselines.filter((baseline) => at - baseline.at <= max);
    const newest = kept.at(-1);
    const next: Baseline | undefined = newest && at - newest.at < usual ? undefined : { at, totals: new Map() };
    this.#baselines = next === undefined ? kept : [...kept.slice(-1), next];
    const usable = this.#baselines.filter((baseline) => at - baseline.at >= min);
    return (id, totals) => {
      next?.totals.set(id, totals);
      const baseline = usable.find((each) => each.totals.has(id));
      const before = baseline?.totals.get(id);
      if (baseline === undefined || before === undefined) return undefined;
      const rate = (name: keyof QueueRates): number | undefined => {
        const added = (totals[name] ?? Number.NaN) - (before[name] ?? Number.NaN);
        return added >= 0 ? Math.round((100_000 * added) / (at - baseline.at)) / 100 : undefined;
      };
      return {
        published: rate('published'),
        delivered: rate('delivered'),
        redelivered: rate('redelivered'),
        acknowledged: rate('acknowledged'),
      };
    };
  }
}
