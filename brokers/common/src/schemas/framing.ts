/**
 * Confluent's wire format. A Protobuf body begins with the indexes of its message.
 *
 *     0x00 | id int32 | body        or        0x01 | guid, 16 bytes | body
 *
 * Newer serializers can put everything before the payload itself into a record header.
 */
import type { CheckedRecord } from '@robustmq/core';

export type Side = 'key' | 'value';

export interface Frame {
  /** The schema's numeric id, or its guid as a string. */
  readonly id: number | string;
  readonly body: Uint8Array;
  readonly isInHeader: boolean;
}

const HEADERS = { key: '__key_schema_id', value: '__value_schema_id' } as const;

export function frameOf(payload: Uint8Array, side: Side, headers: CheckedRecord['headers']): Frame | undefined {
  const header = headers?.findLast(({ key }) => key === HEADERS[side])?.value;
  const bytes = header ? Buffer.concat([header, payload]) : payload;
  const length = bytes[0] === 0 ? 5 : bytes[0] === 1 ? 17 : Number.POSITIVE_INFINITY;
  if (bytes.length < length) return undefined;
  const head = Buffer.from(bytes.buffer, bytes.byteOffset + 1, length - 1);
  const id = length === 5 ? head.readUInt32BE() : guidOf(head.toString('hex'));
  return { id, body: bytes.subarray(length), isInHeader: bytes !== payload };
}

/** Formats 32 hexadecimal digits as a guid. */
export function guidOf(hex: string): string {
  return hex.replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
}
