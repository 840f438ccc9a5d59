/** Builds and prints decoded values. */
import { PayloadMismatch } from './format.ts';
import { SCHEMA_LIMITS } from './schema.ts';
import type { DecodedValue, LogicalValue } from './value.ts';

const NANOS_PER_SECOND = 1_000_000_000n;
const DAY_MS = 86_400_000;
/** Printing a number takes more than linear time, and a schema can declare any scale. */
const MAX_DECIMAL_BYTES = 64;
const MAX_DECIMAL_SCALE = 200;

/** Counts the values of one payload, because a few bytes can stand for many values. */
export class ValueBudget {
  #left: number = SCHEMA_LIMITS.decodedValues;

  /** @throws PayloadMismatch */
  spend(): void {
    if (--this.#left < 0) throw new PayloadMismatch(`more than ${SCHEMA_LIMITS.decodedValues} values`);
  }
}

/** Reads a big-endian number in two's complement. Returns the bytes if it is implausibly large. */
export function decimalOf(bytes: Uint8Array, scale: number): DecodedValue {
  if (bytes.length > MAX_DECIMAL_BYTES || !Number.isInteger(scale) || scale < 0 || scale > MAX_DECIMAL_SCALE)
    return bytes;
  const unsigned = bytes.reduce((sum, byte) => (sum << 8n) | BigInt(byte), 0n);
  return { kind: 'decimal', unscaled: BigInt.asIntN(8 * bytes.length, unsigned), scale };
}

/** Numbers keep every digit, bytes become Base64, and times ISO 8601. Stops after `maxCharacters`. */
export function printJson(root: DecodedValue, maxCharacters: number): { json: string; isTruncated: boolean } {
  let json = '';
  const printAll = <Item>(open: string, items: Iterable<Item>, printItem: (item: Item) => void, close: string) => {
    json += open;
    let separator = '';
    for (const item of items) {
      if (json.length > maxCharacters) return;
      json += separator;
      separator = ',';
      printItem(item);
    }
    json += close;
  };
  const printMember = ([name, member]: [string, DecodedValue]): void => {
    json += `${JSON.stringify(name)}:`;
    print(member);
  };
  const print = (value: DecodedValue): void => {
    if (typeof value === 'bigint') json += value;
    else if (typeof value === 'number' && !Number.isFinite(value)) json += `"${value}"`;
    else if (typeof value !== 'object' || value === null) json += JSON.stringify(value);
    else if (value instanceof Uint8Array) json += `"${Buffer.from(value).toString('base64')}"`;
    else if (value instanceof Map) printAll('{', value, printMember, '}');
    else if (Array.isArray(value)) printAll('[', value, print, ']');
    else json += printLogical(value);
  };
  print(root);
  return { json: json.slice(0, maxCharacters), isTruncated: json.length > maxCharacters };
}

/** A time that no calendar covers is printed as its number. */
function printLogical(value: LogicalValue): string {
  switch (value.kind) {
    case 'float':
      return printFloat(value.value);
    case 'decimal':
      return withPoint(value.unscaled, value.scale);
    case 'duration':
      return `"${withPoint(value.nanos, 9).replace(/\.?0+$/, '')}s"`;
    case 'date': {
      const text: string | null = new Date(value.days * DAY_MS).toJSON();
      return text === null ? `${value.days}` : `"${text.slice(0, text.indexOf('T'))}"`;
    }
    case 'timestamp': {
      const fraction = ((value.nanos % NANOS_PER_SECOND) + NANOS_PER_SECOND) % NANOS_PER_SECOND;
      const text: string | null = new Date(Number((value.nanos - fraction) / 1_000_000n)).toJSON();
      if (text === null) return `"${withPoint(value.nanos, 9)}s after 1970"`;
      const digits = `.${`${fraction}`.padStart(9, '0')}`.replace(/\.?(000)+$/, '');
      return `"${text.slice(0, -5)}${digits}${value.isLocal ? '' : 'Z'}"`;
    }
  }
}

/** The fewest digits that identify the 32-bit number: 0.1, not 0.10000000149011612. */
function printFloat(value: number): string {
  if (!Number.isFinite(value)) return `"${value}"`;
  for (let digits = 1; ; digits++) {
    const short = Number(value.toPrecision(digits));
    if (Math.fround(short) === value) return `${short}`;
  }
}

function withPoint(unscaled: bigint, scale: number): string {
  if (scale === 0) return `${unscaled}`;
  const digits = `${unscaled < 0n ? -unscaled : unscaled}`.padStart(scale + 1, '0');
  return `${unscaled < 0n ? '-' : ''}${digits.slice(0, -scale)}.${digits.slice(-scale)}`;
}
