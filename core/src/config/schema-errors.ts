/** Turns an error of the schema validator into a message and a hint. */
import type { ErrorObject } from 'ajv';
import type { JsonSchema } from '../runtime/json-schema.ts';
import { didYouMean, suggest } from '../runtime/suggest.ts';
import { formatUnit, missingUnit, UNIT_EXAMPLES, type Unit } from '../runtime/units.ts';
import { isObject, type Path } from './draft.ts';
import { schemaFailureCause } from './formats.ts';
import type { ConfigCode } from './issue.ts';
import { pathFlaw } from './local-path.ts';
import { schemasAt } from './schemas-at.ts';

export interface DescribedError extends Wording {
  readonly code: ConfigCode;
  readonly path: Path;
}

interface Wording {
  readonly message: string;
  readonly hint?: string | undefined;
}

/** All that a message or a hint may say about the refused value. */
interface Given {
  /** The value in quotes, or words such as `a list`. */
  readonly name: string;
  /** Absent if it must not be quoted. */
  readonly value?: unknown;
}

const MAX_QUOTED_LENGTH = 60;

/** @param printable the value with any secrets in it masked, or `undefined` if all of it is a secret */
export function describeSchemaError(error: ErrorObject, printable: unknown): DescribedError {
  const path = pathOf(error);
  const schema: JsonSchema = isObject(error.parentSchema) ? error.parentSchema : {};
  const params: Record<string, unknown> = error.params;
  switch (error.keyword) {
    case 'additionalProperties': {
      const key = String(params.additionalProperty);
      const hint = didYouMean(key, settingsOf(schema));
      return { code: 'CONFIG_UNKNOWN_KEY', path: [...path, key], message: 'there is no such setting', hint };
    }
    case 'required': {
      const key = String(params.missingProperty);
      const other = isObject(error.data) ? suggest(key, Object.keys(error.data)) : undefined;
      const hint = other === undefined ? undefined : `Is ${other} a typo for it?`;
      return { code: 'CONFIG_MISSING', path: [...path, key], message: 'this setting is missing', hint };
    }
    case 'propertyNames': {
      const key = String(params.propertyName);
      const message = `the name ${quoted(key)} is not allowed here`;
      return { code: 'CONFIG_VALUE', path: [...path, key], message, hint: descriptionOf(schema.propertyNames) };
    }
    case 'type':
      return { code: 'CONFIG_TYPE', path, ...wrongType(error, schema, givenOf(printable, schema)) };
    default:
      return { code: 'CONFIG_VALUE', path, ...wrongValue(error, schema, givenOf(printable, schema)) };
  }
}

/**
 * The path of the refused value. ajv's pointers don't distinguish a list index from a numeric key. No map here has
 * numeric keys, so digits are an index.
 */
export function pathOf({ instancePath }: ErrorObject): Path {
  return instancePath
    .split('/')
    .slice(1)
    .map((step) => step.replaceAll('~1', '/').replaceAll('~0', '~'))
    .map((step) => (/^(0|[1-9][0-9]*)$/.test(step) ? Number(step) : step));
}

/**
 * The rule for quoting: a text or a number is quoted only where a single value belongs that is not a secret. A map or
 * list may contain a secret, and so may what stands in its place, such as `password:secret`.
 */
function givenOf(printable: unknown, schema: JsonSchema): Given {
  if (printable === undefined || schema.secret === true) return { name: 'the value' };
  if (Array.isArray(printable)) return { name: 'a list' };
  if (isObject(printable)) return { name: 'a map' };
  const types = schemasAt(schema, []).flatMap(({ type }) => type);
  const takesSingleValue = unitOf(schema) !== undefined || !(types.includes('object') || types.includes('array'));
  if (!takesSingleValue && typeof printable === 'string') return { name: 'text' };
  if (!takesSingleValue && typeof printable === 'number') return { name: 'a number' };
  return { name: quoted(printable), value: printable };
}

function quoted(value: unknown): string {
  const text = JSON.stringify(value);
  return text.length > MAX_QUOTED_LENGTH ? `${text.slice(0, MAX_QUOTED_LENGTH - 3)}...` : text;
}

