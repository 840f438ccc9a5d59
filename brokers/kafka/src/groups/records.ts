/**
 * The records of `__groups`. A key is a letter and its parts, joined by U+0000. Values use Meta's row format.
 *
 *     g group                       generation, protocols, leader, or the time it became empty
 *     m group, member               a member; valid only for the generation that it names
 *     o group, topic id, partition  a committed offset
 *     x the same, producer id       an offset in that producer's open transaction
 *     e group, producer id          the producer's latest transaction that ended in this group
 */

import { keyOf, SEPARATOR, type StateRecord, unknownRecord } from '@robustmq/broker-common/internal/state';
import { type RowCodec, rowCodec } from '@robustmq/core/internal/meta';
import { expectNumbers } from '../coordinator/records.ts';
import type { ConsumerMember } from './consumer/consumer-group.ts';

const TOPIC_HEADER = 'topic';

export interface StoredHead {
  readonly generation: number;
  readonly protocolType: string;
  readonly protocol: string | null;
  readonly leader: string | null;
  /** Wall time in ms; absent while there are members. */
  readonly emptySince?: number;
  /** See ownership.ts. */
  readonly owner?: string;
  /** The generation was taken over from the consumer protocol, and may leave partitions unassigned. */
  readonly needsRebalance?: boolean;
  /** Set if the group uses the consumer protocol (see consumer/rows.ts). `generation` is then the group epoch. */
  readonly consumer?: {
    readonly since: number;
    readonly assignmentEpoch: number;
    /** Set while a change of protocol is incomplete: how long assignments wait after a replay. */
    readonly holdMs?: number;
  };
}

export interface StoredMember {
  readonly generation: number;
  readonly instanceId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  readonly sessionTimeoutMs: number;
  readonly rebalanceTimeoutMs: number;
  /** The member's metadata for the protocol in use, in base64. */
  readonly metadata: string;
  /** Base64. */
  readonly assignment: string;
  /** Set if the group uses the consumer protocol. */
  readonly consumer?: StoredConsumerMember;
}

type StoredPartitions = readonly (readonly [topicId: string, partitions: readonly number[]])[];

interface StoredConsumerMember
  extends Pick<
    ConsumerMember,
    'rackId' | 'topicNames' | 'regex' | 'topicsKey' | 'assignor' | 'epoch' | 'previousEpoch' | 'classic'
  > {
  /** The row is valid only with a head that has the same value. */
  readonly since: number;
  readonly target: StoredPartitions;
  readonly assigned: StoredPartitions;
  readonly revoking: StoredPartitions;
}

export interface Position {
  readonly topicId: string;
  readonly partition: number;
}

export interface CommittedOffset {
  readonly offset: number;
  readonly leaderEpoch: number;
  readonly metadata: string;
  /** Wall time in ms. */
  readonly at: number;
  /** Set if an old client specified a retention time. */
  readonly expiresAt?: number;
  /** The topic's name without a filter, for the tombstone after the topic is deleted. Older builds did not store it. */
  readonly topic?: string;
  /** A mirror copied it from its source. */
  readonly isCopy?: true;
  /** A promotion has seen it, so a periodic copy that arrives later is out of date. */
  readonly isLastCopy?: true;
  /** The source's offset at the latest copy, before it was capped at our end. Commits here keep it. */
  readonly sourceOffset?: number;
  /**
   * Why `sourceOffset` was not applied. `moved`: it changed while the partition was consumed here. `unordered`: it was
   * first seen after a commit here, so either may be the later one.
   */
  readonly conflict?: 'moved' | 'unordered';
}

/** An offset of a transaction that has not ended. */
export interface PendingOffset {
  /** The transaction number. */
  readonly transaction: number;
  readonly committed: CommittedOffset;
}

export interface EndedTransaction {
  readonly transaction: number;
  /** Wall time in ms. */
  readonly at: number;
}

export function headRecord(group: string, head: StoredHead | null): StateRecord {
  return { key: keyOf('g', group), value: head && headCodec.encode(head) };
}

export function memberRecord(group: string, member: string, stored: StoredMember | null): StateRecord {
  return { key: keyOf('m', group, member), value: stored && memberCodec.encode(stored) };
}

export function offsetRecord(
  group: string,
  topicId: string,
  partition: number,
  committed: CommittedOffset | null,
): StateRecord {
  const key = keyOf('o', group, topicId, partition);
  return { key, value: committed && offsetCodec.encode(committed) };
}

