import { setTimeout as sleep } from 'node:timers/promises';
import { forEachBatch, type Random } from '@robustmq/core';
import { checkBatch } from '@robustmq/core/internal/batch';
import {
  commitOffset,
  committedOffset,
  heartbeat,
  joinGroup,
  leaveGroup,
  type Membership,
  type Shard,
  syncGroup,
} from '../../support/group-wire.ts';
import { KafkaWire } from '../../support/kafka-wire.ts';
import type { GroupHistory } from './group-history.ts';
import type { Load } from './load.ts';

const ILLEGAL_GENERATION = 22;
const UNKNOWN_MEMBER_ID = 25;
const REBALANCE_IN_PROGRESS = 27;
const MEMBER_ID_REQUIRED = 79;

export const SESSION_TIMEOUT_MS = 3000;
const FETCH_BYTES = 64 * 1024;
const FETCH_WAIT_MS = 20;

export interface GroupTarget {
  readonly group: string;
  readonly shards: readonly Shard[];
  readonly port: number;
  readonly random: Random;
}

/**
 * A consumer group member that commits what it has read, shard by shard. After a lost connection it keeps its member
 * id, and resumes from the group's committed offsets. It occasionally leaves and rejoins, so that shards are
 * reassigned.
 */
export class GroupMember implements Load {
  readonly name: string;
  readonly errors = new Map<number, number>();
  readonly #history: GroupHistory;
  readonly #target: GroupTarget;
  #memberId = '';
  /** Undefined while the member has yet to join or rejoin the group. */
  #membership: Membership | undefined;
  #shards: readonly Shard[] = [];
  #stopping = false;

  constructor(history: GroupHistory, name: string, to: GroupTarget) {
    this.name = name;
    this.#history = history;
    this.#target = to;
  }

  /** Leaves the group after committing what it has received. */
  stop(): void {
    this.#stopping = true;
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted && !(this.#stopping && this.#memberId === '')) {
      const wire = await KafkaWire.open(this.#target.port).catch(() => undefined);
      try {
        if (wire !== undefined) await this.#session(wire, signal);
      } catch (error) {
        // any other error means the connection is gone
        if (error instanceof Refused) this.#handleError(error.code);
      }
      wire?.close();
      await sleep(20);
    }
  }

  async #session(wire: KafkaWire, signal: AbortSignal): Promise<void> {
    this.#membership ??= await this.#join(wire);
    const member = this.#membership;
    const positions = new Map<Shard, number>();
    for (const shard of this.#shards) positions.set(shard, await this.#position(wire, shard));
    while (!signal.aborted) {
      for (const [shard, at] of positions) positions.set(shard, await this.#read(wire, member, shard, at));
      check(await heartbeat(wire, member));
      if (!this.#stopping && this.#target.random.next() > 0.01) continue;
      check(await leaveGroup(wire, member));
      this.#resetMembership();
      return;
    }
  }

  async #join(wire: KafkaWire): Promise<Membership> {
    const { group, shards } = this.#target;
    const topics = [...new Set(shards.map(({ topic }) => topic))];
    const join = () => joinGroup(wire, { group, memberId: this.#memberId }, topics, SESSION_TIMEOUT_MS);
    let joined = await join();
    if (joined.error === MEMBER_ID_REQUIRED) {
      this.#memberId = joined.memberId;
      joined = await join();
    }
    check(joined.error);
    const { generation, memberId, leader, members } = joined;
    const member = { group, generation, memberId };
    const synced = await syncGroup(wire, member, leader === memberId ? this.#assignShards(members) : new Map());
    check(synced.error);
    this.#shards = synced.shards;
    return member;
  }

  /** Assigns each shard to one member, starting from a random member each time. */
  #assignShards(members: readonly string[]): Map<string, Shard[]> {
    const shares = new Map(members.map((id) => [id, [] as Shard[]]));
    let turn = Math.floor(this.#target.random.next() * members.length);
    for (const shard of this.#target.shards) shares.get(members[turn++ % members.length] ?? '')?.push(shard);
    return shares;
  }

  async #position(wire: KafkaWire, shard: Shard): Promise<number> {
    const minPosition = this.#history.minPosition(nameOf(shard));
    const { error, offset } = await committedOffset(wire, this.#target.group, shard);
    check(error);
    this.#history.fetchedOffset(nameOf(shard), offset, minPosition);
    return Math.max(0, offset);
  }

  /** @returns the next offset to read */
  async #read(wire: KafkaWire, member: Membership, shard: Shard, at: number): Promise<number> {
    const { topic, partition } = shard;
    const { error, records } = await wire.fetch(topic, partition, at, FETCH_BYTES, FETCH_WAIT_MS);
    check(error);
    let next = at;
    forEachBatch(
      records,
      ({ baseOffset, lastOffsetDelta }) => {
        this.#history.delivered(nameOf(shard), Math.max(next, baseOffset), baseOffset + lastOffsetDelta + 1);
        next = baseOffset + lastOffsetDelta + 1;
      },
      checkBatch,
    );
    if (next === at) return at;
    check(await commitOffset(wire, member, shard, next));
    this.#history.committed(nameOf(shard), next);
    return next;
  }

  #handleError(code: number): void {
    this.errors.set(code, (this.errors.get(code) ?? 0) + 1);
    if (code === UNKNOWN_MEMBER_ID) this.#resetMembership();
    if (code === ILLEGAL_GENERATION || code === REBALANCE_IN_PROGRESS) this.#membership = undefined;
  }

  #resetMembership(): void {
    this.#memberId = '';
    this.#membership = undefined;
  }
}

export function nameOf({ topic, partition }: Shard): string {
  return `${topic}/${partition}`;
}

class Refused extends Error {
  readonly code: number;

  constructor(code: number) {
    super(`error ${code}`);
    this.code = code;
  }
}

function check(error: number): void {
  if (error !== 0) throw new Refused(error);
}
