/** Request bodies and errors of the schema registry, in the format of Confluent's API. */

import { SCHEMA_LIMITS } from '@robustmq/broker-common/internal/schema-parsers';
import {
  COMPATIBILITIES,
  type ImportedVersion,
  REGISTRY_MODES,
  type RegistryMode,
  SCHEMA_TYPES,
  type Schema,
  type SchemaReference,
  type SubjectSettings,
} from '@robustmq/broker-common/internal/schemas';
import { type JsonSchema, type Logger, RobustError, silentLogger } from '@robustmq/core';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { checkBody } from '../../admin/bodies.ts';
import { describeFailure, invalidRequest } from '../../admin/errors.ts';

export const SCHEMA_BODY: JsonSchema = {
  type: 'object',
  required: ['schema'],
  properties: {
    schema: { type: 'string' },
    schemaType: { type: ['string', 'null'], enum: [...SCHEMA_TYPES, '', null], description: 'AVRO by default' },
    id: { type: ['integer', 'null'], description: 'Only in IMPORT mode' },
    version: { type: ['integer', 'null'], description: 'Only in IMPORT mode' },
    guid: { type: ['string', 'null'], description: 'Only in IMPORT mode' },
    references: {
      type: ['array', 'null'],
      items: {
        type: 'object',
        required: ['name', 'subject', 'version'],
        properties: { name: { type: 'string' }, subject: { type: 'string' }, version: { type: 'integer' } },
      },
    },
  },
};

export const CONFIG_BODY: JsonSchema = {
  type: 'object',
  properties: {
    compatibility: { type: ['string', 'null'], description: COMPATIBILITIES.join(', ') },
    normalize: { type: ['boolean', 'null'], description: 'true: as if each registration had ?normalize=true' },
  },
};

export const MODE_BODY: JsonSchema = {
  type: 'object',
  required: ['mode'],
  properties: { mode: { type: 'string', description: REGISTRY_MODES.join(', ') } },
};

export interface SchemaJson {
  readonly schema: string;
  /** Omitted for Avro. */
  readonly schemaType?: Schema['type'];
  readonly references?: readonly SchemaReference[];
  readonly guid?: string;
}

export interface SchemaBody extends SchemaJson {
  readonly id?: number | null;
  readonly version?: number | null;
  readonly ruleSet?: unknown;
  readonly metadata?: unknown;
}

export type ConfigBody = { compatibility?: string | null; normalize?: boolean | null; compatibilityLevel?: unknown };

export interface VersionJson extends SchemaJson {
  readonly subject: string;
  readonly version: number;
  readonly id: number;
}

/**
 * Confluent's error code for each of ours. The first three digits are the HTTP status. Where there are two codes, the
 * second is used by routes for a single schema version.
 */
const ERROR_CODES: Readonly<Record<string, readonly [number, number?]>> = {
  NOT_AUTHENTICATED: [40_101],
  NOT_AUTHORIZED: [40_301],
  SUBJECT_UNKNOWN: [40_401],
  SCHEMA_VERSION_UNKNOWN: [40_402],
  SCHEMA_UNKNOWN: [40_403],
  SCHEMA_DELETED: [40_404, 40_406],
  SCHEMA_NOT_DELETED: [40_405, 40_407],
  COMPATIBILITY_NOT_SET: [40_408],
  MODE_NOT_SET: [40_409],
  SCHEMA_ID_AMBIGUOUS: [409],
  SCHEMA_INCOMPATIBLE: [409],
  SCHEMA_INVALID: [42_201],
  SCHEMA_VERSION_INVALID: [42_202],
  COMPATIBILITY_INVALID: [42_203],
  MODE_INVALID: [42_204],
  SCHEMA_IMPORT_REFUSED: [42_205],
  SCHEMA_LIMIT: [42_205],
  SUBJECT_READ_ONLY: [42_205],
  SCHEMA_REFERENCED: [42_206],
  SUBJECT_INVALID: [42_208],
};

