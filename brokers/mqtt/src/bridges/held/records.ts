/**
 * The records of a bridge's log of held messages. Each is a valid dead letter with one more header.
 */
import { crc32 } from 'node:zlib';
import type { Message } from '@robustmq/broker-common/internal/mqtt';
import type { RecordHeader, RecordToWrite, StoredRecord } from '@robustmq/core';
import type { StoredShardOffset } from '../../session/records.ts';
import { NO_RETRY } from '../dead-letters.ts';
import type { Settlement } from './queues.ts';

const HEADER = 'robust.dead.held';

export interface HeldMessage {
  /** Of its queue. */
  readonly key: string;
  readonly offset: number;
  /** Its timestamp is the time since which it is held. */
  readonly message: Message;
  /** Where the original is stored. */
  readonly source: StoredShardOffset | undefined;
}

export function heldRecord(letter: RecordToWrite, held: Omit<HeldMessage, 'offset'>): RecordToWrite {
  const { payload: _, properties: all, ...envelope } = held.message;
  const { correlationData, ...properties } = all;
  const correlation = correlationData && Buffer.from(correlationData).toString('base64');
  const json = JSON.stringify({ ...held, message: { ...envelope, properties }, correlation });
  return { ...letter, headers: [...(letter.headers ?? []), header(HEADER, json)] };
}

export function settlementRecord(settled: readonly Settlement[], timestamp: number): RecordToWrite {
  const headers = [header('robust.dead.topic', NO_RETRY), header(HEADER, JSON.stringify({ settled }))];
  return { timestamp, key: null, value: null, headers };
}

/** A record that the bridge did not write settles nothing. */
export function readRecord({ offset, value, headers }: StoredRecord): HeldMessage | Settlement[] {
  try {
    const json = Buffer.from(headers.findLast(({ key }) => key === HEADER)?.value ?? []).toString();
    const { settled, key, source, message, correlation } = JSON.parse(json);
    if (settled !== undefined) return settled.filter(Array.isArray);
    if (typeof key !== 'string' || typeof message.topic !== 'string' || !message.properties) return [];
    if (correlation !== undefined) message.properties.correlationData = Buffer.from(correlation, 'base64');
    return { key, offset, source, message: { ...message, payload: value ?? new Uint8Array(0) } };
  } catch {
    return [];
  }
}

/** A missing retained message equals the empty one that deletes it. */
export function checksumOf(message: Pick<Message, 'payload'> | undefined): number {
  return crc32(message?.payload ?? '');
}

function header(key: string, text: string): RecordHeader {
  return { key, value: Buffer.from(text) };
}
