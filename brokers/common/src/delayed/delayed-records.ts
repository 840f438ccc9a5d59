/**
 * Records of `__later`. Messages are appended by the node that accepts them, and all other records by the shard's
 * owner. In memory a message is identified by its offset.
 *
 *     l uuid               a message: version u8 | repeats u8 | due f64 | length u32 | address as JSON | a batch with
 *                          its record. Its tombstone has the message's offset in the header `o`
 *     n offset             the next due time of the repeating message at that offset: f64
 *     r topic id, shard    how far a shard of the intake topic has been copied: f64
 */
import { decodeRecords, encodeBatch, type RecordToWrite, StorageError } from '@robustmq/core';
import type { AmqpAuthor } from '../access/amqp/resource.ts';
import type { StateRecord } from '../state/machine.ts';

export const MESSAGE_KEY_PREFIX = 'l\u0000';
export const NEXT_DUE_KEY_PREFIX = 'n\u0000';
export const COPIED_KEY_PREFIX = 'r\u0000';

const VERSION = 1;
const HEAD_BYTES = 14;
const OFFSET_HEADER = 'o';

/** Where a message goes. */
export interface Address {
  readonly topic: string;
  /** Distinguishes the topic from a later one with the same name. Absent if the node did not know the topic yet. */
  readonly topicId?: string;
  /** If absent, the key determines the shard. */
  readonly shard?: number;
  readonly cron?: string;
  readonly timeZone?: string;
  readonly by?: string;
  /** The principal that scheduled the message. Without one, it is delivered without a permission check. */
  readonly author?: AmqpAuthor;
  readonly mqttName?: string;
  readonly isMapped?: true;
}

export interface StoredMessage {
  /** The first due time. */
  readonly dueAt: number;
  readonly address: Address;
  readonly record: Omit<RecordToWrite, 'timestamp'>;
}

export function encodeMessage({ dueAt, address, record }: StoredMessage): Uint8Array {
  const json = JSON.stringify(address);
  const length = Buffer.byteLength(json);
  const batch = encodeBatch([{ ...record, timestamp: 0 }]);
  const value = Buffer.allocUnsafe(HEAD_BYTES + length + batch.length);
  value[0] = VERSION;
  value[1] = address.cron === undefined ? 0 : 1;
  value.writeDoubleBE(dueAt, 2);
  value.writeUInt32BE(length, 10);
  value.write(json, HEAD_BYTES);
  value.set(batch, HEAD_BYTES + length);
  return value;
}

/** Decodes only the fields that a replay needs. @throws FORMAT_TOO_NEW, CORRUPT */
export function timeOf(value: Uint8Array): { readonly dueAt: number; readonly repeats: boolean } {
  if ((value[0] ?? 0) > VERSION)
    throw new StorageError('FORMAT_TOO_NEW', `a delayed message of version ${value[0]}`, { hint: 'Upgrade this node' });
  if (value.length < HEAD_BYTES) throw new StorageError('CORRUPT', 'a delayed message is truncated');
  return { dueAt: bufferOf(value).readDoubleBE(2), repeats: value[1] === 1 };
}

/** Byte fields in the result are views of `value`. @throws FORMAT_TOO_NEW, CORRUPT */
export function decodeMessage(value: Uint8Array): StoredMessage {
  const { dueAt } = timeOf(value);
  try {
    const bytes = bufferOf(value);
    const end = HEAD_BYTES + bytes.readUInt32BE(10);
    const address: Address = JSON.parse(bytes.toString('utf8', HEAD_BYTES, end));
    const [record] = decodeRecords(bytes.subarray(end), { maxDecompressedBytes: bytes.length });
    if (record === undefined || typeof address.topic !== 'string') throw new Error('a part is missing');
    return {
      dueAt,
      address: withGrant(address),
      record: { key: record.key, value: record.value, headers: record.headers },
    };
  } catch (cause) {
    throw new StorageError('CORRUPT', 'a delayed message cannot be decoded', { cause });
  }
}

/** Earlier releases stored no grant, and the exchange only for a sender with a RabbitMQ permission. */
function withGrant(address: Address): Address {
  const { author } = address;
  return author?.amqp === undefined ? address : { ...address, author: { grant: { byPermission: true }, ...author } };
}

export function isMessageKey(key: Uint8Array | null): key is Uint8Array {
  return key?.[0] === MESSAGE_KEY_PREFIX.charCodeAt(0);
}

export function deletion(key: string, offset: number): StateRecord {
  return { key, value: null, headers: [{ key: OFFSET_HEADER, value: Buffer.from(String(offset)) }] };
}

export function deletedOffset({ headers }: StateRecord): number {
  const value = headers?.find(({ key }) => key === OFFSET_HEADER)?.value;
  return value == null ? -1 : Number(bufferOf(value).toString());
}

/** Encodes a record whose value is a number, or a tombstone if the number is `undefined`. */
export function numberRecord(key: string, number: number | undefined): StateRecord {
  if (number === undefined) return { key, value: null };
  const value = Buffer.allocUnsafe(8);
  value.writeDoubleBE(number);
  return { key, value };
}

export function numberIn(value: Uint8Array): number {
  return bufferOf(value).readDoubleBE(0);
}

export function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}
