/**
 * Finds the topics that an internal topic still has state for. A source runs this for its mirror. It relies only on the
 * keys, and on where ids and names are stored as JSON.
 */
import { readQueueRecord } from '@robustmq/broker-common/internal/queue';
import { SEPARATOR } from '@robustmq/broker-common/internal/state';
import type { Topic } from '@robustmq/core';
import { expiresAt } from '@robustmq/core/internal/broker';
import type { Pace } from '@robustmq/core/internal/runtime';
import { getTopicHold } from '@robustmq/core/internal/settings';
import { type ComparedLog, entriesIn } from './log-cursor.ts';

export const QUEUES = '__queues';

interface StateRecords {
  readonly key: RegExp;
  /** The part of a value to search. It never includes a message's payload. */
  readonly searched?: (value: Buffer, key: string) => Buffer;
}

const lengthPrefixed = (value: Buffer, at: number): Buffer => value.subarray(at + 4, at + 4 + value.readUInt32BE(at));

export const STATE_RECORDS: ReadonlyMap<string, StateRecords> = new Map<string, StateRecords>([
  ['__sessions', { key: /^[sf]\0/, searched: (value) => value }],
  ['__retained', { key: /^n\0/ }],
  ['__later', { key: /^l\0/, searched: (value) => lengthPrefixed(value, 10) }],
  [
    '__robust.rocketmq',
    { key: /^[ho]\0/, searched: (value, key) => (key[0] === 'h' ? lengthPrefixed(value, 0) : value) },
  ],
  [QUEUES, { key: /^[tnw]\0amqp:/ }],
]);

const MAX_LIVE_KEYS = 200_000;
const ID_OR_NAME = /(?<="(?:topic|filter)":")(?:[^"\\]|\\.)+|[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}/g;
const SHARED_SUBSCRIPTION = /^\$share\/[^/]+\//;

/** By topic name. For {@link QUEUES}, the offset in each shard below which the AMQP queue has finished all messages. */
export type TopicState = Map<string, number[]>;

export interface StateSearch {
  readonly internalTopic: string;
  readonly shards: readonly { readonly log: ComparedLog; readonly end: number }[];
  readonly topics: readonly Pick<Topic, 'id' | 'name' | 'internal' | 'settings'>[];
  /** Whether an MQTT filter reads from the topic. If this is not known, any filter may. */
  readonly mayHold?: ((topic: Pick<Topic, 'name' | 'internal'>, filter: string) => boolean) | undefined;
  readonly pace: Pace;
  readonly now: number;
}

/** @throws if a shard cannot be read, or has too much state */
export async function findTopicState(search: StateSearch): Promise<TopicState> {
  const { internalTopic, topics, mayHold = () => true, pace, now } = search;
  const { key: counted, searched } = STATE_RECORDS.get(internalTopic) ?? {};
  const known = new Map(topics.flatMap(({ id, name }) => [id, name].map((word) => [word, name] as const)));
  const namesFor = (word: string): string[] =>
    internalTopic === '__sessions' && !/^[\da-f-]{36}$/.test(word)
      ? topics.flatMap((topic) => (mayHold(topic, word.replace(SHARED_SUBSCRIPTION, '')) ? topic.name : []))
      : [known.get(word) ?? []].flat();
  const settings = new Map(topics.map((topic) => [topic.name, topic.settings]));
  const found: TopicState = new Map();
  for (const { log, end } of search.shards) {
    const live = new Map<string, { readonly names: string[]; readonly value: Uint8Array | null }>();
    for await (const entries of entriesIn(log, { from: 0, stable: await log.lastStable(), to: end }))
      for (const entry of entries) {
        const { key: bytes, value, isAborted } = entry;
        const key = Buffer.from(bytes ?? []).toString();
        if (isAborted || !counted?.test(key)) continue;
        const text = value?.length ? key + SEPARATOR + (searched?.(Buffer.from(value), key) ?? '') : '';
        const names = [...new Set(text.match(ID_OR_NAME)?.flatMap(namesFor))].filter(
          (name) => internalTopic !== '__retained' || expiresAt(entry, settings.get(name)) > now,
        );
        if (names.length === 0) live.delete(key);
        else live.set(key, { names, value: internalTopic === QUEUES ? Uint8Array.from(value ?? []) : null });
        if (live.size > MAX_LIVE_KEYS) throw new Error(`${internalTopic} has too many entries to compare`);
        await pace.step(topics.length);
      }
    // in the order of the keys: a queue's next offsets, its starts, and then its unfinished messages
    for (const [key, { names, value }] of [...live].sort(([a], [b]) => (a < b ? -1 : 1)))
      for (const name of names) found.set(name, withProgress(found.get(name) ?? [], key, value));
  }
  return found;
}

/** By shard, the offset below which the topic's queue has finished all messages. */
export function floorsOf(topic: Topic, progress: TopicState | undefined): (shard: number) => number {
  const [floors, held] = [progress?.get(topic.name), getTopicHold(topic)?.from];
  return (shard) => Math.max(floors?.[shard] ?? 0, held?.[shard] ?? 0);
}

function withProgress(floors: number[], key: string, value: Uint8Array | null): number[] {
  const record = value && readQueueRecord({ key, value });
  if (record?.kind === 'topic') for (const [shard, start] of record.starts?.entries() ?? []) floors[shard] ??= start;
  if (record?.kind === 'next' || record?.kind === 'page') {
    const { shard } = record.source;
    floors[shard] = Math.min(
      floors[shard] ?? Number.POSITIVE_INFINITY,
      record.kind === 'next' ? (record.next ?? 0) : 0,
    );
  }
  return floors;
}
