/** The commands of the consumer protocol, and their answers. */
import type { ErrorName } from '../../error-codes.ts';
import type { Reply } from '../step-context.ts';
import type { Assignor } from './assignors.ts';
import type { ConsumerGroupState, ConsumerMember } from './consumer-group.ts';
import type { Partitions } from './partitions.ts';
import type { TopicLookup } from './subscriptions.ts';

/** A field that is null has not changed since the member's last heartbeat. */
export interface ConsumerHeartbeatCommand {
  readonly type: 'consumerHeartbeat';
  readonly group: string;
  readonly memberId: string;
  readonly epoch: number;
  readonly instanceId: string | null;
  readonly rackId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  readonly rebalanceTimeoutMs: number | null;
  /** Sorted, without duplicates. */
  readonly topicNames: readonly string[] | null;
  readonly regex: string | null;
  readonly assignor: Assignor | null;
  readonly owned: Partitions | null;
  /** The topic names that match a regular expression, after an {@link UnmatchedRegex} answer. */
  readonly matches?: { readonly regex: string; readonly names: readonly string[] };
  readonly lookup: TopicLookup;
  readonly to: Reply<ConsumerHeartbeatAnswer>;
}

export type ConsumerHeartbeatAnswer = AcceptedHeartbeat | Refusal | UnmatchedRegex;

export interface AcceptedHeartbeat {
  readonly epoch: number;
  readonly intervalMs: number;
  /** Null if the client already knows it. */
  readonly assignment: Partitions | null;
}

export interface Refusal {
  readonly error: ErrorName;
  readonly message: string;
}

/** Only the session was renewed. Matching is too slow for a step, so the caller does it and repeats the command. */
export interface UnmatchedRegex {
  readonly unmatched: string;
}

export interface DescribedConsumerGroup {
  readonly state: ConsumerGroupState;
  readonly epoch: number;
  readonly assignmentEpoch: number;
  readonly assignor: Assignor;
  readonly members: readonly ConsumerMember[];
  /** By topic id. After a replay, a name is missing until a member that subscribes to it sends a heartbeat. */
  readonly topicNames: ReadonlyMap<string, string>;
}
