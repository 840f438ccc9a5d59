/**
 * The transactional ids of one shard, as a pure state machine. It stores the transitions from `rules.ts` and runs the
 * timeouts.
 */
import {
  type Answer,
  answerTo,
  DueTimes,
  type Machine,
  type Reply,
  type StateRecord,
  type Step,
} from '@robustmq/broker-common/internal/state';
import type { ErrorName } from '../error-codes.ts';
import { type Participants, type Producer, readRecord, type Transaction, transactionRecord } from './records.ts';
import {
  add,
  complete,
  end,
  fence,
  type InitRequest,
  includes,
  init,
  isEnding,
  ownedBy,
  type TransitionResult,
} from './rules.ts';

/** The maximum number of transactional ids in one shard of `__transactions`. */
const MAX_IDS = 65_536;
/** The interval at which the participants of an ending transaction are notified again. */
const RETRY_MS = 500;
/** Limits on the work of one tick. */
const MAX_TIMEOUTS_PER_TICK = 200;
const TICK_BYTES = 128 * 1024;

/** Each change is answered with the resulting state. */
export type Change =
  | ({ readonly type: 'init' } & InitRequest)
  | { readonly type: 'add'; readonly producer: Producer; readonly participants: Participants }
  | { readonly type: 'end'; readonly producer: Producer; readonly isCommit: boolean }
  | { readonly type: 'complete'; readonly producer: Producer; readonly number: number }
  | { readonly type: 'describe' };

/** Answered with the number of the ongoing transaction if it includes these participants. */
export interface VerifyCommand {
  readonly type: 'verify';
  readonly id: string;
  readonly producer: Producer;
  readonly participants: Participants;
  readonly to: Reply<number | ErrorName>;
}

export type TransactionEntry = readonly [id: string, transaction: Transaction];

export type TransactionCommand =
  (Change & { readonly id: string; readonly to: Reply<TransitionResult> }) | VerifyCommand | ListCommand;

export interface ListCommand {
  readonly type: 'list';
  /** Lists only this producer's transaction. */
  readonly producerId?: number;
  readonly to: Reply<readonly TransactionEntry[]>;
}

export interface Transactions {
  readonly byId: Map<string, Transaction>;
  readonly due: DueTimes<string>;
}

export interface MachineOptions {
  readonly idExpiryMs: number;
  /** Receives each decision once it is durable, and repeatedly until the `complete` command arrives. */
  readonly decided: Reply<TransactionEntry>;
  /** Whether an operator gave up records of one of its topics while it was open. It then cannot commit. */
  mayHaveLostRecords(transaction: Transaction, now: number): boolean;
}

export function transactionMachine({
  idExpiryMs,
  decided,
  mayHaveLostRecords,
}: MachineOptions): Machine<Transactions, TransactionCommand, Answer> {
  function dueAt(transaction: Transaction, now = Number.POSITIVE_INFINITY): number {
    // Stored times are capped at `now`, because the previous owner's clock may have been ahead.
    if (transaction.state === 'Ongoing') return Math.min(transaction.begunAt, now) + transaction.timeoutMs;
    return Math.min(transaction.changedAt, now) + (isEnding(transaction) ? RETRY_MS : idExpiryMs);
  }

  function store(id: string, next: Transaction, now: number): Step<Answer> {
    const out = isEnding(next) ? [answerTo(decided, [id, next])] : [];
    return { records: [transactionRecord(id, { ...next, begunAt: Math.min(next.begunAt, now), changedAt: now })], out };
  }

  function applyTimeout({ due }: Transactions, id: string, current: Transaction, now: number): Step<Answer> {
    const { state, producerId, producerEpoch } = current;
    if (state === 'Ongoing') return store(id, fence(current, { producerId, producerEpoch }), now);
    if (!isEnding(current)) return { records: [transactionRecord(id, null)], out: [] };
    due.set(id, now + RETRY_MS);
    return { records: [], out: [answerTo(decided, [id, current])] };
  }

  return {
    create: () => ({ byId: new Map(), due: new DueTimes() }),
    apply({ byId, due }, record) {
      const { id, transaction } = readRecord(record);
      if (transaction === null) {
        byId.delete(id);
        due.delete(id);
      } else {
        byId.set(id, transaction);
        due.set(id, dueAt(transaction));
      }
    },
    handle({ byId }, command, now) {
      if (command.type === 'list')
        return answer(
          command.to,
          [...byId].filter(([, { producerId }]) => producerId === (command.producerId ?? producerId)),
        );
      const current = byId.get(command.id);
      if (command.type === 'verify') return answer(command.to, verify(current, command));
      const next = transition(current, command, now);
      if (typeof next === 'string' || next === current) return answer(command.to, next);
      if (current === undefined && byId.size >= MAX_IDS)
        return answer<TransitionResult>(command.to, 'POLICY_VIOLATION');
      const isRefused = next.state === 'PrepareCommit' && mayHaveLostRecords(next, now);
      const stored = isRefused ? fence(next, { producerId: next.producerId, producerEpoch: next.producerEpoch }) : next;
      const { records, out } = store(command.id, stored, now);
      return { records, out: [...out, answerTo<TransitionResult>(command.to, isRefused ? 'PRODUCER_FENCED' : next)] };
    },
    due: ({ due }) => due.next,
    tick(transactions, now) {
      const records: StateRecord[] = [];
      const out: Answer[] = [];
      for (let processed = 0, bytes = 0; processed < MAX_TIMEOUTS_PER_TICK && bytes < TICK_BYTES; processed++) {
        const id = transactions.due.take(now);
        const current = id === undefined ? undefined : transactions.byId.get(id);
        if (id === undefined || current === undefined) break;
        const step = applyTimeout(transactions, id, current, now);
        bytes += step.records[0]?.value?.length ?? 0;
        records.push(...step.records);
        out.push(...step.out);
      }
      return { records, out };
    },
    loaded({ byId, due }, now) {
      for (const [id, transaction] of byId) due.set(id, dueAt(transaction, now));
    },
    owed: () => [],
  };
}

function transition(current: Transaction | undefined, change: Change, now: number): TransitionResult {
  if (change.type === 'init') return init(current, change);
  if (change.type === 'describe') return current ?? 'TRANSACTIONAL_ID_NOT_FOUND';
  if (change.type === 'complete')
    return current?.producerId === change.producer.producerId
      ? complete(current, change.number)
      : 'INVALID_PRODUCER_ID_MAPPING';
  const own = ownedBy(current, change.producer);
  if (typeof own === 'string') return own;
  return change.type === 'add' ? add(own, change.participants, now) : end(own, change.isCommit);
}

function verify(current: Transaction | undefined, { producer, participants }: VerifyCommand): number | ErrorName {
  const own = ownedBy(current, producer);
  // Produce and TxnOffsetCommit support only the older error code
  if (typeof own === 'string') return own === 'PRODUCER_FENCED' ? 'INVALID_PRODUCER_EPOCH' : own;
  return includes(own, participants) ? own.number : 'INVALID_TXN_STATE';
}

function answer<A>(to: Reply<A>, what: A): Step<Answer> {
  return { records: [], out: [answerTo(to, what)] };
}
