/**
 * The records of `__queues`. A key is a type letter and parts, joined by U+0000. Values are rows as in Meta.
 *
 *     q queue                          the queue's own settings
 *     t queue, topic id                start offsets by shard (later shards start at 0), and the dispatcher epoch
 *     n queue, topic id, shard         the first offset that the queue has never examined, a count from there, and
 *                                      how many offsets were deleted before the queue had finished them
 *     w queue, topic id, shard, page   unfinished messages among 64 offsets; a step writes only changed pages
 *     a queue, topic id, shard, offset the headers of an unfinished message that a consumer has changed (format 2)
 *     s queue, topic id, shard         unfinished offsets whose removal can be undone (format 2, see skipped.ts)
 *     h topic id, shard, page          which of 1,024 dead letters were retried or dropped; a retry also marks its
 *                                      letter in the shard of its queue
 *
 * A queue's id is its kind, a colon and its name.
 */

import type { StateRecord } from '../state/machine.ts';
import { checkedCodec, keyOf, SEPARATOR, unknownRecord } from '../state/record-format.ts';
import { type DeadReason, type Entry, type LetterPlace, PAGE } from './entries.ts';
import type { OffsetRange } from './offset-ranges.ts';
import type { QueueSettings } from './settings.ts';
import type { BacklogCount } from './window.ts';

export const HANDLED_PAGE = 1024;

/** Identifies a shard that a queue reads. */
export interface Source {
  readonly topicId: string;
  readonly shard: number;
}

export function queueRecord(queue: string, settings: Partial<QueueSettings> | null): StateRecord {
  return { key: keyOf('q', queue), value: settings && queueCodec.encode(settings) };
}

/** The dispatcher epoch of a queue with a single dispatcher. */
export interface DispatcherEpoch {
  /** Incremented for each new dispatcher. */
  readonly number: number;
  /** Set after a clean stop: for each shard, the offset from which nothing was ever delivered. */
  readonly untouched?: readonly number[];
}

export function topicRecord(
  queue: string,
  topicId: string,
  starts: readonly number[] | null,
  turn?: DispatcherEpoch,
): StateRecord {
  return { key: keyOf('t', queue, topicId), value: starts && topicCodec.encode({ starts, ...(turn && { turn }) }) };
}

export function nextRecord(
  queue: string,
  { topicId, shard }: Source,
  next: number | null,
  backlog?: BacklogCount,
  lost = 0,
): StateRecord {
  const value =
    next === null ? null : nextCodec.encode({ next, ...(backlog && { backlog }), ...(lost > 0 && { lost }) });
  return { key: keyOf('n', queue, topicId, shard), value };
}

export function pageRecord(
  queue: string,
  { topicId, shard }: Source,
  page: number,
  all: readonly Entry[],
): StateRecord {
  const entries = all.map(
    ({ offset, state, deliveries, until = 0, consumer, key = null, isLast, reason, heldFor, letter }): StoredEntry => [
      ...([offset - page * PAGE, STATES.indexOf(state), deliveries, until] as const),
      ...([consumer ?? reason ?? heldFor ?? '', key, isLast === true ? 1 : 0] as const),
      ...(letter === undefined ? ([] as const) : ([letter] as const)),
    ],
  );
  return {
    key: keyOf('w', queue, topicId, shard, page),
    value: all.length === 0 ? null : pageCodec.encode({ entries }),
  };
}

export function headersRecord(
  queue: string,
  { topicId, shard }: Source,
  offset: number,
  headers: string | null,
): StateRecord {
  const value = headers === null ? null : headersCodec.encode({ headers });
  return { key: keyOf('a', queue, topicId, shard, offset), value };
}

export function skippedRecord(queue: string, { topicId, shard }: Source, ranges: readonly OffsetRange[]): StateRecord {
  return {
    key: keyOf('s', queue, topicId, shard),
    value: ranges.length === 0 ? null : skippedCodec.encode({ ranges }),
  };
}

/** `marks`: one bit per offset, starting with the lowest bit. */
export function handledRecord({ topicId, shard }: Source, page: number, marks: bigint): StateRecord {
  const value = marks === 0n ? null : handledCodec.encode({ marks: marks.toString(16) });
  return { key: keyOf('h', topicId, shard, page), value };
}

