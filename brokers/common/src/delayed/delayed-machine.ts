/**
 * The state machine for the messages waiting in one shard of `__later`. It knows only their due times and offsets; its
 * host reads the rest when they are due. A message moves through these states:
 *
 * - arrived -> waiting -> taken (when it is due) -> publishing -> deleted, in the step that commits it to its target
 * - taken or publishing -> waiting, if its delivery is postponed
 * - publishing -> waiting, if it repeats and has a next due time
 * - taken -> held, if its author may not write to the target; held -> waiting, when it is released
 * - taken -> parked, if its target's store is slow; parked -> taken, as the store accepts messages
 *
 * Only deletions and next due times are stored, so the shard's next owner sees every undeleted message as waiting.
 */
import type { RecordToWrite, RobustError, Shard } from '@robustmq/core';
import type { Machine, StateRecord, Step } from '../state/machine.ts';
import { type Answer, answerTo, type Reply } from '../state/reply.ts';
import {
  COPIED_KEY_PREFIX,
  deletedOffset,
  deletion,
  MESSAGE_KEY_PREFIX,
  NEXT_DUE_KEY_PREFIX,
  numberIn,
  numberRecord,
  timeOf,
} from './delayed-records.ts';
import { compareDue, type DueEntry, DueHeap } from './due-heap.ts';
import { OverdueMessages } from './overdue-messages.ts';

const MAX_TAKEN_PER_TICK = 512;
/** Leaves room beside the publications that wait for a slow store, which the publisher limits. */
const MAX_TAKEN = 32_768;
const MAX_RELEASED_PER_TICK = 10_000;
/** Maximum messages in one `deliver`, so that their deletions fit in a publication's step. */
export const MAX_MESSAGES_PER_DELIVERY = 128;
/** An undeliverable message is retried after a quarter of its lateness, within these bounds. */
const MIN_RETRY_MS = 250;
const MAX_RETRY_MS = 15_000;

export class DelayedState {
  readonly once: DueHeap = new DueHeap();
  readonly repeating: DueHeap = new DueHeap();
  readonly heldOnce: DueHeap = new DueHeap();
  readonly heldRepeating: DueHeap = new DueHeap();
  /** Due messages that wait for a slow store, by the number of their backlog. */
  readonly parked: Map<number, Heaps> = new Map();
  /** Due messages that are being read or published, by offset. */
  readonly taken: Map<number, Taken> = new Map();
  readonly overdue: OverdueMessages = new OverdueMessages();
  /** How far each shard of the intake topic has been copied, by record key. */
  readonly copied: Map<string, number> = new Map();
  /** This shard's index, and the offset at which the replay ended. Undefined during the replay. */
  log: { readonly shard: number; readonly end: number } | undefined;
  isAnnounced = false;
  /** Held messages still to be returned to waiting. Each tick releases a limited number. */
  toRelease = 0;

  get size(): number {
    return waitingHeaps(this).reduce(
      (sum, heap) => sum + heap.once.size + heap.repeating.size,
      this.taken.size + this.held,
    );
  }

  get held(): number {
    return this.heldOnce.size + this.heldRepeating.size;
  }
}

interface Heaps {
  readonly once: DueHeap;
  readonly repeating: DueHeap;
}

interface Taken extends Arrival {
  isPublishing: boolean;
}

export interface Arrival extends DueEntry {
  readonly repeats: boolean;
}

/** A due message that has been read and is ready for delivery. */
export interface DueMessage {
  readonly offset: number;
  readonly key: string;
  /** The requested delivery time. */
  readonly dueAt: number;
  readonly record: Omit<RecordToWrite, 'timestamp'>;
  /** For a repeating message: its first due time after `ms`, if any. */
  readonly nextAfter?: ((ms: number) => number | undefined) | undefined;
}

export interface PageQuery {
  readonly limit: number;
  /** List only entries after this one, ordered by time, shard and offset. */
  readonly after?: (DueEntry & { readonly shard: number }) | undefined;
  readonly onlyRepeating: boolean;
}

export interface ListedMessage extends DueEntry {
  readonly held?: true;
}

/** `busy`: the message is being delivered; retry shortly. */
export type CancelResult = 'cancelled' | 'unknown' | 'busy';

interface Target {
  /** Unknown if the message could not be read. */
  readonly topicId?: string | undefined;
}

