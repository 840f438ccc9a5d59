/**
 * The state transitions of a transactional id under version 1 of Kafka's transaction protocol, as pure functions.
 *
 *     Empty, Complete... -add-> Ongoing -end, timeout, init-> Prepare... -all participants notified-> Complete...
 */
import type { ErrorName } from '../error-codes.ts';
import type { Participants, Producer, Transaction } from './records.ts';

/** The highest epoch given to a producer. One more is reserved for fencing it. */
export const MAX_EPOCH = 32_766;
/** Limits per transaction, which keep its record below 700 KB. */
export const LIMITS = { partitions: 50_000, topics: 5000, groups: 50 } as const;

export const NO_PARTICIPANTS: Participants = { partitions: {}, groups: [] };

/** The next state (the same object if nothing changes), or an error. */
export type TransitionResult = Transaction | ErrorName;

export interface InitRequest {
  readonly timeoutMs: number;
  /** The client's current id and epoch, if it only wants an epoch bump. */
  readonly known: Producer | null;
  /** Used if a new producer id is needed. */
  readonly unusedProducerId: number;
}

/** Handles InitProducerId. The client must retry as long as {@link isEnding} is true for the result. */
export function init(
  current: Transaction | undefined,
  { timeoutMs, known, unusedProducerId }: InitRequest,
): TransitionResult {
  const empty = { ...NO_PARTICIPANTS, state: 'Empty', timeoutMs, begunAt: -1, former: known } as const;
  const unused = { producerId: unusedProducerId, producerEpoch: 0 };
  if (current === undefined) return { ...empty, ...unused, number: 0, changedAt: 0 };
  const isRetry = known !== null && !isSame(known, current);
  if (isRetry && !isSame(known, current.former)) return 'PRODUCER_FENCED';
  if (isEnding(current) || (isRetry && current.state === 'Empty')) return current;
  if (current.state === 'Ongoing') return fence(current, known);
  const producer = current.producerEpoch >= MAX_EPOCH ? unused : { producerEpoch: current.producerEpoch + 1 };
  return { ...current, ...empty, ...producer };
}

/** Aborts the ongoing transaction and bumps the epoch, so that further writes from its producer are rejected. */
export function fence(current: Transaction, former: Producer | null): Transaction {
  return { ...current, state: 'PrepareAbort', producerEpoch: current.producerEpoch + 1, former };
}

/** Returns the state if the producer id and epoch match, or else an error. */
export function ownedBy(current: Transaction | undefined, { producerId, producerEpoch }: Producer): TransitionResult {
  if (current?.producerId !== producerId) return 'INVALID_PRODUCER_ID_MAPPING';
  return current.producerEpoch === producerEpoch && producerEpoch <= MAX_EPOCH ? current : 'PRODUCER_FENCED';
}

export function add(current: Transaction, more: Participants, now: number): TransitionResult {
  if (isEnding(current)) return 'CONCURRENT_TRANSACTIONS';
  if (includes(current, more)) return current;
  const groups = [...new Set([...current.groups, ...more.groups])];
  const partitions = { ...current.partitions };
  for (const [topicId, indexes] of Object.entries(more.partitions))
    partitions[topicId] = [...new Set([...(partitions[topicId] ?? []), ...indexes])];
  const topics = Object.values(partitions);
  if (groups.length > LIMITS.groups || topics.length > LIMITS.topics || topics.flat().length > LIMITS.partitions)
    return 'POLICY_VIOLATION';
  if (current.state === 'Ongoing') return { ...current, partitions, groups };
  return { ...current, partitions, groups, state: 'Ongoing', number: current.number + 1, begunAt: now, former: null };
}

/** Whether the transaction is ongoing and includes all of these participants. */
export function includes(current: Transaction, { partitions, groups }: Participants): boolean {
  return (
    current.state === 'Ongoing' &&
    groups.every((group) => current.groups.includes(group)) &&
    Object.entries(partitions).every(([topicId, indexes]) => {
      const missing = new Set(indexes);
      for (const index of current.partitions[topicId] ?? []) missing.delete(index);
      return missing.size === 0;
    })
  );
}

export function end(current: Transaction, isCommit: boolean): TransitionResult {
  const how = isCommit ? 'Commit' : 'Abort';
  if (current.state === 'Ongoing') return { ...current, state: `Prepare${how}` };
  // a client that missed the response retries
  return current.state.endsWith(how) ? current : 'INVALID_TXN_STATE';
}

export function complete(current: Transaction, number: number): Transaction {
  if (!isEnding(current) || current.number !== number) return current;
  return {
    ...current,
    ...NO_PARTICIPANTS,
    state: current.state === 'PrepareCommit' ? 'CompleteCommit' : 'CompleteAbort',
  };
}

/** Whether the outcome is decided but not all participants have confirmed it. */
export function isEnding({ state }: Transaction): boolean {
  return state === 'PrepareCommit' || state === 'PrepareAbort';
}

function isSame(one: Producer, other: Producer | null): boolean {
  return one.producerId === other?.producerId && one.producerEpoch === other.producerEpoch;
}
