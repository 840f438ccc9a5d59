/**
 * Finds the topics that an internal topic still has state for. A source runs this for its mirror, and a mirror runs it
 * for an older source. It relies only on the keys, and on ids and names being stored as JSON, as in every release.
 */
import { readQueueRecord, SEPARATOR } from '@robustmq/broker-common/internal';
import type { Pace, Topic } from '@robustmq/core';
import { type ComparedLog, entriesIn } from './log-cursor.ts';

export const QUEUES = '__queues';

/** The keys that count, and how much of a value to search: the rest is a message's payload. */
export const STATE_RECORDS: ReadonlyMap<string, { readonly key: RegExp; readonly valueBytes?: number }> = new Map([
  ['__sessions', { key: /^[sf]\0/ }],
  ['__retained', { key: /^n\0/, valueBytes: 0 }],
  ['__later', { key: /^l\0/, valueBytes: 4096 }],
  ['__robust.rocketmq', { key: /^[ho]\0/, valueBytes: 4096 }],
  [QUEUES, { key: /^[tnw]\0amqp:/, valueBytes: 0 }],
]);

const MAX_LIVE_KEYS = 200_000;
const ID_OR_NAME = /(?<="(?:topic|filter)":")(?:[^"\\]|\\.)+|[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}/g;
const SHARED_SUBSCRIPTION = /^\$share\/[^/]+\//;

/** By topic name. For {@link QUEUES}, the offset in each shard below which the AMQP queue has finished all messages. */
export type TopicState = Map<string, number[]>;

export interface StateSearch {
  readonly internalTopic: string;
  readonly shards: readonly { readonly log: ComparedLog; readonly end: number }[];
  readonly topics: readonly Pick<Topic, 'id' | 'name' | 'internal'>[];
  /** Whether an MQTT filter reads from the topic. If this is not known, any filter may. */
  readonly mayHold?: ((topic: Pick<Topic, 'name' | 'internal'>, filter: string) => boolean) | undefined;
  readonly pace: Pace;
}

/** @throws if a shard cannot be read, or has too much state */
export async function findTopicState(search: StateSearch): Promise<TopicState> {
  const { internalTopic, topics, mayHold = () => true, pace } = search;
  const { key: counted, valueBytes } = STATE_RECORDS.get(internalTopic) ?? {};
  const known = new Map(topics.flatMap(({ id, name }) => [id, name].map((word) => [word, name] as const)));
  const namesFor = (word: string): string[] =>
    internalTopic === '__sessions' && !/^[\da-f-]{36}$/.test(word)
      ? topics.flatMap((topic) => (mayHold(topic, word.replace(SHARED_SUBSCRIPTION, '')) ? topic.name : []))
      : [known.get(word) ?? []].flat();
  const found: TopicState = new Map();
  for (const { log, end } of search.shards) {
    const live = new Map<string, { readonly names: string[]; readonly value: Uint8Array | null }>();
    for await (const entries of entriesIn(log, { from: 0, stable: await log.lastStable(), to: end }))
      for (const { key: bytes, value, isAborted } of entries) {
        const key = Buffer.from(bytes ?? []).toString();
        if (isAborted || !counted?.test(key)) continue;
        const text = value?.length ? key + SEPARATOR + Buffer.from(value.subarray(0, valueBytes)).toString() : '';
        const names = [...new Set(text.match(ID_OR_NAME)?.flatMap(namesFor))];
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
