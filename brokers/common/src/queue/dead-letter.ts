/** Converts a message to a dead letter and back. docs/reference/features/queues.md lists the headers. */

import type { RecordHeader, RecordToWrite, StoredRecord, Topic } from '@robustmq/core';
import { EXPIRY_HEADERS } from '@robustmq/core/internal/broker';
import { utf8Text } from '../utf8.ts';

/** Prefix of the headers that hold a dead letter's history. */
const HISTORY_PREFIX = 'robust.dead.';
/** Prefix that disables a header of the original message, so that it has no effect on the dead letter. */
const DISABLED_PREFIX = `${HISTORY_PREFIX}header.`;
const RETRIES_HEADER = `${HISTORY_PREFIX}retries`;
const HEADERS_TO_DISABLE: ReadonlySet<string> = new Set([...Object.values(EXPIRY_HEADERS), 'robust.mqtt.retain']);

export interface History {
  /** Where the original message is stored. */
  readonly topic: string;
  readonly shard: number;
  readonly offset: number;
  readonly timestamp: number;
  /** The reader that gave up on it: `queue`, `group`, `subscription` or `bridge`, and its name. */
  readonly kind: string;
  readonly consumer: string;
  readonly reason: string;
  readonly deliveries: number;
  /** Its MQTT name, if an MQTT reader gave up on it. */
  readonly name?: string;
  /** The dead letter holds only the history, because its topic would reject the full message. */
  readonly omitted?: boolean;
}

/** The topic's dead-letter topic. Undefined if a rule or a default makes the topic its own dead-letter topic. */
export function deadLetterTopicOf({ name, settings }: Topic): string | undefined {
  return settings.deadLetterTopic === name ? undefined : settings.deadLetterTopic;
}

export function toDeadLetter(record: StoredRecord, history: History, now: number): RecordToWrite {
  const historyHeaders = Object.entries(history).map(([name, value]) => header(HISTORY_PREFIX + name, String(value)));
  if (history.omitted === true) {
    const { topic, shard, offset } = history;
    return {
      timestamp: now,
      key: Buffer.from(`${topic}/${shard}/${offset}`),
      value: Buffer.alloc(0),
      headers: historyHeaders,
    };
  }
  const originalHeaders = record.headers
    .filter(({ key }) => key === RETRIES_HEADER || !key.startsWith(HISTORY_PREFIX))
    .map(({ key, value }) => ({ key: HEADERS_TO_DISABLE.has(key) ? DISABLED_PREFIX + key : key, value }));
  return { timestamp: now, key: record.key, value: record.value, headers: [...originalHeaders, ...historyHeaders] };
}

/** The same dead letter, of a copy of its topic. */
export function withSourceName({ timestamp, key, value, headers }: StoredRecord, topic: string): RecordToWrite {
  const renamed = header(`${HISTORY_PREFIX}topic`, topic);
  return { timestamp, key, value, headers: headers.map((one) => (one.key === renamed.key ? renamed : one)) };
}

/** Undefined for a record that is not a dead letter. */
export function historyOf({ headers }: StoredRecord): (History & { readonly retries: number }) | undefined {
  const text = (name: string): string | undefined => {
    const value = headers.findLast(({ key }) => key === HISTORY_PREFIX + name)?.value;
    return value === null || value === undefined ? undefined : utf8Text(value);
  };
  const number = (name: string): number => (/^\d{1,15}$/.test(text(name) ?? '') ? Number(text(name)) : 0);
  const [topic, name] = [text('topic'), text('name')];
  if (topic === undefined) return undefined;
  return {
    topic,
    shard: number('shard'),
    offset: number('offset'),
    timestamp: number('timestamp'),
    kind: text('kind') ?? '',
    consumer: text('consumer') ?? '',
    reason: text('reason') ?? '',
    deliveries: number('deliveries'),
    retries: number('retries'),
    ...(name !== undefined && { name }),
    ...(text('omitted') === 'true' && { omitted: true }),
  };
}

/**
 * Builds the record to republish, from a dead letter or its original. Its expiry restarts, and it does not replace a
 * newer retained message.
 */
export function toRetry(
  { key, value, headers }: StoredRecord,
  retries: number,
  now: number,
): Omit<StoredRecord, 'offset'> {
  const originalHeaders = headers
    .map(({ key, value }) => ({
      key: key.startsWith(DISABLED_PREFIX) ? key.slice(DISABLED_PREFIX.length) : key,
      value,
    }))
    .filter(({ key }) => !key.startsWith(HISTORY_PREFIX) && key !== 'robust.mqtt.retain' && key !== EXPIRY_HEADERS.at);
  return { timestamp: now, key, value, headers: [...originalHeaders, header(RETRIES_HEADER, String(retries + 1))] };
}

function header(key: string, text: string): RecordHeader {
  return { key, value: Buffer.from(text) };
}
