import type { JsonSchema, RecordHeader, RecordToWrite } from '@robustmq/core';
import { type Json, validateData } from '@robustmq/core/internal/config';
import type { Pace } from '@robustmq/core/internal/runtime';
import { checkBody } from '../../admin/bodies.ts';
import { invalidRequest } from '../../admin/errors.ts';
import { objectSchema } from '../../admin/object-schema.ts';
import type { RecordJson } from './record-to-json.ts';

export { type RecordJson, toJson } from './record-to-json.ts';

const text = { type: ['string', 'null'] } as const;
const base64 = { type: 'string', pattern: '^[A-Za-z0-9+/]*={0,2}$' } as const;

/** The fields of a record to write, except its timestamp. */
export const RECORD_FIELDS: Readonly<Record<string, JsonSchema>> = {
  shard: { type: 'integer', minimum: 0 },
  key: text,
  keyBase64: base64,
  value: text,
  valueBase64: base64,
  headers: {
    type: 'array',
    maxItems: 1000,
    items: objectSchema(['key'], { key: { type: 'string' }, value: text, valueBase64: base64 }),
  },
};

const RECORD = objectSchema([], { ...RECORD_FIELDS, timestamp: { type: 'integer', minimum: 0 } });

const publishOf = (more: JsonSchema): JsonSchema =>
  objectSchema(['records'], { records: { type: 'array', minItems: 1, maxItems: 10_000, ...more } });

/** Body of a publish request. */
export const PUBLISH: JsonSchema = publishOf({ items: RECORD });
const PUBLISH_ENVELOPE = publishOf({});

/**
 * Like `checkBody` with {@link PUBLISH}, but validates one record at a time and stops at the first invalid one.
 * @throws REQUEST_INVALID
 */
export async function checkPublish(body: unknown, pace: Pace): Promise<void> {
  const { records } = checkBody<{ records: readonly Json[] }>(body, PUBLISH_ENVELOPE);
  for (const [at, record] of records.entries()) {
    await pace.turn();
    const problems = validateData(record, RECORD);
    if (problems.length > 0)
      throw invalidRequest(
        problems.map(({ path, message }) => `records[${at}]${path && `.${path}`}: ${message}`).join('; '),
      );
  }
}

export function fromJson(record: RecordJson, now: number): RecordToWrite {
  const headers = record.headers?.map(
    (header): RecordHeader => ({ key: header.key, value: bytesOf(header.value, header.valueBase64) }),
  );
  return {
    timestamp: record.timestamp ?? now,
    key: bytesOf(record.key, record.keyBase64),
    value: bytesOf(record.value, record.valueBase64),
    ...(headers === undefined ? {} : { headers }),
  };
}

function bytesOf(plain: string | null | undefined, encoded: string | undefined): Uint8Array | null {
  if (encoded !== undefined) return Buffer.from(encoded, 'base64');
  return plain === undefined || plain === null ? null : Buffer.from(plain);
}