export type ReadRecord =
  | { readonly kind: 'queue'; readonly queue: string; readonly settings: Partial<QueueSettings> | null }
  | {
      readonly kind: 'topic';
      readonly queue: string;
      readonly topicId: string;
      readonly starts: readonly number[] | null;
      readonly turn: DispatcherEpoch | undefined;
    }
  | {
      readonly kind: 'next';
      readonly queue: string;
      readonly source: Source;
      readonly next: number | null;
      readonly backlog: BacklogCount | undefined;
      readonly lost: number;
    }
  | {
      readonly kind: 'page';
      readonly queue: string;
      readonly source: Source;
      readonly page: number;
      readonly entries: readonly Entry[];
    }
  | {
      readonly kind: 'headers';
      readonly queue: string;
      readonly source: Source;
      readonly offset: number;
      readonly headers: string | null;
    }
  | {
      readonly kind: 'skipped';
      readonly queue: string;
      readonly source: Source;
      readonly ranges: readonly OffsetRange[];
    }
  | { readonly kind: 'handled'; readonly source: Source; readonly page: number; readonly marks: bigint };

/** @throws CORRUPT, FORMAT_TOO_NEW */
export function readRecord({ key, value }: StateRecord): ReadRecord {
  const [letter, queue = '', topicId = '', shard, last] = key.split(SEPARATOR);
  const source = { topicId, shard: Number(shard) };
  switch (letter) {
    case 'q':
      return { kind: 'queue', queue, settings: value && queueCodec.decode(value, key) };
    case 't': {
      const row = value && topicCodec.decode(value, key);
      return { kind: 'topic', queue, topicId, starts: row?.starts ?? null, turn: row?.turn };
    }
    case 'n': {
      const row = value && nextCodec.decode(value, key);
      return { kind: 'next', queue, source, next: row?.next ?? null, backlog: row?.backlog, lost: row?.lost ?? 0 };
    }
    case 'w': {
      const page = Number(last);
      const stored = value === null ? [] : pageCodec.decode(value, key).entries;
      return { kind: 'page', queue, source, page, entries: stored.map((entry) => entryOf(page, entry)) };
    }
    case 'a': {
      const headers = value && headersCodec.decode(value, key).headers;
      return { kind: 'headers', queue, source, offset: Number(last), headers };
    }
    case 's':
      return { kind: 'skipped', queue, source, ranges: value === null ? [] : skippedCodec.decode(value, key).ranges };
    case 'h': {
      const marks = value === null ? 0n : BigInt(`0x${handledCodec.decode(value, key).marks}`);
      // this key has no queue, so each part is one position earlier
      return { kind: 'handled', source: { topicId: queue, shard: Number(topicId) }, page: Number(shard), marks };
    }
    default:
      throw unknownRecord(letter, '__queues');
  }
}

/** Stored by index, so new states must be added at the end. */
const STATES: readonly Entry['state'][] = ['available', 'taken', 'dying', 'counted', 'dead'];

type StoredEntry = readonly [
  inPage: number,
  state: number,
  deliveries: number,
  until: number,
  consumerOrReason: string,
  key: number | null,
  isLast: 0 | 1,
  letter?: LetterPlace,
];

function entryOf(page: number, [inPage, stored, deliveries, until, text, key, isLast, letter]: StoredEntry): Entry {
  const state = STATES[stored] ?? 'available';
  return {
    offset: page * PAGE + inPage,
    state,
    deliveries,
    until: until || undefined,
    consumer: (state === 'taken' && text) || undefined,
    key: key ?? undefined,
    isLast: isLast === 1 || undefined,
    heldFor: (state === 'available' && text) || undefined,
    letter,
    // the cast is safe because `pageRecord` wrote the text
    reason: state === 'taken' || state === 'available' || text === '' ? undefined : (text as DeadReason),
  };
}

const queueCodec = checkedCodec<Partial<QueueSettings>>('q', () => true);
const topicCodec = checkedCodec<{ readonly starts: readonly number[]; readonly turn?: DispatcherEpoch }>(
  't',
  ({ starts }) => Array.isArray(starts),
);
const nextCodec = checkedCodec<{ readonly next: number; readonly backlog?: BacklogCount; readonly lost?: number }>(
  'n',
  ({ next }) => Number.isSafeInteger(next),
);
const pageCodec = checkedCodec<{ readonly entries: readonly StoredEntry[] }>('w', ({ entries }) =>
  Array.isArray(entries),
);
const headersCodec = checkedCodec<{ readonly headers: string }>('a', ({ headers }) => typeof headers === 'string');
const skippedCodec = checkedCodec<{ readonly ranges: readonly OffsetRange[] }>('s', ({ ranges }) =>
  Array.isArray(ranges),
);
const handledCodec = checkedCodec<{ readonly marks: string }>('h', ({ marks }) => /^[0-9a-f]+$/.test(String(marks)));