/** A section that allows `never`, such as `retention`, also takes a duration. */
function unitOf({ unit, allowNever }: JsonSchema): Unit | undefined {
  if (unit === 'ms' || unit === 'bytes') return unit;
  return allowNever === true ? 'ms' : undefined;
}

const TYPE_NAMES: Readonly<Record<string, string>> = {
  integer: 'a whole number',
  number: 'a number',
  string: 'a string',
  boolean: 'true or false',
  object: 'a map of settings',
  array: 'a list',
  null: 'empty',
};

/** For text in place of one of these types. */
const HOW_TO_WRITE: Readonly<Record<string, string>> = {
  object: 'Write a space after each colon',
  array: 'Put its items in [brackets]',
};

function wrongType({ params, data }: ErrorObject, schema: JsonSchema, given: Given): Wording {
  const unit = unitOf(schema);
  const missing = unit && missingUnit(unit, String(given.value));
  if (missing) return { message: missing };
  const types = [params.type].flat().map(String);
  const wanted =
    unit !== undefined && unit === schema.unit
      ? UNIT_EXAMPLES[unit]
      : types.map((type) => TYPE_NAMES[type] ?? type).join(' or ');
  const message = `${given.name} is not ${wanted}`;
  if (data === true && types.includes('object')) return { message, hint: 'Write {} to turn it on with its defaults' };
  const how = typeof data === 'string' && unit === undefined && types.map((type) => HOW_TO_WRITE[type]).find(Boolean);
  return { message, hint: [how, ...acceptedValues(schema)].filter(Boolean).join('. ') || undefined };
}

/** What a setting accepts, beyond the name of its type. */
function acceptedValues(schema: JsonSchema): string[] {
  if (Array.isArray(schema.enum)) return [`Write one of ${choicesOf(schema).join(', ')}`];
  const names = settingsOf(schema);
  const takesNever = schema.allowNever === true || (schema.unit !== undefined && schema.minimum === -1);
  return [
    names.length > 0 && names.length <= 16 && `Its settings are ${names.join(', ')}`,
    takesNever && 'For no limit, write never',
    schema.type === 'string' && 'Write it as text in quotes',
  ].filter((hint) => hint !== false);
}

function wrongValue({ keyword, params, data, message }: ErrorObject, schema: JsonSchema, given: Given): Wording {
  switch (keyword) {
    case 'enum': {
      const choices = choicesOf(schema);
      const meant = typeof data === 'string' ? suggest(data, choices) : undefined;
      return { message: `${given.name} is not one of ${choices.join(', ')}`, hint: meant && `Did you mean ${meant}?` };
    }
    case 'localPath': {
      const flaw = pathFlaw(String(data));
      const hint = flaw?.hint.replace(`./${data}`, () => `./${given.value ?? 'PATH'}`);
      return { message: `${given.name} ${flaw?.message}`, hint };
    }
    case 'minimum':
    case 'exclusiveMinimum':
      return outOfRange(schema, given, 'must be at least', params.limit);
    case 'maximum':
    case 'exclusiveMaximum':
      return outOfRange(schema, given, 'must be at most', params.limit);
    default: {
      const isAboutText = keyword === 'pattern' || keyword === 'minLength';
      const cause = isAboutText ? schemaFailureCause(schema.format, String(data)) : undefined;
      return {
        message: `${given.name} ${cause?.message ?? message ?? 'is not allowed'}`,
        hint: cause?.hint ?? descriptionOf(schema),
      };
    }
  }
}

function outOfRange(schema: JsonSchema, { name, value }: Given, words: string, limit: unknown): Wording {
  const unit = unitOf(schema);
  const text = (number: unknown): string =>
    unit !== undefined && typeof number === 'number' ? formatUnit(unit, number) : String(number);
  return { message: `${value === undefined ? name : `is ${text(value)},`} ${words} ${text(limit)}` };
}

function settingsOf({ properties }: JsonSchema): string[] {
  return isObject(properties) ? Object.keys(properties) : [];
}

function choicesOf(schema: JsonSchema): string[] {
  return Array.isArray(schema.enum) ? schema.enum.filter((one) => one !== null).map(String) : [];
}

function descriptionOf(schema: unknown): string | undefined {
  return isObject(schema) && typeof schema.description === 'string' ? schema.description : undefined;
}