export function sendSchemaError(error: unknown, request: FastifyRequest, reply: FastifyReply, logger: Logger): void {
  // these codes have an HTTP status only here, so they must not be logged as internal errors
  const isRegistryError = error instanceof RobustError && Object.hasOwn(ERROR_CODES, (error as RobustError).code);
  const { status, body } = describeFailure(error, request, isRegistryError ? silentLogger : logger);
  const [general = status, ofVersion = general] = ERROR_CODES[body.code] ?? [];
  const code = request.routeOptions.url?.endsWith(':version') ? ofVersion : general;
  // Confluent's clients show only the message, and some fail on unknown fields
  const isConfluent = /schemaregistry/.test(`${request.headers.accept} ${request.headers['content-type']}`);
  const fields = isConfluent ? { message: [body.message, body.hint ?? []].flat().join('. ') } : body;
  void reply.code(Number(`${code}`.slice(0, 3))).send({ error_code: code, ...fields });
}

/** @throws REQUEST_INVALID, SCHEMA_INVALID */
export function checkSchemaBody(body: unknown): SchemaBody {
  // check the count before validating each reference
  const listed = typeof body === 'object' && body !== null && 'references' in body ? body.references : undefined;
  if (Array.isArray(listed) && listed.length > SCHEMA_LIMITS.references)
    throw new RobustError('SCHEMA_INVALID', `the schema has more than ${SCHEMA_LIMITS.references} references`);
  return checkBody(body, SCHEMA_BODY);
}

/** @throws REQUEST_INVALID */
export function schemaIn({ schema, schemaType, references, ...rest }: SchemaBody): Schema {
  // a rule may require field encryption, so it must not be silently ignored
  rejectUnsupportedFields({ ruleSet: rest.ruleSet, metadata: rest.metadata });
  return {
    type: schemaType || 'AVRO',
    schema,
    references: (references ?? []).map(({ name, subject, version }) => ({ name, subject, version })),
  };
}

/** Undefined for an ordinary registration, where clients send null, 0 or -1. @throws REQUEST_INVALID */
export function importIn(given: SchemaBody): ImportedVersion | undefined {
  const [id, version] = [given.id, given.version].map((number) => (number && number > 0 ? number : undefined));
  if (id !== undefined) return { id, version, guid: given.guid || undefined };
  if (version !== undefined)
    throw invalidRequest('a version can only be imported with an id', 'Omit version, or add id');
  return undefined;
}

/** @throws COMPATIBILITY_INVALID, REQUEST_INVALID */
export function configIn({ compatibility, normalize, compatibilityLevel: _, ...rest }: ConfigBody): SubjectSettings {
  rejectUnsupportedFields(rest);
  const normalizing = typeof normalize === 'boolean' ? { normalize } : undefined;
  if (typeof compatibility !== 'string') {
    if (normalizing !== undefined) return normalizing;
    throw invalidRequest('the body has neither compatibility nor normalize');
  }
  const known = COMPATIBILITIES.find((one) => one === compatibility.toUpperCase());
  if (known !== undefined) return { compatibility: known, ...normalizing };
  throw new RobustError(
    'COMPATIBILITY_INVALID',
    `${JSON.stringify(compatibility.slice(0, 50))} is not a valid compatibility level`,
    {
      hint: `Use one of ${COMPATIBILITIES.join(', ')}`,
    },
  );
}

/** @throws MODE_INVALID */
export function modeIn(mode: string): RegistryMode {
  const known = REGISTRY_MODES.find((one) => one === mode.toUpperCase());
  if (known !== undefined) return known;
  throw new RobustError('MODE_INVALID', `this registry has no mode ${JSON.stringify(mode.slice(0, 50))}`, {
    hint: `Use one of ${REGISTRY_MODES.join(', ')}`,
  });
}

/** @throws SCHEMA_VERSION_INVALID */
export function versionIn(text: string): number | 'latest' {
  if (text === 'latest' || text === '-1') return 'latest';
  if (/^[1-9]\d{0,9}$/.test(text)) return Number(text);
  throw new RobustError('SCHEMA_VERSION_INVALID', `${JSON.stringify(text.slice(0, 50))} is not a valid version`, {
    hint: 'Use a positive number, or latest',
  });
}

function rejectUnsupportedFields(fields: Readonly<Record<string, unknown>>): void {
  const isSet = (value: unknown, depth = 0): boolean =>
    typeof value === 'object' && value !== null && depth < 2
      ? Object.values(value).some((inner) => isSet(inner, depth + 1))
      : Boolean(value);
  const name = Object.keys(fields).find((key) => isSet(fields[key]));
  if (name !== undefined)
    throw invalidRequest(`this registry does not support ${name.slice(0, 50)}`, 'Omit this field');
}
