/** What members of a shared subscription and the node that serves their group tell each other. */
import type { Shard, StorageAdapter } from '@robustmq/core';
import type { Place, SharedDelivery } from './shared-groups.ts';
import type { Subscription } from './subscription.ts';

export type PackedPlace = readonly [topicId: string, shard: number, offset: number, hasFailed?: true];

/** A member wants messages. The answer comes when there are some, or after a while without. */
export interface TakeRequest {
  /** Of its group. */
  readonly name: string;
  readonly subscription: Subscription;
  /** The member's, unique in the cluster. */
  readonly seat: string;
  /** The member's. A node of an earlier release does not send it. */
  readonly clientId?: string | undefined;
  /** The same until the answer is there: then it holds the same messages. */
  readonly number: number;
  /** Messages that it takes now. */
  readonly room: number;
  /** What it has and others are to get if it goes. */
  readonly held: readonly PackedPlace[];
  /** Where the group stood when the member last heard of it, or was there last: for one that begins anew. */
  readonly positions?: readonly PackedPlace[];
  /** Of the answer that had them. */
  readonly since?: number | undefined;
}

export interface TakeAnswer {
  readonly messages: readonly (Omit<SharedDelivery, 'tail' | 'offset'> & { readonly place: PackedPlace })[];
  /** Where the group would go on if all of its members went now; not in every answer. */
  readonly positions?: readonly PackedPlace[];
  /** With them: since when the group has missed nothing, wall time in ms. */
  readonly since?: number;
}

export interface LeaveRequest extends Pick<TakeRequest, 'name' | 'seat' | 'held'> {
  readonly filter: string;
  /** Of the last answer that the member had. */
  readonly number: number;
  /** How long the group is to wait for it. */
  readonly awayMs: number;
}

/** The session of a member that was away has ended. A node of an earlier release ignores this. */
export interface ForgetRequest {
  readonly name: string;
  readonly filter: string;
  readonly clientId: string;
}

export interface GroupRequest {
  readonly take?: TakeRequest;
  readonly leave?: LeaveRequest;
  readonly forget?: ForgetRequest;
}

export function packPlace({ shard, offset, hasFailed }: Place): PackedPlace {
  return hasFailed === true ? [shard.topic.id, shard.index, offset, true] : [shard.topic.id, shard.index, offset];
}

export function packPositions(positions: ReadonlyMap<Shard, number>): PackedPlace[] {
  return [...positions].map(([shard, offset]) => packPlace({ shard, offset }));
}

/** Without those whose topic is gone. */
export function unpackPlaces(
  storage: Pick<StorageAdapter, 'topicById' | 'shard'>,
  places: readonly PackedPlace[],
): Place[] {
  return places.flatMap(([topicId, index, offset, hasFailed]) => {
    const topic = storage.topicById(topicId);
    return topic === undefined || index >= topic.shards
      ? []
      : [{ shard: storage.shard(topic, index), offset, ...(hasFailed && { hasFailed }) }];
  });
}

export function positionsIn(places: readonly Place[]): Map<Shard, number> {
  return new Map(places.map(({ shard, offset }) => [shard, offset]));
}
