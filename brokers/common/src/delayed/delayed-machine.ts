/**
 * The messages waiting in one shard of `__later`. The machine knows only their due times and offsets; its host reads
 * the rest when they are due.
 *
 *     arrived -> waiting -> (when it is due) -> taken -> publishing -> deleted, in the step that commits it to its
 *     target
 *                   ^ | | a repeating message waits again, for its next time
 *                   +-------- postponed ----------+-----------+
 *                   +--- released <--- held <-----+  its author may not write to the target
 *
 * Only deletions and next due times are stored. For the next owner, every other message is waiting.
 */
import type { RecordToWrite, RobustError, Shard } from '@robustmq/core';
import type { Machine, StateRecord, Step } from '../state/machine.ts';
import { type Answer, answerTo, type Reply } from '../state/reply.ts';
import { COPIED, deletedOffset, deletion, MESSAGE, NEXT, numberIn, numberRecord, timeOf } from './delayed-records.ts';
import { compareDue, type Due, DueHeap } from './due-heap.ts';

/** Limits on the messages taken in one tick, and on all messages being read or published. */
const MAX_TAKEN_PER_TICK = 512;
const MAX_TAKEN = 4096;
const MAX_RELEASED_PER_TICK = 10_000;
/** Maximum messages in one `deliver`, so that their deletions fit in a publication's step. */
export const MAX_MESSAGES_PER_DELIVERY = 128;
/** An undeliverable message is retried after a quarter of its lateness, within these bounds. */
const MIN_RETRY_MS = 250;
const MAX_RETRY_MS = 60_000;

export class DelayedState {
  readonly once: DueHeap = new DueHeap();
  readonly repeating: DueHeap = new DueHeap();
  readonly heldOnce: DueHeap = new DueHeap();
  readonly heldRepeating: DueHeap = new DueHeap();
  /** By offset. */
  readonly taken: Map<number, Taken> = new Map();
  /** How far each shard of the intake topic has been copied, by record key. */
  readonly copied: Map<string, number> = new Map();
  /** This shard's index, and the offset at which the replay ended. Undefined during the replay. */
  log: { readonly shard: number; readonly end: number } | undefined;
  isAnnounced = false;
  /** Held messages still to be returned to waiting. Each tick releases a limited number. */
  toRelease = 0;

  get size(): number {
    return this.once.size + this.repeating.size + this.taken.size + this.held;
  }

  get held(): number {
    return this.heldOnce.size + this.heldRepeating.size;
  }
}

interface Taken extends Arrival {
  isPublishing: boolean;
}

