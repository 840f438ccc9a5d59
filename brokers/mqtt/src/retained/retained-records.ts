/**
 * Records of `__retained`. A key is a type letter and parts, joined by U+0000:
 *
 *     n | name | topic id | shard    the name's latest retained message in this shard; empty payload if deleted
 *     r | topic id | shard           how far this shard has been copied
 *
 * From format 2 on, a message's first header is its offset in that shard.
 */

import { utf8Text } from '@robustmq/broker-common';
import { fromHeaders, type Message, type RecordAsMessage, toHeaders } from '@robustmq/broker-common/internal/mqtt';
import type { RecordToWrite, StoredRecord } from '@robustmq/core';
import { rowCodec } from '@robustmq/core/internal/meta';

const OFFSET_HEADER = 'robust.mqtt.source-offset';

/** A shard that messages are copied from. */
export interface SourceId {
  readonly topicId: string;
  readonly shard: number;
}

export interface RetainedMessage extends Message {
  /** Client id of the publisher, if recorded. */
  readonly client: string | undefined;
  /** Shard and offset of its record in `__retained`. */
  readonly copy?: readonly [shard: number, offset: number];
  /** Where it was published, if recorded. */
  readonly source?: (SourceId & { readonly offset: number }) | undefined;
}

export type KeyedRecord = RecordToWrite & { readonly key: Uint8Array };

export interface RetainedKey {
  /** `undefined` for a record that stores how far the source has been copied. */
  readonly name: string | undefined;
  /** In the format of {@link sourceText}. */
  readonly source: string;
}

export function sourceText({ topicId, shard }: SourceId): string {
  return `${topicId}\0${shard}`;
}

export function parseSource(text: string): SourceId {
  const [topicId = '', shard] = text.split('\0');
  return { topicId, shard: Number(shard) };
}

export function messageKey(name: Uint8Array, source: SourceId): Uint8Array {
  return Buffer.concat([Buffer.from('n\0'), name, Buffer.from(`\0${sourceText(source)}`)]);
}

export function checkpointKey(source: SourceId): Uint8Array {
  return Buffer.from(`r\0${sourceText(source)}`);
}

export function messageRecord(
  source: SourceId,
  { message, client }: RecordAsMessage,
  offset: number | undefined,
): KeyedRecord {
  const { topic, payload: value, timestamp, qos, properties } = message;
  const own = toHeaders({ qos, retain: true, properties, client });
  const headers = offset === undefined ? own : [{ key: OFFSET_HEADER, value: Buffer.from(String(offset)) }, ...own];
  return { key: messageKey(Buffer.from(topic), source), value, timestamp, headers };
}

export function checkpointRecord(source: SourceId, offset: number, timestamp: number): KeyedRecord {
  return { key: checkpointKey(source), value: checkpointCodec.encode({ offset }), timestamp };
}

/** Parses a key. The key and the returned name have one character per byte. */
export function parseRetainedKey(key: string): RetainedKey | undefined {
  if (key.startsWith('r\0')) return { name: undefined, source: key.slice(2) };
  const end = key.indexOf('\0', 2);
  return key.startsWith('n\0') && end > 0 ? { name: key.slice(2, end), source: key.slice(end + 1) } : undefined;
}

export function checkpointOffsetOf({ key, value }: StoredRecord): number {
  return checkpointCodec.decode(value ?? new Uint8Array(0), Buffer.from(key ?? '').toString()).offset;
}

/** The message and the topic it was published to, or `undefined` if it was deleted. */
export function retainedMessage(
  { key, value, timestamp, headers, offset }: StoredRecord,
  homeOf: (source: SourceId) => number,
): { readonly message: RetainedMessage; readonly topicId: string } | undefined {
  if (key === null || value === null || value.length === 0) return undefined;
  const [, topic, topicId, shard] = utf8Text(key)?.split('\0') ?? [];
  if (topic === undefined || topicId === undefined) return undefined;
  const id = { topicId, shard: Number(shard) };
  const [first] = headers;
  const source =
    first?.key === OFFSET_HEADER && first.value ? { ...id, offset: Number(utf8Text(first.value)) } : undefined;
  const { qos, client, properties } = fromHeaders(source === undefined ? headers : headers.slice(1));
  const copy = [homeOf(id), offset] as const;
  return {
    message: { topic, payload: value, qos, retain: true, timestamp, properties, client, copy, source },
    topicId,
  };
}

const checkpointCodec = rowCodec<{ readonly offset: number }>('r', 1, ({ offset, ...rest }) => {
  if (typeof offset !== 'number' || !Number.isSafeInteger(offset) || offset < 0) throw new TypeError('offset');
  return { ...rest, offset };
});