export type DelayedCommand =
  | { readonly type: 'arrived'; readonly arrivals: readonly Arrival[] }
  | { readonly type: 'deliver'; readonly shard: Shard; readonly parcels: readonly DueMessage[] }
  | ({ readonly type: 'postpone'; readonly message: DueEntry; readonly error: unknown } & Target)
  | ({
      readonly type: 'hold';
      readonly offset: number;
      readonly user: string | undefined;
      readonly topic: string;
    } & Target)
  | ({ readonly type: 'park'; readonly backlog: number; readonly offsets: readonly number[] } & Target)
  /** Takes the backlog's next messages. */
  | { readonly type: 'unpark'; readonly backlog: number; readonly to: Reply<readonly DueEntry[]> }
  /** Returns all held messages to waiting. */
  | { readonly type: 'release' }
  /** The target was deleted or, without `key`, the message is no longer in the log. */
  | { readonly type: 'drop'; readonly offset: number; readonly key?: string }
  /** Messages from the intake topic, together with how far that has been copied. */
  | { readonly type: 'copy'; readonly records: readonly StateRecord[] }
  | { readonly type: 'cancel'; readonly offset: number; readonly key: string; readonly to: Reply<CancelResult> }
  | ({ readonly type: 'list'; readonly to: Reply<readonly ListedMessage[]> } & PageQuery);

export type DelayedOut =
  /** Delivered with a failure when the state is discarded. */
  | { readonly type: 'serving'; readonly shard: number; readonly end: number; readonly state: DelayedState }
  | { readonly type: 'due'; readonly shard: number; readonly due: readonly DueEntry[] }
  | { readonly type: 'delivered'; readonly lateMs: readonly number[] }
  | { readonly type: 'postponed'; readonly count: number; readonly error: unknown }
  | { readonly type: 'dropped' }
  | { readonly type: 'held'; readonly user: string | undefined; readonly topic: string }
  | ({ readonly type: 'answer' } & Answer);

const EMPTY_STEP: Step<DelayedOut> = { records: [], out: [] };

export const delayedMachine: Machine<DelayedState, DelayedCommand, DelayedOut> = {
  isShared: true,
  targetsOf: (command) => (command.type === 'deliver' ? [command.shard] : []),
  create: () => new DelayedState(),
  apply(state, record) {
    const { key, value } = record;
    if (key.startsWith(MESSAGE_KEY_PREFIX)) applyMessage(state, record);
    else if (key.startsWith(NEXT_DUE_KEY_PREFIX) && value !== null)
      applyNext(state, Number(key.slice(NEXT_DUE_KEY_PREFIX.length)), numberIn(value));
    else if (key.startsWith(COPIED_KEY_PREFIX) && value !== null) state.copied.set(key, numberIn(value));
    else state.copied.delete(key);
  },
  loaded(state, _, log) {
    state.once.order(log.end);
    state.repeating.order(log.end);
    state.log = log;
  },
  handle(state, command, nowMs) {
    switch (command.type) {
      case 'arrived':
        for (const { dueAt, offset, repeats } of command.arrivals) heapOf(state, repeats).push(dueAt, offset);
        return EMPTY_STEP;
      case 'deliver':
        return deliver(state, command.shard, command.parcels, nowMs);
      case 'postpone':
        return postpone(state, [command.message], command.error, nowMs, command.topicId);
      case 'hold':
        return hold(state, command);
      case 'park':
        return park(state, command.backlog, command.offsets, command.topicId);
      case 'unpark':
        return { records: [], out: [answer(command.to, unpark(state, command.backlog))] };
      case 'release':
        state.toRelease = state.held;
        return EMPTY_STEP;
      case 'drop':
        return drop(state, command.offset, command.key);
      case 'copy':
        return { records: command.records, out: [] };
      case 'cancel':
        return cancel(state, command.offset, command.key, command.to);
      case 'list':
        return { records: [], out: [answer(command.to, list(state, command))] };
    }
  },
  due(state) {
    if (!state.isAnnounced || state.toRelease > 0) return 0;
    return state.taken.size >= MAX_TAKEN ? Number.POSITIVE_INFINITY : Math.min(state.once.next, state.repeating.next);
  },
  tick(state, nowMs) {
    const out = state.isAnnounced ? [] : serving(state);
    state.isAnnounced = true;
    releaseSome(state);
    const due = state.toRelease === 0 ? takeDue(state, state, nowMs) : [];
    if (due.length > 0) out.push({ type: 'due', shard: state.log?.shard ?? 0, due });
    return { records: [], out };
  },
  owed: serving,
};

