import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '@robustmq/core';
import { committedOffset, type Shard } from '../../support/group-wire.ts';
import { KafkaWire } from '../../support/kafka-wire.ts';
import { GroupHistory, type GroupViolation } from './group-history.ts';
import { GroupMember, nameOf } from './group-member.ts';
import { KafkajsMember } from './kafkajs-member.ts';
import type { Load } from './load.ts';
import { settled } from './settled.ts';

interface Group {
  readonly id: string;
  readonly history: GroupHistory;
  readonly members: readonly Load[];
}

/**
 * Two consumer groups on the same shards: one uses a minimal client, so that every commit is known, and the other uses
 * a library.
 */
export class Groups {
  readonly #port: number;
  readonly #shards: readonly Shard[];
  readonly #groups: readonly Group[];

  constructor(port: number, shards: readonly Shard[], random: Random) {
    this.#port = port;
    this.#shards = shards;
    const topics = [...new Set(shards.map(({ topic }) => topic))];
    const group = (id: string, count: number, member: (history: GroupHistory, name: string) => Load): Group => {
      const history = new GroupHistory(id);
      return { id, history, members: Array.from({ length: count }, (_, i) => member(history, `${id}-${i}`)) };
    };
    this.#groups = [
      group('wire', 3, (history, name) => new GroupMember(history, name, { group: 'wire', shards, port, random })),
      group('kafkajs', 2, (history, name) => new KafkajsMember(history, name, { group: 'kafkajs', topics, port })),
    ];
  }

  get members(): readonly Load[] {
    return this.#groups.flatMap(({ members }) => members);
  }

  get violations(): readonly GroupViolation[] {
    return this.#groups.flatMap(({ history }) => history.violations);
  }

  get counts(): Readonly<Record<string, GroupHistory['counts']>> {
    return Object.fromEntries(this.#groups.map(({ id, history }) => [id, history.counts]));
  }

  /** Checks that no committed offset has gone backwards. */
  async checkPositions(): Promise<void> {
    const wire = await KafkaWire.open(this.#port);
    try {
      for (const { id, history } of this.#groups)
        for (const shard of this.#shards) {
          const least = history.minPosition(nameOf(shard));
          history.fetchedOffset(nameOf(shard), await this.#position(wire, id, shard), least);
        }
    } finally {
      wire.close();
    }
  }

  /**
   * Waits until all groups have received the current records. The groups need this periodically: during repeated kills
   * a departed member never times out, because each start resets its timeout, and its group waits for it.
   */
  async catchUp(): Promise<void> {
    const ends = new Map<string, number>();
    const wire = await KafkaWire.open(this.#port);
    for (const shard of this.#shards)
      ends.set(nameOf(shard), (await wire.listOffset(shard.topic, shard.partition, -1)).offset);
    wire.close();
    await settled(
      () => this.#groups.every(({ history }) => history.hasAll(ends)),
      () => this.#groups.reduce((sum, { history }) => sum + history.counts.deliveries, 0),
    );
    for (const { history } of this.#groups) history.expectAll(ends);
  }

  /** Retries, because group state is still loading right after a start. */
  async #position(wire: KafkaWire, group: string, shard: Shard): Promise<number> {
    for (;;) {
      const { error, offset } = await committedOffset(wire, group, shard);
      if (error === 0) return offset;
      if (error !== COORDINATOR_LOAD_IN_PROGRESS)
        throw new Error(`the position of ${group} in ${nameOf(shard)}: error ${error}`);
      await sleep(5);
    }
  }
}

const COORDINATOR_LOAD_IN_PROGRESS = 14;
