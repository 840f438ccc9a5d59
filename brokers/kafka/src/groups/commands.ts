/** The commands that the group state machine accepts, and their answers. */
import type { StateHost } from '@robustmq/broker-common/internal/state';
import type { ErrorName } from '../error-codes.ts';
import type { ConsumerHeartbeatCommand, DescribedConsumerGroup } from './consumer/commands.ts';
import type { ConsumerGroupState } from './consumer/consumer-group.ts';
import type { TopicLookup } from './consumer/subscriptions.ts';
import type { DescribedMember, JoinAnswer, Phase, Protocol, SyncAnswer } from './members.ts';
import type { CommittedOffset, Position } from './records.ts';
import type { Reply } from './step-context.ts';

/** The state host of `__groups`. */
export type GroupCoordinator = StateHost<GroupCommand>;

export type GroupCommand =
  | JoinCommand
  | SyncCommand
  | HeartbeatCommand
  | LeaveCommand
  | (ConsumerHeartbeatCommand & { readonly user?: GroupUser | undefined })
  | CommitCommand
  | OffsetsCommand
  | MemberOffsetsCommand
  | EndOffsetsCommand
  | DescribeCommand
  | DeleteCommand
  | DeleteOffsetsCommand
  | ListCommand
  | CleanupCommand
  | HangUpCommand;

/** Who sends a consumer's command. */
export interface GroupUser {
  readonly name: string;
  /** The user may use only its own groups (see ownership.ts). */
  readonly isConfined: boolean;
}

export interface JoinCommand {
  readonly type: 'join';
  readonly group: string;
  readonly user?: GroupUser | undefined;
  /** Empty if the client has no member id yet. */
  readonly memberId: string;
  readonly instanceId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  readonly sessionTimeoutMs: number;
  readonly rebalanceTimeoutMs: number;
  readonly protocolType: string;
  readonly protocols: readonly Protocol[];
  /** The id to assign if the member needs a new one. */
  readonly freshId: string;
  /**
   * The client first receives its id and then joins with it, so a client that gives up early leaves no member behind.
   */
  readonly requiresKnownMemberId: boolean;
  /** The client supports being the leader without computing an assignment. */
  readonly canSkipAssignment: boolean;
  /** Used only if the group has the consumer protocol, as in the two commands below. */
  readonly lookup: TopicLookup;
  readonly to: Reply<JoinAnswer>;
}

export interface SyncCommand {
  readonly type: 'sync';
  readonly group: string;
  readonly user?: GroupUser | undefined;
  readonly generation: number;
  readonly memberId: string;
  readonly instanceId: string | null;
  /** `null`: older clients do not send it. */
  readonly protocolType: string | null;
  readonly protocol: string | null;
  /** Keyed by member id. Only the leader sends them. */
  readonly assignments: ReadonlyMap<string, Uint8Array>;
  readonly lookup: TopicLookup;
  readonly to: Reply<SyncAnswer>;
}

export interface HeartbeatCommand {
  readonly type: 'heartbeat';
  readonly group: string;
  readonly user?: GroupUser | undefined;
  readonly generation: number;
  readonly memberId: string;
  readonly instanceId: string | null;
  readonly lookup: TopicLookup;
  readonly to: Reply<ErrorName>;
}

export interface LeaveCommand {
  readonly type: 'leave';
  readonly group: string;
  readonly user?: GroupUser | undefined;
  readonly members: readonly LeavingMember[];
  readonly to: Reply<LeaveAnswer>;
}

export interface LeavingMember {
  /** Empty when an administrator removes a static member by its instance id. */
  readonly memberId: string;
  readonly instanceId: string | null;
}

export interface LeaveAnswer {
  readonly error: ErrorName;
  /** In the order of the request. */
  readonly members: readonly ErrorName[];
}

