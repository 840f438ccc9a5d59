/**
 * The message model shared by both AMQP versions. It uses 0-9-1 terms; data that only 1.0 can express is carried in
 * `sections`.
 */

/**
 * A field table value, tagged with its type letter from RabbitMQ's grammar so that it is delivered with the type it was
 * published with.
 */
export type FieldValue =
  | { readonly type: 't'; readonly value: boolean }
  | { readonly type: 'b' | 'B' | 's' | 'u' | 'I' | 'i' | 'f' | 'd'; readonly value: number }
  | { readonly type: 'l' | 'T'; readonly value: bigint }
  // `digits` is stored as an unsigned 32-bit value but represents a signed number (RabbitMQ's errata, 3)
  | { readonly type: 'D'; readonly value: { readonly scale: number; readonly digits: number } }
  | { readonly type: 'S' | 'x'; readonly value: Uint8Array }
  | { readonly type: 'A'; readonly value: readonly FieldValue[] }
  | { readonly type: 'F'; readonly value: FieldTable }
  | { readonly type: 'V'; readonly value: null };

export type FieldTable = ReadonlyMap<string, FieldValue>;

export const NO_FIELDS: FieldTable = new Map();

export interface Properties {
  readonly contentType?: string;
  readonly contentEncoding?: string;
  readonly headers?: FieldTable;
  readonly deliveryMode?: number;
  readonly priority?: number;
  readonly correlationId?: string;
  readonly replyTo?: string;
  /** Milliseconds, in decimal. */
  readonly expiration?: string;
  readonly messageId?: string;
  /** Seconds since 1970, as set by the publisher. */
  readonly timestamp?: bigint;
  readonly type?: string;
  readonly userId?: string;
  readonly appId?: string;
  readonly clusterId?: string;
}

export interface Message {
  readonly exchange: string;
  readonly routingKey: string;
  /** The keys of the removed `BCC` header. They route the message again if it is dead-lettered. */
  readonly bccKeys?: readonly string[] | undefined;
  readonly properties: Properties;
  readonly body: Uint8Array;
  /** Set by AMQP 1.0 publishers: the additional data that 1.0 receivers need. Stored unchanged. */
  readonly sections?: Uint8Array;
}

/** Approximate heap overhead of a decoded value, regardless of its size on the wire. */
const VALUE_BYTES = 128;

/** Estimates a message's size in memory, for memory limits. */
export function sizeInMemory({ properties: { headers }, body, sections, bccKeys }: Message): number {
  const keyBytes = bccKeys?.reduce((sum, key) => sum + VALUE_BYTES + key.length, 0) ?? 0;
  return body.length + keyBytes + (sections?.length ?? 0) + tableSizeInMemory(headers);
}

export function tableSizeInMemory(table: FieldTable | undefined): number {
  let bytes = 0;
  for (const [name, field] of table ?? NO_FIELDS) bytes += name.length + valueSizeInMemory(field);
  return bytes;
}

function valueSizeInMemory(field: FieldValue): number {
  if (field.type === 'F') return VALUE_BYTES + tableSizeInMemory(field.value);
  if (field.type === 'A') return field.value.reduce((sum, each) => sum + valueSizeInMemory(each), VALUE_BYTES);
  return VALUE_BYTES + (field.type === 'S' || field.type === 'x' ? field.value.length : 0);
}
