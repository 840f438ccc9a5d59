/**
 * The commands and replies of the broker's state machine. They are plain values, so any node can send them to the
 * owner.
 */
import {
  type Answer,
  answerTo,
  type Reply,
  type StateRecord,
  type Step,
  type Where,
} from '@robustmq/broker-common/internal/state';

export const STATE_TOPIC = '__robust.rocketmq';

export interface ShardRef {
  readonly topicId: string;
  readonly shard: number;
}

/** The metadata of a half message. */
export interface HalfMetadata extends ShardRef {
  readonly topic: string;
  readonly producerGroup?: string | undefined;
  /** Distinguishes a retry from a different message with the same id. */
  readonly digest: string;
}

/** The state machine's notification to its host that a half message is due. */
export interface DueHalf {
  readonly id: string;
  readonly about: HalfMetadata;
  readonly batch: Uint8Array;
  readonly checks: number;
  readonly verdict: 'ask' | 'commit' | 'rollback';
}

export interface GroupOffsets {
  readonly group: string;
  readonly offsets: readonly (ShardRef & { readonly offset: number })[];
}

type HalfKey = { readonly id: string };
type GroupKey = { readonly group: string };
type LocksKey = GroupKey & { readonly clientId: string; readonly places: readonly ShardRef[] };
type RequestKey = { readonly requestId: string };

interface Commands {
  begin: [
    HalfKey & { readonly about: HalfMetadata; readonly batch: Uint8Array; readonly checkAfterMs: number },
    'stored' | 'full' | 'ending' | 'taken',
  ];
  about: [HalfKey, HalfMetadata | null];
  /**
   * `drop` also deletes a committed message, because its topic is gone. `postponed` means that the commit is final but
   * the message is not in its topic yet.
   */
  end: [
    HalfKey & { readonly topicId: string; readonly outcome: 'commit' | 'rollback' | 'drop' },
    'ended' | 'postponed' | 'unknown',
  ];
  /** Records that a check was sent to a producer. */
  checked: [HalfKey, null];
  /** Commits an offset. Returns false if the limit on stored offsets is reached. */
  commit: [GroupKey & ShardRef & { readonly offset: number }, boolean];
  /** A group's offsets: all, those of one topic, or that of one shard. */
  offsets: [
    GroupKey & { readonly topicId?: string | undefined; readonly shard?: number | undefined },
    readonly (ShardRef & { readonly offset: number })[],
  ];
  /** Returns for each queue whether the client holds its lock. */
  lock: [LocksKey & RequestKey, readonly boolean[]];
  /** The client did not wait for the response to this `lock`. Returns for each queue whether others may lock it now. */
  abandon: [LocksKey & RequestKey, readonly boolean[]];
  unlock: [LocksKey, null];
  /** Deletes a group's offsets and locks. Returns false if some remain and the command must be repeated. */
  forget: [GroupKey, boolean];
  /** The offsets of all groups in one shard, computed while they are iterated. Never sent to another node. */
  allOffsets: [object, Iterable<GroupOffsets>];
  /** Lists the groups in one shard. */
  groups: [{ readonly topicId?: string | undefined }, readonly string[]];
  /** Lists the ids of topics that have offsets or locks in one shard. */
  topics: [object, readonly string[]];
  /**
   * Deletes a topic's offsets and locks in one shard. Returns false if some remain and the command must be repeated.
   */
  forgetTopic: [{ readonly topicId: string }, boolean];
}

type Type = keyof Commands;
export type CommandOf<T extends Type> = Commands[T][0] & { readonly type: T; readonly to: Reply<Commands[T][1]> };
export type Command = { [T in Type]: CommandOf<T> }[Type];

/** `where` is the message id or the group, and selects the state shard. */
export type StateCall = <T extends Type>(where: Where, type: T, request: Commands[T][0]) => Promise<Commands[T][1]>;

export function answer<A>(
  { to }: { readonly to: Reply<A> },
  value: NoInfer<A>,
  records: readonly StateRecord[] = [],
): Step<Answer> {
  return { records, out: [answerTo(to, value)] };
}