export interface Arrival extends Due {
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

export interface Page {
  readonly limit: number;
  /** List only entries after this one, ordered by time, shard and offset. */
  readonly after?: (Due & { readonly shard: number }) | undefined;
  readonly onlyRepeating: boolean;
}

export interface Listed extends Due {
  readonly held?: true;
}

/** `busy`: the message is being delivered; retry shortly. */
export type Cancelled = 'cancelled' | 'unknown' | 'busy';

export type DelayedCommand =
  | { readonly type: 'arrived'; readonly arrivals: readonly Arrival[] }
  | { readonly type: 'deliver'; readonly shard: Shard; readonly parcels: readonly DueMessage[] }
  | { readonly type: 'postpone'; readonly message: Due; readonly error: unknown }
  | { readonly type: 'hold'; readonly offset: number; readonly user: string | undefined; readonly topic: string }
  /** Returns all held messages to waiting. */
  | { readonly type: 'release' }
  /** The target was deleted or, without `key`, the message is no longer in the log. */
  | { readonly type: 'drop'; readonly offset: number; readonly key?: string }
  /** Messages from the intake topic, together with how far that has been copied. */
  | { readonly type: 'copy'; readonly records: readonly StateRecord[] }
  | { readonly type: 'cancel'; readonly offset: number; readonly key: string; readonly to: Reply<Cancelled> }
  | ({ readonly type: 'list'; readonly to: Reply<readonly Listed[]> } & Page);

export type DelayedOut =
  /** Delivered with a failure when the state is discarded. */
  | { readonly type: 'serving'; readonly shard: number; readonly end: number; readonly state: DelayedState }
  | { readonly type: 'due'; readonly shard: number; readonly due: readonly Due[] }
  | { readonly type: 'delivered'; readonly lateMs: readonly number[] }
  | { readonly type: 'postponed'; readonly count: number; readonly error: unknown }
  | { readonly type: 'dropped' }
  | { readonly type: 'held'; readonly user: string | undefined; readonly topic: string }
  | ({ readonly type: 'answer' } & Answer);

const NOTHING: Step<DelayedOut> = { records: [], out: [] };

export const delayedMachine: Machine<DelayedState, DelayedCommand, DelayedOut> = {
  isShared: true,
  create: () => new DelayedState(),
  apply(state, record) {
    const { key, value } = record;
    if (key.startsWith(MESSAGE)) applyMessage(state, record);
    else if (key.startsWith(NEXT) && value !== null) applyNext(state, Number(key.slice(NEXT.length)), numberIn(value));
    else if (key.startsWith(COPIED) && value !== null) state.copied.set(key, numberIn(value));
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
        return NOTHING;
      case 'deliver':
        return deliver(state, command.shard, command.parcels, nowMs);
      case 'postpone':
        return postpone(state, [command.message], command.error, nowMs);
      case 'hold':
        return hold(state, command);
      case 'release':
        state.toRelease = state.held;
        return NOTHING;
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
    const due: Due[] = [];
    while (due.length < MAX_TAKEN_PER_TICK && state.toRelease === 0) {
      const repeats = state.repeating.next < state.once.next;
      const one = heapOf(state, repeats).take(nowMs);
      if (one === undefined) break;
      state.taken.set(one.offset, { ...one, repeats, isPublishing: false });
      due.push(one);
    }
    if (due.length > 0) out.push({ type: 'due', shard: state.log?.shard ?? 0, due });
    return { records: [], out };
  },
  owed: serving,
};

function serving(state: DelayedState): DelayedOut[] {
  return state.log === undefined ? [] : [{ type: 'serving', ...state.log, state }];
}

function heapOf(state: DelayedState, repeats: boolean): DueHeap {
  return repeats ? state.repeating : state.once;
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
  if (state.log !== undefined) state.taken.delete(deleted);
  else for (const heap of [state.once, state.repeating]) heap.correct(deleted, Number.POSITIVE_INFINITY);
}

function applyNext(state: DelayedState, offset: number, dueAt: number): void {
  if (state.log === undefined) state.repeating.correct(offset, dueAt);
  else if (state.taken.delete(offset)) state.repeating.push(dueAt, offset);
}

function deliver(state: DelayedState, shard: Shard, read: readonly DueMessage[], nowMs: number): Step<DelayedOut> {
  // some may have been cancelled while they were read
  const parcels = read.filter(({ offset }) => {
    const taken = state.taken.get(offset);
    if (taken === undefined || taken.isPublishing) return false;
    taken.isPublishing = true;
    return true;
  });
  if (parcels.length === 0) return NOTHING;
  const done = ({ offset, key, dueAt, nextAfter }: DueMessage): StateRecord[] => {
    // missed occurrences are skipped
    const nextAt = nextAfter?.(Math.max(dueAt, nowMs));
    return nextAt === undefined ? deletions(state, offset, key) : [numberRecord(NEXT + offset, nextAt)];
  };
  return {
    ...NOTHING,
    publish: {
      // expiry counts from this timestamp
      messages: parcels.map(({ record }) => ({ shard, record: { ...record, timestamp: nowMs } })),
      published: (atMs) => ({
        records: parcels.flatMap(done),
        out: [{ type: 'delivered', lateMs: parcels.map(({ dueAt }) => atMs - dueAt) }],
      }),
      refused: (error: RobustError, atMs) => postpone(state, parcels, error, atMs),
    },
  };
}

function postpone(state: DelayedState, messages: readonly Due[], error: unknown, nowMs: number): Step<DelayedOut> {
  // the same retry time for all keeps them in order
  const lateMs = nowMs - (messages[0]?.dueAt ?? nowMs);
  const retryAt = nowMs + Math.ceil(Math.min(Math.max(lateMs / 4, MIN_RETRY_MS), MAX_RETRY_MS));
  for (const { offset } of messages) {
    const taken = state.taken.get(offset);
    if (taken !== undefined) heapOf(state, taken.repeats).push(retryAt, offset);
    state.taken.delete(offset);
  }
  return { records: [], out: [{ type: 'postponed', count: messages.length, error }] };
}

function hold(
  state: DelayedState,
  { offset, user, topic }: Extract<DelayedCommand, { type: 'hold' }>,
): Step<DelayedOut> {
  const taken = state.taken.get(offset);
  if (taken === undefined) return NOTHING;
  state.taken.delete(offset);
  heldHeapOf(state, taken.repeats).push(taken.dueAt, offset);
  return { records: [], out: [{ type: 'held', user, topic }] };
}

function releaseSome(state: DelayedState): void {
  for (let count = 0; count < MAX_RELEASED_PER_TICK && state.toRelease > 0; count++, state.toRelease--) {
    const repeats = state.heldRepeating.size > 0;
    const one = heldHeapOf(state, repeats).take(Number.MAX_SAFE_INTEGER);
    if (one !== undefined) heapOf(state, repeats).push(one.dueAt, one.offset);
  }
}

function drop(state: DelayedState, offset: number, key: string | undefined): Step<DelayedOut> {
  if (!state.taken.has(offset)) return NOTHING;
  if (key !== undefined) return { records: deletions(state, offset, key), out: [{ type: 'dropped' }] };
  state.taken.delete(offset);
  return NOTHING;
}

function cancel(state: DelayedState, offset: number, key: string, to: Reply<Cancelled>): Step<DelayedOut> {
  for (const repeats of [true, false]) {
    if (state.taken.has(offset)) break;
    const found = heapOf(state, repeats).remove(offset) ?? heldHeapOf(state, repeats).remove(offset);
    if (found !== undefined) state.taken.set(offset, { ...found, repeats, isPublishing: false });
  }
  const taken = state.taken.get(offset);
  if (taken?.isPublishing === false) return { records: deletions(state, offset, key), out: [answer(to, 'cancelled')] };
  return { records: [], out: [answer(to, taken === undefined ? 'unknown' : 'busy')] };
}

function deletions(state: DelayedState, offset: number, key: string): StateRecord[] {
  const own = deletion(key, offset);
  return state.taken.get(offset)?.repeats === true ? [own, numberRecord(NEXT + offset, undefined)] : [own];
}

function list(state: DelayedState, { limit, after, onlyRepeating }: Page): Listed[] {
  const shard = state.log?.shard ?? 0;
  const isBehind = ({ dueAt, offset }: Due): boolean =>
    after === undefined || (dueAt - after.dueAt || shard - after.shard || offset - after.offset) > 0;
  const taken = [...state.taken.values()].filter((one) => (one.repeats || !onlyRepeating) && isBehind(one));
  const held = [
    ...state.heldRepeating.first(limit, isBehind),
    ...(onlyRepeating ? [] : state.heldOnce.first(limit, isBehind)),
  ];
  return [
    ...held.map((one): Listed => ({ ...one, held: true })),
    ...taken.map(({ dueAt, offset }) => ({ dueAt, offset })),
    ...state.repeating.first(limit, isBehind),
    ...(onlyRepeating ? [] : state.once.first(limit, isBehind)),
  ]
    .sort(compareDue)
    .slice(0, limit);
}

function answer<A>(to: Reply<A>, value: A): DelayedOut {
  return { type: 'answer', ...answerTo(to, value) };
}
