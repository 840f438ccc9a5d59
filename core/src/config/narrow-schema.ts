import type { JsonSchema } from '../runtime/json-schema.ts';
import { isObject, type Json } from './draft.ts';

/**
 * The parts of a schema that apply to one value. They accept or reject it as the whole schema does, and fill in the
 * same defaults, but compile much faster. The schema must have valid defaults, and no `$ref`, `allOf` or `if`.
 */
export function narrowSchema(schema: JsonSchema, value: Json): JsonSchema {
  if (Array.isArray(value) && value.length === 0) return { ...schema, items: true };
  if (!isObject(value) || !isObject(schema.properties)) return schema;
  const properties: Record<string, unknown> = {};
  for (const [key, inner] of Object.entries(schema.properties)) {
    const given = value[key];
    if (!isObject(inner)) properties[key] = inner;
    else if (given !== undefined) properties[key] = narrowSchema(inner, given);
    else if (typeof inner.default === 'object') properties[key] = narrowSchema(inner, inner.default);
    else if (inner.default !== undefined) properties[key] = { default: inner.default };
  }
  return { ...schema, properties };
}