function serving(state: DelayedState): DelayedOut[] {
  return state.log === undefined ? [] : [{ type: 'serving', ...state.log, state }];
}

function takeDue(state: DelayedState, from: Heaps, nowMs: number): DueEntry[] {
  const due: DueEntry[] = [];
  while (due.length < MAX_TAKEN_PER_TICK) {
    const repeats = from.repeating.next < from.once.next;
    const entry = heapOf(from, repeats).take(nowMs);
    if (entry === undefined) break;
    state.taken.set(entry.offset, { ...entry, repeats, isPublishing: false });
    due.push(entry);
  }
  return due;
}

function waitingHeaps(state: DelayedState): Heaps[] {
  return [state, ...state.parked.values()];
}

function heapOf(heaps: Heaps, repeats: boolean): DueHeap {
  return repeats ? heaps.repeating : heaps.once;
}

function heldHeapOf(state: DelayedState, repeats: boolean): DueHeap {
  return repeats ? state.heldRepeating : state.heldOnce;
}

/** A message written by a step has no offset yet. It is added later by `arrived`, like any other. */
function applyMessage(state: DelayedState, record: StateRecord): void {
  const { value, offset } = record;
  if (value !== null) {
    if (offset === undefined) return;
    const { dueAt, repeats } = timeOf(value);
    heapOf(state, repeats).restore(dueAt, offset);
    return;
  }
  const deleted = deletedOffset(record);
  state.overdue.delete(deleted);
  if (state.log !== undefined) state.taken.delete(deleted);
  else for (const heap of [state.once, state.repeating]) heap.correct(deleted, Number.POSITIVE_INFINITY);
}

function applyNext(state: DelayedState, offset: number, dueAt: number): void {
  state.overdue.delete(offset);
  if (state.log === undefined) state.repeating.correct(offset, dueAt);
  else if (state.taken.delete(offset)) state.repeating.push(dueAt, offset);
}

function deliver(state: DelayedState, shard: Shard, read: readonly DueMessage[], nowMs: number): Step<DelayedOut> {
  // some may have been cancelled while they were read
  const messages = read.filter(({ offset }) => {
    const taken = state.taken.get(offset);
    if (taken === undefined || taken.isPublishing) return false;
    taken.isPublishing = true;
    return true;
  });
  if (messages.length === 0) return EMPTY_STEP;
  const done = ({ offset, key, dueAt, nextAfter }: DueMessage): StateRecord[] => {
    // missed occurrences are skipped
    const nextAt = nextAfter?.(Math.max(dueAt, nowMs));
    return nextAt === undefined ? deletions(state, offset, key) : [numberRecord(NEXT_DUE_KEY_PREFIX + offset, nextAt)];
  };
  return {
    ...EMPTY_STEP,
    publish: {
      // expiry counts from this timestamp
      messages: messages.map(({ record }) => ({ shard, record: { ...record, timestamp: nowMs } })),
      published: (atMs) => ({
        records: messages.flatMap(done),
        out: [{ type: 'delivered', lateMs: messages.map(({ dueAt }) => atMs - dueAt) }],
      }),
      refused: (error: RobustError, atMs) => postpone(state, messages, error, atMs, shard.topic.id),
    },
  };
}

function postpone(
  state: DelayedState,
  messages: readonly DueEntry[],
  error: unknown,
  nowMs: number,
  topicId?: string,
): Step<DelayedOut> {
  // the same retry time for all keeps them in order
  const lateMs = nowMs - (messages[0]?.dueAt ?? nowMs);
  const retryAt = nowMs + Math.ceil(Math.min(Math.max(lateMs / 4, MIN_RETRY_MS), MAX_RETRY_MS));
  for (const { offset } of messages) {
    const taken = state.taken.get(offset);
    if (taken === undefined) continue;
    heapOf(state, taken.repeats).push(retryAt, offset);
    state.overdue.add(offset, topicId);
    state.taken.delete(offset);
  }
  return { records: [], out: [{ type: 'postponed', count: messages.length, error }] };
}

