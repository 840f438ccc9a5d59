/** Shorthands for the common kinds of settings. */
import type { JsonSchema } from '../runtime/json-schema.ts';

export const HOST_PORT: JsonSchema = { type: 'string', format: 'host-port', pattern: '^(\\[.+\\]|[^:]+):[0-9]+$' };

export const pemFile = (description: string): JsonSchema => ({ type: 'string', format: 'pem-file', description });

export const port = (fallback: number, what: string): JsonSchema => ({
  type: 'integer',
  minimum: 0,
  maximum: 65_535,
  default: fallback,
  description: `Port of ${what}; 0 picks a free port`,
});

export const section = (description: string, properties: Readonly<Record<string, JsonSchema>>): JsonSchema => ({
  type: 'object',
  description,
  additionalProperties: false,
  default: {},
  properties,
});

export const duration = (description: string, fallback?: number, minimum = 1): JsonSchema => ({
  type: 'integer',
  unit: 'ms',
  minimum,
  description,
  ...(fallback === undefined ? {} : { default: fallback }),
});

export const orNever = (schema: JsonSchema): JsonSchema => ({ ...schema, allowNever: true });

export const size = (description: string, fallback?: number, minimum = 1): JsonSchema => ({
  type: 'integer',
  unit: 'bytes',
  minimum,
  description,
  ...(fallback === undefined ? {} : { default: fallback }),
});
