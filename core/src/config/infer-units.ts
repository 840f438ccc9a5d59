import type { JsonSchema } from '../runtime/json-schema.ts';
import type { Unit } from '../runtime/units.ts';

const inferred: WeakMap<JsonSchema, JsonSchema> = new WeakMap();

/**
 * Adds `unit` and `localPath` to a plug-in's schema where its author did not: a number whose name ends in `Ms` or
 * `Bytes` accepts durations or sizes, and a string whose name ends in `dir` or `File` is a local path. Settings then
 * behave the same in every plug-in.
 */
export function inferUnits(schema: JsonSchema): JsonSchema {
  const known = inferred.get(schema);
  if (known !== undefined) return known;
  // `walk` returns an object when given an object
  const result = walk(schema, '') as JsonSchema;
  inferred.set(schema, result);
  return result;
}

function walk(value: unknown, name: string): unknown {
  if (Array.isArray(value)) return value.map((item) => walk(item, name));
  if (typeof value !== 'object' || value === null) return value;
  const copy: Record<string, unknown> = {};
  for (const [keyword, inner] of Object.entries(value)) {
    if (keyword === 'properties' && typeof inner === 'object' && inner !== null)
      copy.properties = Object.fromEntries(Object.entries(inner).map(([key, property]) => [key, walk(property, key)]));
    else copy[keyword] = keyword === 'default' || keyword === 'enum' || keyword === 'const' ? inner : walk(inner, '');
  }
  const unit = unitOf(name);
  if (unit !== undefined && copy.unit === undefined && (copy.type === 'integer' || copy.type === 'number'))
    copy.unit = unit;
  if (copy.localPath === undefined && copy.type === 'string' && /(^d|D)ir$|(^f|F)ile$/.test(name))
    copy.localPath = true;
  return copy;
}

function unitOf(name: string): Unit | undefined {
  if (/(^ms|Ms)$/.test(name)) return 'ms';
  return /(^bytes|Bytes)$/.test(name) ? 'bytes' : undefined;
}
