import type { JsonSchema } from '../runtime/json-schema.ts';
import { ambiguityHint, type Unit } from '../runtime/units.ts';
import { isObject } from './draft.ts';

/** Guesses the mistake behind a value whose type does not match the schema. */
export function mismatchHint(
  data: unknown,
  {
    type,
    unit,
    properties,
  }: { readonly type: unknown; readonly unit: Unit | undefined; readonly properties?: unknown },
): string | undefined {
  const types: readonly unknown[] = Array.isArray(type) ? type : [type];
  if (data === null) return 'Write a value or remove the line; in YAML ~ means null';
  if (types.includes('string') && (typeof data === 'number' || typeof data === 'boolean')) return 'Put it in quotes';
  if (data === true && types.includes('object')) return 'Write {} to turn it on with its defaults';
  if (typeof data !== 'string') return undefined;
  if (types.includes('integer') || types.includes('number')) return ambiguityHint(data, unit);
  if (!types.includes('object')) return undefined;
  if (/^\w+[:：]/.test(data)) return 'Write a colon and a space after the name';
  const names = isObject(properties) ? Object.keys(properties) : [];
  return names.length === 0 || names.length > 16 ? undefined : `Its settings are ${names.join(', ')}`;
}

/** Suggests `never` for one of its synonyms, if the setting accepts it. */
export function neverHint(data: unknown, { allowNever, unit, minimum }: JsonSchema): string | undefined {
  const takesNever = allowNever === true || (unit !== undefined && minimum === -1);
  const isSynonym = typeof data === 'string' && /^(for ?ever|infinit[ey]|inf|none|off)$/i.test(data.trim());
  return takesNever && isSynonym ? 'Did you mean never?' : undefined;
}

/** A hint for text that was parsed as a key by accident. */
export function accidentalKeyHint(key: string): string | undefined {
  if (/^\/[/*]/.test(key)) return 'Comments begin with #';
  // in `{bytes: 10,000}` the comma ends the value
  return /^[0-9]+$/.test(key) ? 'Write numbers without commas' : undefined;
}
