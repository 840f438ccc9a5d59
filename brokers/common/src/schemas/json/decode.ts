import { isUtf8 } from 'node:buffer';
import { ValueBudget } from '../decoded.ts';
import { isObject, parseJson } from '../json-text.ts';
import type { DecodedValue } from '../value.ts';

/** A double holds 15 digits exactly. */
const LONG_NUMBER = /^(?=-?[\d.]{16,400}$)(-?\d+)(?:\.(\d+))?$/;
const LONG_DIGITS = /[\d.]{16,401}/g;

/** JSON describes itself, so a payload is decoded even if it breaks its schema. @throws if it is not JSON */
export function decodeJson(payload: Uint8Array): DecodedValue {
  if (!isUtf8(payload)) throw new Error('not JSON: it is not UTF-8');
  const budget = new ValueBudget();
  const text = Buffer.from(payload.buffer, payload.byteOffset, payload.length).toString();
  // a reviver makes parsing several times slower
  if ((text.match(LONG_DIGITS) ?? []).every(isExactFraction)) return withMaps(parseJson(text), budget);
  const revive = (_key: string, value: unknown, context?: { readonly source?: string }): unknown => {
    budget.spend();
    if (isObject(value)) return new Map(Object.entries(value));
    const [, whole, fraction] = (typeof value === 'number' && LONG_NUMBER.exec(context?.source ?? '')) || [];
    if (whole === undefined || (fraction !== undefined && `${value}` === context?.source)) return value;
    if (fraction === undefined) return BigInt(whole);
    return { kind: 'decimal', unscaled: BigInt(whole + fraction), scale: fraction.length };
  };
  return parseJson(text, revive) as DecodedValue; // `revive` has converted every value
}

function isExactFraction(digits: string): boolean {
  return digits.includes('.') && `${Number(digits)}` === digits;
}

function withMaps(json: unknown, budget: ValueBudget): DecodedValue {
  budget.spend();
  if (Array.isArray(json)) return json.map((item) => withMaps(item, budget));
  if (!isObject(json)) return json as DecodedValue; // the other JSON values are primitives
  const members = new Map<string, DecodedValue>();
  for (const name of Object.keys(json)) members.set(name, withMaps(json[name], budget));
  return members;
}
