/** Messages between the members of a shared subscription and the node that hosts their group. */
import { findShard } from '@robustmq/broker-common/internal/log';
import type { Principal, Shard, StorageAdapter } from '@robustmq/core';
import type { ShardOffset, SharedDelivery } from './shared-group.ts';
import type { StartEpochs, Subscription } from './subscription.ts';

export type PackedShardOffset = readonly [topicId: string, shard: number, offset: number, hasFailed?: true];

/** A member's long poll. It returns when there are messages, or empty after a timeout. */
export interface TakeRequest {
  /** The shared subscription's group name. */
  readonly name: string;
  readonly subscription: Subscription;
  /** The membership id, unique in the cluster. */
  readonly seat: string;
  /** The member's client id. */
  readonly clientId?: string | undefined;
  /** Sent if the filter may match the name of a topic. */
  readonly principal?: Principal | undefined;
  /** Sequence number. Retries use the same number and get the same messages. */
  readonly number: number;
  /** How many messages the member can accept now. */
  readonly room: number;
  /** The member's unacknowledged messages, which go to others if it leaves. */
  readonly held: readonly PackedShardOffset[];
  /** The group's positions as last known to the member, for a group that has to be recreated. */
  readonly positions?: readonly PackedShardOffset[];
  /** The `since` of the response that carried `positions`. */
  readonly since?: number | undefined;
  /** The last `receipt` that the member got. */
  readonly receipt?: string | undefined;
}

export interface TakeResponse {
  readonly messages: readonly (Omit<SharedDelivery, 'tail' | 'offset'> & { readonly place: PackedShardOffset })[];
  /** Sent with messages. It proves to the next host that they arrived. */
  readonly receipt?: string | undefined;
  /** Where the group would resume if all members left now. Not in every response. */
  readonly positions?: readonly PackedShardOffset[];
  /** Sent with `positions`: the wall time in ms since which the group has missed no messages. */
  readonly since?: number;
  /** Sent with `positions`. */
  readonly startEpochs?: StartEpochs | undefined;
}

export interface LeaveRequest extends Pick<TakeRequest, 'name' | 'seat' | 'held'> {
  readonly filter: string;
  /** Sequence number of the last response that the member received. */
  readonly number: number;
  /** How long the group waits for the member to return. */
  readonly awayMs: number;
}

/** The session of an offline member has ended. */
export interface ForgetRequest {
  readonly name: string;
  readonly filter: string;
  readonly clientId: string;
}

export interface GroupRequest {
  readonly take?: TakeRequest;
  readonly leave?: LeaveRequest;
  readonly forget?: ForgetRequest;
  /** The id of a group that now runs on the caller's node. */
  readonly handOver?: string;
}

export function packShardOffset({ shard, offset, hasFailed }: ShardOffset): PackedShardOffset {
  return hasFailed === true ? [shard.topic.id, shard.index, offset, true] : [shard.topic.id, shard.index, offset];
}

export function packPositions(positions: ReadonlyMap<Shard, number>): PackedShardOffset[] {
  return [...positions].map(([shard, offset]) => packShardOffset({ shard, offset }));
}

/** Omits entries whose topic is gone for good. */
export function unpackShardOffsets(
  storage: Pick<StorageAdapter, 'topicById' | 'keptTopic' | 'shard'>,
  offsets: readonly PackedShardOffset[],
): ShardOffset[] {
  return offsets.flatMap(([topicId, index, offset, hasFailed]) => {
    const shard = findShard(storage, topicId, index);
    return shard === undefined ? [] : [{ shard, offset, ...(hasFailed && { hasFailed }) }];
  });
}

export function positionsIn(offsets: readonly ShardOffset[]): Map<Shard, number> {
  return new Map(offsets.map(({ shard, offset }) => [shard, offset]));
}
