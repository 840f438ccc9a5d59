import { topicReadAs } from '@robustmq/broker-common/internal/topics';
import type { Clock, ConsumerGroups, GroupPosition, ShardOffsets, Storage, Topic } from '@robustmq/core';
import { lagFrom } from '@robustmq/core/internal/broker';
import { Pace, settlesWithin } from '@robustmq/core/internal/runtime';
import { withoutExpired } from '@robustmq/core/internal/shard';
import type { AdminContext } from '../../admin/context.ts';
import type { NodeReports } from '../../admin/node-reports.ts';
import { ENDS_QUESTION } from '../../stored/ends-question.ts';

type ShardEnds = Record<string, ShardOffsets | undefined>;

/** A group's lag: the offsets between its committed offset and the log end, excluding deleted and skipped ones. */
export interface Lag {
  readonly records: number;
  /** Shards that are not counted, because they have not been used since startup or are unavailable. */
  readonly unknownShards: number;
}

export const NO_LAG: Lag = { records: 0, unknownShards: 0 };

/**
 * Maximum number of closed shards (not opened since startup) that a read remembers, so that they can be opened later.
 */
const MAX_CLOSED_SHARDS = 1000;
/** How long to run before yielding to the event loop: a group may have offsets in thousands of shards. */
const TIME_SLICE_MS = 2;

/** Reads group lag without opening shards. Closed shards, whose end offset is unknown, can be opened afterwards. */
export class LagReader {
  readonly #groups: ConsumerGroups;
  readonly #storage: Storage;
  readonly #clock: Clock;
  readonly #reports: NodeReports;
  readonly #closedShards = new Map<string, { readonly topic: Topic; readonly index: number }>();

  constructor(
    groups: ConsumerGroups,
    storage: Storage,
    { clock, reports }: { readonly clock: Clock; readonly reports: NodeReports },
  ) {
    this.#reports = reports;
    this.#groups = groups;
    this.#storage = storage;
    this.#clock = clock;
  }

  /** Yields one group at a time, with its lag by topic name. */
  async *read(): AsyncIterable<{ readonly group: string; readonly topics: ReadonlyMap<string, Lag> }> {
    this.#closedShards.clear();
    const pace = new Pace(this.#clock, TIME_SLICE_MS);
    let others: ShardEnds[] | undefined;
    for await (const { group, positions } of this.#groups.committed()) {
      others ??= (await this.#reports.others(ownEnds, ENDS_QUESTION)).answers.map(({ answer }) => answer);
      const topics = new Map<string, Lag>();
      for (const position of positions) {
        topics.set(position.topic, addLag(topics.get(position.topic) ?? NO_LAG, this.#lag(position, others)));
        const turn = pace.step();
        if (turn !== undefined) await turn;
      }
      yield { group, topics };
    }
  }

  /** Number of closed shards that the last read found and {@link open} would open. */
  get closed(): number {
    return this.#closedShards.size;
  }

  /**
   * Opens the closed shards that the last read found, one at a time: at most `count`, and for at most `withinMs`.
   * @returns how many it has opened
   */
  async open(count: number, withinMs: number): Promise<number> {
    let left = count;
    let opened = 0;
    const opening = async (): Promise<void> => {
      for (const { topic, index } of this.#closedShards.values()) {
        if (left <= 0) return;
        const shard = this.#storage.shard(topic, index);
        if (shard.unavailable !== undefined) continue;
        left--;
        // after a failure its end stays unknown, and /readyz says why
        if (await shard.offsets().catch(() => undefined)) opened++;
      }
    };
    // a topic may be deleted meanwhile
    const ended = opening().catch(() => {});
    if (!(await settlesWithin(this.#clock, withinMs, ended))) left = 0;
    return opened;
  }

  #lag({ topic: name, shard: index, offset }: GroupPosition, others: readonly ShardEnds[]): Lag {
    const topic = topicReadAs(this.#storage, name);
    if (topic === undefined || index >= topic.shards) return NO_LAG;
    const key = `${topic.id}/${index}`;
    const end = this.#storage.offsetsInMemory(topic, index) ?? others.find((ends) => key in ends)?.[key];
    if (end === undefined && this.#closedShards.size < MAX_CLOSED_SHARDS) this.#closedShards.set(key, { topic, index });
    return end === undefined
      ? { records: 0, unknownShards: 1 }
      : { records: lagFrom(offset, withoutExpired(end)), unknownShards: 0 };
  }
}

/** Never negative, although the committed offset can be past the end after a volatile engine has lost records. */
export function lagBetween(offset: number, end: number | undefined): Lag {
  if (end === undefined) return { records: 0, unknownShards: 1 };
  return { records: Math.max(0, end - offset), unknownShards: 0 };
}

export function addLag(one: Lag, other: Lag): Lag {
  return { records: one.records + other.records, unknownShards: one.unknownShards + other.unknownShards };
}

/** Offsets of the shards in memory, by `topic id/shard`. */
export async function ownEnds(context: AdminContext): Promise<ShardEnds> {
  const storage = context.storage();
  const pace = new Pace(context.clock);
  const ends: ShardEnds = {};
  for (const topic of [...storage.topics()])
    for (let index = 0; index < topic.shards; index++) {
      ends[`${topic.id}/${index}`] = storage.offsetsInMemory(topic, index);
      await pace.step();
    }
  return ends;
}
