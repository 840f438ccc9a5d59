/**
 * Replaces keywords for which ajv rejects valid documents: its `multipleOf` fails on 600000.19 for 0.01, and its
 * comparison fails on a property named `valueOf` or `toString`.
 */
import { type FuncKeywordDefinition, str } from 'ajv';
import { normalJson } from '../json-text.ts';

/** Tolerance for the quotient: producers compute with doubles, and send 0.30000000000000004. */
const TOLERANCE = 1e-9;

export const KEYWORDS: readonly (FuncKeywordDefinition & { readonly keyword: string })[] = [
  {
    keyword: 'multipleOf',
    type: 'number',
    schemaType: 'number',
    errors: false,
    error: { message: ({ schemaCode }) => str`must be multiple of ${schemaCode}` },
    compile: (step: number) => (value: number) => isMultiple(value, step),
  },
  {
    keyword: 'const',
    errors: false,
    error: { message: 'must be equal to constant' },
    compile: (only: unknown) => isAmong([only]),
  },
  {
    keyword: 'enum',
    schemaType: 'array',
    errors: false,
    error: { message: 'must be equal to one of the allowed values' },
    compile: isAmong,
  },
  {
    keyword: 'uniqueItems',
    type: 'array',
    schemaType: 'boolean',
    errors: false,
    error: { message: 'must NOT have duplicate items' },
    compile: (isEnabled: boolean) => (items: readonly unknown[]) => !isEnabled || areUnique(items),
  },
];

function isMultiple(value: number, step: number): boolean {
  if (Number.isSafeInteger(value) && Number.isSafeInteger(step)) return value % step === 0;
  const quotient = value / step;
  // the value, the step and the quotient were each rounded once
  return Math.abs(Math.round(quotient) - quotient) <= Math.max(TOLERANCE, 2 * Number.EPSILON * Math.abs(quotient));
}

function isAmong(allowed: readonly unknown[]): (value: unknown) => boolean {
  const plain = new Set(allowed);
  const nested = new Set(allowed.filter(isNested).map(normalJson));
  return (value) => (isNested(value) ? nested.size > 0 && nested.has(normalJson(value)) : plain.has(value));
}

function areUnique(items: readonly unknown[]): boolean {
  const plain = new Set(items.filter((item) => !isNested(item)));
  return plain.size + new Set(items.filter(isNested).map(normalJson)).size === items.length;
}

function isNested(value: unknown): boolean {
  return typeof value === 'object' && value !== null;
}