export interface CommitCommand {
  readonly type: 'commit';
  readonly group: string;
  readonly user?: GroupUser | undefined;
  /** The generation or member epoch. -1: the client is not a member and assigns partitions manually. */
  readonly generation: number;
  readonly memberId: string;
  readonly instanceId: string | null;
  /** The request has a version that knows the errors of the consumer protocol. */
  readonly supportsMemberEpochs?: boolean;
  /** -1: use the configured retention. */
  readonly retentionMs: number;
  /** The offsets come from a mirror's source. */
  readonly isCopy?: true;
  /** The copy is a promotion's. */
  readonly isLastCopy?: boolean;
  /** The copies that the source no longer has. */
  readonly deleted?: readonly Position[];
  /** If set, the offsets take effect when this transaction commits. */
  readonly transaction?: { readonly producerId: number; readonly number: number };
  readonly offsets: readonly (Position & {
    readonly offset: number;
    readonly leaderEpoch: number;
    readonly metadata: string;
    /** See {@link CommittedOffset.topic}. */
    readonly topic?: string;
    /** See {@link CommittedOffset.sourceOffset}. */
    readonly sourceOffset?: number;
  })[];
  /** Receives an error code for each offset, in the same order. */
  readonly to: Reply<readonly ErrorName[]>;
}

export interface OffsetsCommand {
  readonly type: 'offsets';
  readonly group: string;
  readonly to: Reply<readonly FetchedOffset[]>;
  /** `null`: all positions. */
  readonly positions: readonly Position[] | null;
  readonly requireStable?: boolean;
}

/** Like {@link OffsetsCommand}, from a member that must have the current epoch. */
export interface MemberOffsetsCommand extends Omit<OffsetsCommand, 'type' | 'to'> {
  readonly type: 'memberOffsets';
  readonly memberId: string;
  readonly epoch: number;
  readonly to: Reply<readonly FetchedOffset[] | ErrorName>;
}

export interface FetchedOffset extends Position {
  readonly committed: CommittedOffset;
  /** An open transaction may change the offset, so `committed` is meaningless. */
  readonly isUnstable?: true;
}

export interface EndOffsetsCommand {
  readonly type: 'endOffsets';
  readonly group: string;
  readonly producerId: number;
  readonly transaction: number;
  readonly isCommit: boolean;
  /** Receives false if there are too many offsets for one step. The command must then be repeated. */
  readonly to: Reply<boolean>;
}

export interface DescribeCommand {
  readonly type: 'describe';
  readonly group: string;
  /** `null`: there is no such group. */
  readonly to: Reply<DescribedGroup | null>;
}

export interface DescribedGroup {
  readonly phase: Phase;
  readonly protocolType: string;
  readonly protocol: string | null;
  readonly members: readonly DescribedMember[];
  /** Set if the group uses the consumer protocol. The other fields then describe an empty group. */
  readonly consumer?: DescribedConsumerGroup;
}

export interface DeleteCommand {
  readonly type: 'delete';
  readonly group: string;
  /** `more`: the group has too many offsets for one step, so repeat the command. */
  readonly to: Reply<ErrorName | 'more'>;
}

export interface DeleteOffsetsCommand {
  readonly type: 'deleteOffsets';
  readonly group: string;
  readonly positions: readonly (Position & { readonly topic: string })[];
  readonly to: Reply<DeleteOffsetsAnswer>;
}

export interface DeleteOffsetsAnswer {
  readonly error: ErrorName;
  /** Topics that the group subscribes to. Their offsets are not deleted. */
  readonly subscribed: ReadonlySet<string>;
}

export interface ListCommand {
  readonly type: 'list';
  /** Only the groups with an offset that a mirror has seen in one of these topic ids. */
  readonly copiedIn?: readonly string[];
  /** Only the groups that read these topics, with their positions. */
  readonly readersOf?: readonly ReadTopic[];
  readonly to: Reply<readonly ListedGroup[]>;
}

export interface ListedGroup {
  readonly group: string;
  readonly protocolType: string;
  readonly phase: Phase | ConsumerGroupState;
  readonly members: number;
  readonly groupType: 'classic' | 'consumer';
  readonly positions?: readonly ReadPosition[];
}

export interface ReadTopic {
  readonly id: string;
  readonly name: string;
  readonly shards: number;
}

export interface ReadPosition {
  readonly topicId: string;
  readonly shard: number;
  readonly from: number;
}

export interface CleanupCommand {
  readonly type: 'tidy';
  /** Returns a topic's name, or undefined if the topic does not exist. */
  readonly topics: { nameOf(topicId: string): string | undefined };
  /** Receives true if the cleanup pass is complete. */
  readonly to: Reply<boolean>;
}

/** A client with a pending request in the group has disconnected. */
export interface HangUpCommand {
  readonly type: 'hangUp';
  readonly group: string;
  readonly to: Reply<never>;
}
