/**
 * When a record expires: one rule for every protocol, for queues and for compaction.
 * docs/reference/protocols/records.md is the specification.
 */

import type { RecordToWrite } from '../batch/record-types.ts';
import type { TopicSettings } from '../topic.ts';

/** The headers that set a record's own expiry. Their values are decimal integers. */
export const EXPIRY_HEADERS = {
  /** Milliseconds after the record's timestamp. */
  ttl: 'robust.ttl',
  /** Milliseconds since 1970. */
  at: 'robust.expires',
  /** MQTT 5's message expiry interval, in seconds after the record's timestamp. */
  mqtt: 'robust.mqtt.expiry',
} as const;

const NEVER = Number.POSITIVE_INFINITY;
const MAX_MQTT_SECONDS = 2 ** 32 - 1;

/**
 * The wall time in ms at which the record expires; `Infinity`: never. The earliest expiry header applies, or the
 * topic's `messageTtlMs` if there is none. A header whose value is not a number is ignored. A relative expiry has no
 * effect on a record without a timestamp.
 */
export function expiresAt(
  { timestamp, headers }: Pick<RecordToWrite, 'timestamp' | 'headers'>,
  settings: Pick<TopicSettings, 'messageTtlMs'> | undefined,
): number {
  const from = timestamp < 0 ? NEVER : timestamp;
  let headerExpiry: number | undefined;
  if (headers !== undefined)
    for (const { key, value } of headers) {
      const at = expiryFromHeader(key, value, from);
      if (at !== undefined && (headerExpiry === undefined || at < headerExpiry)) headerExpiry = at;
    }
  const ttlMs = settings?.messageTtlMs ?? -1;
  return headerExpiry ?? (ttlMs < 0 ? NEVER : from + ttlMs);
}

function expiryFromHeader(key: string, value: Uint8Array | null, from: number): number | undefined {
  if (key === EXPIRY_HEADERS.at) return parseDecimal(value);
  if (key !== EXPIRY_HEADERS.ttl && key !== EXPIRY_HEADERS.mqtt) return undefined;
  const span = parseDecimal(value);
  if (span === undefined) return undefined;
  if (key === EXPIRY_HEADERS.ttl) return from + span;
  return span > MAX_MQTT_SECONDS ? undefined : from + span * 1000;
}

/** Parses up to 19 digits (the size of a long), without a sign or a leading zero. */
function parseDecimal(value: Uint8Array | null): number | undefined {
  if (value === null || value.length === 0 || value.length > 19) return undefined;
  if (value.length > 1 && value[0] === 0x30) return undefined;
  let parsed = 0;
  for (const byte of value) {
    if (byte < 0x30 || byte > 0x39) return undefined;
    parsed = parsed * 10 + (byte - 0x30);
  }
  return parsed;
}
