/**
 * Human-readable durations and sizes: `10m`, `1h30m`, `128MiB`. A schema enables them with the keyword `unit` (`'ms'`
 * or `'bytes'`) next to `type: integer`. The configuration may then contain such a string. {@link missingUnit} says
 * where a plain number is enough.
 */

export type Unit = 'ms' | 'bytes';

type UnitDefinition = readonly [name: string, factor: number, words: string];

/**
 * Each entry's `words` is a lower-case regular expression that is matched case-insensitively. The exception is `m` for
 * minutes, since `M` could mean months.
 */
const DURATIONS: readonly UnitDefinition[] = [
  ['w', 604_800_000, 'w|weeks?'],
  ['d', 86_400_000, 'd|days?'],
  ['h', 3_600_000, 'h|hrs?|hours?'],
  ['m', 60_000, 'm|mins?|minutes?'],
  ['s', 1000, 's|secs?|seconds?'],
  ['ms', 1, 'ms|msecs?|millis|milliseconds?'],
];

/** A size may leave out its B: 1G is 1GB, 1Gi is 1GiB. */
const SIZES: readonly UnitDefinition[] = [
  ['TiB', 2 ** 40, 'tib?'],
  ['GiB', 2 ** 30, 'gib?'],
  ['MiB', 2 ** 20, 'mib?'],
  ['KiB', 2 ** 10, 'kib?'],
  ['TB', 1e12, 'tb?'],
  ['GB', 1e9, 'gb?'],
  ['MB', 1e6, 'mb?'],
  ['kB', 1e3, 'kb?'],
  ['B', 1, 'b|bytes?'],
];

const INTEGER = '[0-9]+(?:_[0-9]+)*';
const AMOUNT = `${INTEGER}(?:\\.[0-9]+)?`;
const DURATION = `(${AMOUNT}) *(${DURATIONS.map(anyCase).join('|')})(?![A-Za-z])`;
const LARGEST_SIZE_FIRST = SIZES.toSorted(([, a], [, b]) => b - a);
const SIZE = `(${AMOUNT}) *(${SIZES.map(anyCase).join('|')})`;

/** The strings accepted for each unit, as regular expressions that editors understand. */
export const UNIT_PATTERNS: Readonly<Record<Unit, string>> = {
  ms: `^ *(${INTEGER}|${anyCase('never|unlimited')}|${DURATION}( *${DURATION})*) *$`,
  bytes: `^ *(${INTEGER}|${anyCase('never|unlimited')}|${SIZE}) *$`,
};

export const UNIT_EXAMPLES: Readonly<Record<Unit, string>> = {
  ms: 'a duration such as 500ms, 10s, 1h30m or 7d',
  bytes: 'a size such as 64KiB, 128MiB or 10GB',
};

/** Below this, a plain number may well have been meant as megabytes or gigabytes. */
const SMALL_SIZE = 2 ** 20;
/** Below this, a plain retention may well have been meant as days. */
const SMALL_RETENTION_MS = 10_000;

/**
 * The number of milliseconds or bytes, or undefined if the text is invalid. `never` and `unlimited` are -1.
 * @param name as for {@link missingUnit}
 */
export function parseUnit(unit: Unit, given: string, name = ''): number | undefined {
  if (given.length > 64 || missingUnit(unit, given, name) !== undefined) return undefined;
  // normalize Unicode spaces and digits
  const text = given.normalize('NFKC').trim();
  const plain = parseNumber(text);
  if (plain !== undefined) return Number.isSafeInteger(plain) && !text.includes('.') ? plain : undefined;
  if (!new RegExp(UNIT_PATTERNS[unit]).test(text)) return undefined;
  if (/^[a-z]/i.test(text)) return -1;
  const [part, measures] = unit === 'ms' ? [DURATION, DURATIONS] : [SIZE, SIZES];
  let total = 0;
  for (const [, amount = '', word = ''] of text.matchAll(new RegExp(part, 'g'))) {
    const factor = measures.find((measure) => new RegExp(`^(${anyCase(measure)})$`).test(word))?.[1] ?? Number.NaN;
    total += Number(amount.replaceAll('_', '')) * factor;
  }
  return safeIntegerOrUndefined(Math.round(total));
}

/**
 * Says why a plain number is refused, if it is. A duration above 0 needs its unit, and so does a small size, unless the
 * name of the setting or flag has the unit. A small retention always does, because it deletes records.
 */
export function missingUnit(unit: Unit, given: string, name = ''): string | undefined {
  const value = parseNumber(given.normalize('NFKC').trim()) ?? 0;
  const isNamed = (unit === 'ms' ? /(\bms|Ms)$/ : /(?<!retention.)\bbytes\b|Bytes/).test(name);
  const isSmallRetention = name.endsWith('retention.ms') && value < SMALL_RETENTION_MS;
  if (value <= 0 || (isNamed && !isSmallRetention) || (unit === 'bytes' && value >= SMALL_SIZE)) return undefined;
  const choices = unit === 'ms' ? `d for days, or ${value}ms for milliseconds` : `GiB, or ${value}B for bytes`;
  return `${value} has no unit. Write ${value}${choices}`;
}

/** `4`, `-1`, `0.5`, `1_000`. */
export function parseNumber(text: string): number | undefined {
  return new RegExp(`^[-+]?${AMOUNT}$`).test(text) ? Number(text.replaceAll('_', '')) : undefined;
}

/** The shortest exact form, for messages and `config print`: 5400000 is `1h30m`, 134217728 is `128MiB`. */
export function formatUnit(unit: Unit, value: number): string {
  if (value === -1 || value === Number.MAX_SAFE_INTEGER) return unit === 'ms' ? 'never' : 'unlimited';
  if (value === 0 || !Number.isSafeInteger(value) || value < 0) return String(value);
  return unit === 'ms' ? formatDuration(value) : formatSize(value);
}

/** Makes a pattern case-insensitive, since patterns for editors cannot have flags. */
function anyCase(of: string | UnitDefinition): string {
  const words = typeof of === 'string' ? of : of[2];
  return words
    .split('|')
    .map((word) => (word === 'm' ? word : word.replace(/[a-z]/g, (letter) => `[${letter}${letter.toUpperCase()}]`)))
    .join('|');
}

function safeIntegerOrUndefined(value: number): number | undefined {
  return Number.isSafeInteger(value) ? value : undefined;
}

function formatDuration(value: number): string {
  let rest = value;
  let text = '';
  for (const [name, factor] of DURATIONS) {
    // most people expect a retention of 7d, not 1w
    if (name === 'w' || rest < factor) continue;
    text += `${Math.floor(rest / factor)}${name}`;
    rest %= factor;
  }
  return text;
}

function formatSize(value: number): string {
  const [name, factor] = LARGEST_SIZE_FIRST.find(([, size]) => value % size === 0) ?? ['B', 1];
  return `${value / factor}${name}`;
}