/**
 * Builds the tombstone of an offset. If `topic` is given, it is stored in a header, so that readers of
 * `__consumer_offsets` get the tombstone even after the topic is deleted.
 */
export function offsetTombstone(
  group: string,
  { topicId, partition }: Position,
  topic: string | undefined,
): StateRecord {
  const record = offsetRecord(group, topicId, partition, null);
  return topic === undefined ? record : { ...record, headers: [{ key: TOPIC_HEADER, value: Buffer.from(topic) }] };
}

export function topicOfTombstone({ headers }: StateRecord): string | undefined {
  const name = headers?.find(({ key }) => key === TOPIC_HEADER)?.value;
  return name ? Buffer.from(name).toString() : undefined;
}

export function pendingRecord(
  group: string,
  { topicId, partition }: Position,
  producerId: number,
  pending: PendingOffset | null,
): StateRecord {
  return {
    key: keyOf('x', group, topicId, partition, producerId),
    value: pending && pendingCodec.encode(pending),
  };
}

export function endedRecord(group: string, producerId: number, ended: EndedTransaction | null): StateRecord {
  return { key: keyOf('e', group, producerId), value: ended && endedCodec.encode(ended) };
}

export type ReadRecord =
  | {
      readonly kind: 'pending';
      readonly group: string;
      readonly position: Position;
      readonly producerId: number;
      readonly pending: PendingOffset | null;
    }
  | {
      readonly kind: 'ended';
      readonly group: string;
      readonly producerId: number;
      readonly ended: EndedTransaction | null;
    }
  | { readonly kind: 'head'; readonly group: string; readonly head: StoredHead | null }
  | { readonly kind: 'member'; readonly group: string; readonly member: string; readonly stored: StoredMember | null }
  | {
      readonly kind: 'offset';
      readonly group: string;
      readonly topicId: string;
      readonly partition: number;
      readonly committed: CommittedOffset | null;
    };

/** @throws CORRUPT, FORMAT_TOO_NEW */
export function readRecord({ key, value }: StateRecord): ReadRecord {
  const [letter, group = '', part = '', partition = '', producer = ''] = key.split(SEPARATOR);
  switch (letter) {
    case 'g':
      return { kind: 'head', group, head: value && headCodec.decode(value, key) };
    case 'm':
      return { kind: 'member', group, member: part, stored: value && memberCodec.decode(value, key) };
    case 'o':
      return {
        kind: 'offset',
        group,
        topicId: part,
        partition: Number(partition),
        committed: value && offsetCodec.decode(value, key),
      };
    case 'x': {
      const position = { topicId: part, partition: Number(partition) };
      return {
        kind: 'pending',
        group,
        position,
        producerId: Number(producer),
        pending: value && pendingCodec.decode(value, key),
      };
    }
    case 'e':
      return { kind: 'ended', group, producerId: Number(part), ended: value && endedCodec.decode(value, key) };
    default:
      throw unknownRecord(letter, '__groups');
  }
}

const headCodec: RowCodec<StoredHead> = rowCodec('g', 1, (json) => {
  expectNumbers(json, 'generation');
  // other fields are checked where they are used, and fields added by newer builds are preserved
  return json as unknown as StoredHead;
});

const memberCodec: RowCodec<StoredMember> = rowCodec('m', 1, (json) => {
  expectNumbers(json, 'generation', 'sessionTimeoutMs', 'rebalanceTimeoutMs');
  return json as unknown as StoredMember; // as above
});

const offsetCodec: RowCodec<CommittedOffset> = rowCodec('o', 1, (json) => {
  expectNumbers(json, 'offset', 'leaderEpoch', 'at');
  const committed = json as unknown as CommittedOffset; // as above
  // c070b21f stored only the copy itself
  return committed.isCopy ? { sourceOffset: committed.offset, ...committed } : committed;
});

const pendingCodec: RowCodec<PendingOffset> = rowCodec('x', 1, (json) => {
  expectNumbers(json, 'transaction');
  return json as unknown as PendingOffset; // as above
});

const endedCodec: RowCodec<EndedTransaction> = rowCodec('e', 1, (json) => {
  expectNumbers(json, 'transaction', 'at');
  return json as unknown as EndedTransaction; // as above
});