function hold(
  state: DelayedState,
  { offset, user, topic, topicId }: Extract<DelayedCommand, { type: 'hold' }>,
): Step<DelayedOut> {
  const taken = state.taken.get(offset);
  if (taken === undefined) return EMPTY_STEP;
  state.taken.delete(offset);
  state.overdue.add(offset, topicId);
  heldHeapOf(state, taken.repeats).push(taken.dueAt, offset);
  return { records: [], out: [{ type: 'held', user, topic }] };
}

function park(state: DelayedState, backlog: number, offsets: readonly number[], topicId?: string): Step<DelayedOut> {
  const heaps = state.parked.get(backlog) ?? { once: new DueHeap(), repeating: new DueHeap() };
  state.parked.set(backlog, heaps);
  for (const offset of offsets) {
    const taken = state.taken.get(offset);
    if (taken === undefined) continue;
    heapOf(heaps, taken.repeats).push(taken.dueAt, offset);
    state.overdue.add(offset, topicId);
    state.taken.delete(offset);
  }
  return EMPTY_STEP;
}

function unpark(state: DelayedState, backlog: number): DueEntry[] {
  const heaps = state.parked.get(backlog);
  const due = heaps === undefined ? [] : takeDue(state, heaps, Number.MAX_SAFE_INTEGER);
  if (due.length === 0) state.parked.delete(backlog);
  return due;
}

function releaseSome(state: DelayedState): void {
  for (let count = 0; count < MAX_RELEASED_PER_TICK && state.toRelease > 0; count++, state.toRelease--) {
    const repeats = state.heldRepeating.size > 0;
    const entry = heldHeapOf(state, repeats).take(Number.MAX_SAFE_INTEGER);
    if (entry !== undefined) heapOf(state, repeats).push(entry.dueAt, entry.offset);
  }
}

function drop(state: DelayedState, offset: number, key: string | undefined): Step<DelayedOut> {
  if (!state.taken.has(offset)) return EMPTY_STEP;
  if (key !== undefined) return { records: deletions(state, offset, key), out: [{ type: 'dropped' }] };
  state.overdue.delete(offset);
  state.taken.delete(offset);
  return EMPTY_STEP;
}

function cancel(state: DelayedState, offset: number, key: string, to: Reply<CancelResult>): Step<DelayedOut> {
  for (const repeats of [true, false]) {
    if (state.taken.has(offset)) break;
    let found = heldHeapOf(state, repeats).remove(offset);
    for (const heaps of waitingHeaps(state)) found ??= heapOf(heaps, repeats).remove(offset);
    if (found !== undefined) state.taken.set(offset, { ...found, repeats, isPublishing: false });
  }
  const taken = state.taken.get(offset);
  if (taken?.isPublishing === false) return { records: deletions(state, offset, key), out: [answer(to, 'cancelled')] };
  return { records: [], out: [answer(to, taken === undefined ? 'unknown' : 'busy')] };
}

function deletions(state: DelayedState, offset: number, key: string): StateRecord[] {
  const tombstone = deletion(key, offset);
  return state.taken.get(offset)?.repeats === true
    ? [tombstone, numberRecord(NEXT_DUE_KEY_PREFIX + offset, undefined)]
    : [tombstone];
}

function list(state: DelayedState, { limit, after, onlyRepeating }: PageQuery): ListedMessage[] {
  const shard = state.log?.shard ?? 0;
  const isAfterCursor = ({ dueAt, offset }: DueEntry): boolean =>
    after === undefined || (dueAt - after.dueAt || shard - after.shard || offset - after.offset) > 0;
  const taken = [...state.taken.values()].filter((entry) => (entry.repeats || !onlyRepeating) && isAfterCursor(entry));
  const held = [
    ...state.heldRepeating.first(limit, isAfterCursor),
    ...(onlyRepeating ? [] : state.heldOnce.first(limit, isAfterCursor)),
  ];
  return [
    ...held.map((entry): ListedMessage => ({ ...entry, held: true })),
    ...taken.map(({ dueAt, offset }) => ({ dueAt, offset })),
    ...waitingHeaps(state)
      .flatMap(({ once, repeating }) => (onlyRepeating ? [repeating] : [repeating, once]))
      .flatMap((heap) => heap.first(limit, isAfterCursor)),
  ]
    .sort(compareDue)
    .slice(0, limit);
}

function answer<A>(to: Reply<A>, value: A): DelayedOut {
  return { type: 'answer', ...answerTo(to, value) };
}
