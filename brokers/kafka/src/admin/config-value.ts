/** Kafka's protocol carries config values as strings, each with one of these types. */
export const CONFIG_TYPES = { boolean: 1, string: 2, int: 3, short: 4, long: 5, double: 6, list: 7 } as const;
export type ConfigType = keyof typeof CONFIG_TYPES;

/** What Kafka's tools send for "never" and "no limit". */
export const LONG_MAX = '9223372036854775807';
const MAX_VALUES = { int: 2n ** 31n - 1n, long: 2n ** 63n - 1n } as const;

/** Parses an integer and caps it at the largest safe integer. @returns the number, or an error message */
export function parseInteger(type: 'int' | 'long', text: string, min: number): number | string {
  const isInteger = /^[+-]?\d{1,19}$/.test(text);
  const value = isInteger ? BigInt(text) : 0n;
  if (!isInteger || value < BigInt(min) || value > MAX_VALUES[type])
    return `expected a whole number of at least ${min}`;
  return value > BigInt(Number.MAX_SAFE_INTEGER) ? Number.MAX_SAFE_INTEGER : Number(value);
}

/** The inverse of `parseInteger`. */
export function formatInteger(value: number): string {
  return value === Number.MAX_SAFE_INTEGER ? LONG_MAX : String(value);
}

export function listFrom(text: string): readonly string[] {
  const parts = text.split(',').map((part) => part.trim());
  return [...new Set(parts)].filter((part) => part !== '');
}
