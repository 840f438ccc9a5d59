import { Ajv, type ErrorObject, type ValidateFunction } from 'ajv';
import { errorMessage } from '../runtime/error-message.ts';
import { RobustError } from '../runtime/errors.ts';
import type { JsonSchema } from '../runtime/json-schema.ts';
import { didYouMean, suggest } from '../runtime/suggest.ts';
import { formatUnit, missingUnit, UNIT_EXAMPLES, type Unit } from '../runtime/units.ts';
import { type Draft, dotted, isObject, type Json, type Path } from './draft.ts';
import { schemaFailureCause } from './formats.ts';
import type { ConfigCode, ConfigIssue } from './issue.ts';
import { pathFlaw } from './local-path.ts';
import { narrowSchema } from './narrow-schema.ts';
import { CORE_SCHEMA } from './schema.ts';
import { isSecret, printableValue } from './secrets.ts';
import { applyTypes } from './typed-values.ts';

/**
 * Validates the part of a draft at `path` against a schema. Converts strings to their types, fills in defaults, and
 * returns one issue, with its location, for each problem.
 */
export function validatePart(draft: Draft, path: Path, schema: JsonSchema): ConfigIssue[] {
  const part = draft.get(path);
  if (part === undefined) return [];
  const source = schema === CORE_SCHEMA && draft.schemas.length === 0 ? 'typed' : 'settings';
  draft.schemas.push({ base: path, schema });
  // Compiling the whole core schema takes a seventh of a node's start, and only the hints in errors need all of it.
  // A plug-in's schema is always compiled whole, which also checks it.
  const whole = schema === CORE_SCHEMA ? compiled.get(schema) : compile(schema);
  const set = (inner: Path, value: Json): void => {
    const at = [...path, ...inner];
    const parent = draft.get(at.slice(0, -1));
    const key = at.at(-1);
    // replace in place, so that the draft keeps the value's origin
    if (isObject(value)) draft.set(at, value, draft.origin(at));
    else if (Array.isArray(parent)) parent[Number(key)] = value;
    else if (isObject(parent) && key !== undefined) parent[String(key)] = value;
  };
  applyTypes(schema, part, set, source);
  // the shared instance would keep every narrowed schema
  if (whole === undefined && createAjv().compile(narrowSchema(schema, part))(part)) return [];
  const validate = whole ?? compile(schema);
  if (validate(part)) return [];
  return mostRelevant(validate.errors ?? []).map((error) => toIssue(draft, path, error));
}

/**
 * The maximum number of errors reported. A request body can contain a huge number of errors, and each takes time to
 * describe.
 */
const MAX_REPORTED = 100;

/** Like `validatePart`, for plain data such as a request body. Converts strings to their types in place. */
export function validateData(data: Json, schema: JsonSchema): { readonly path: string; readonly message: string }[] {
  const validate = compile(schema);
  const set = (inner: Path, value: Json): void => {
    const last = inner.at(-1);
    let at: Json | undefined = data;
    for (const step of inner.slice(0, -1))
      at = Array.isArray(at) ? at[Number(step)] : isObject(at) ? at[step] : undefined;
    if (Array.isArray(at)) at[Number(last)] = value;
    else if (isObject(at) && last !== undefined) at[String(last)] = value;
  };
  applyTypes(schema, data, set, 'request');
  if (validate(data)) return [];
  return mostRelevant(validate.errors?.slice(0, MAX_REPORTED) ?? []).map((error) => {
    const { path, message, hint } = describe(error);
    return { path: dotted(path), message: hint === undefined ? message : `${message}. ${hint}` };
  });
}

const compiled: WeakMap<JsonSchema, ValidateFunction> = new WeakMap();

/** @throws PLUGIN_INVALID if the schema itself is invalid. Core's schemas are valid, so it must be a plug-in's. */
export function compile(schema: JsonSchema): ValidateFunction {
  const known = compiled.get(schema);
  if (known !== undefined) return known;
  let validate: ValidateFunction;
  try {
    sharedAjv ??= createAjv();
    validate = sharedAjv.compile(schema);
  } catch (error) {
    const reason = errorMessage(error);
    throw new RobustError('PLUGIN_INVALID', `configSchema is not a valid JSON Schema (draft-07): ${reason}`, {
      cause: error,
    });
  }
  compiled.set(schema, validate);
  return validate;
}

let sharedAjv: Ajv | undefined;

/**
 * Tuned for fast startup. Schemas are not validated against the meta-schema, since compiling them also finds their
 * errors.
 */
function createAjv(): Ajv {
  const ajv = new Ajv({
    allErrors: true,
    verbose: true,
    useDefaults: true,
    validateFormats: false,
    strictTypes: false,
    strictTuples: false,
    strictRequired: false,
    meta: false,
    validateSchema: false,
    addUsedSchema: false,
    code: { optimize: false },
    logger: false,
  });
  ajv.addKeyword({ keyword: 'unit', schemaType: 'string' });
  ajv.addKeyword({ keyword: 'allowNever', schemaType: 'boolean' });
  ajv.addKeyword({ keyword: 'secret', schemaType: 'boolean' });
  ajv.addKeyword({
    keyword: 'localPath',
    schemaType: 'boolean',
    type: 'string',
    validate: (local: boolean, text: string) => !local || pathFlaw(text) === undefined,
  });
  // for docs and `config init`
  ajv.addVocabulary(['example', 'markdownDescription']);
  return ajv;
}

/**
 * Drops redundant errors: those of a union's branches (the union's own error is kept), and those of `if`, which repeat
 * `then`.
 */
function mostRelevant(errors: readonly ErrorObject[]): ErrorObject[] {
  const choices = errors.filter((error) => error.keyword === 'anyOf' || error.keyword === 'oneOf');
  const relevant = errors.filter(
    (error) =>
      error.keyword !== 'if' &&
      error.propertyName === undefined &&
      !choices.some((choice) => choice !== error && error.schemaPath.startsWith(`${choice.schemaPath}/`)),
  );
  return relevant.length === 0 ? [...errors] : relevant;
}

function toIssue(draft: Draft, base: Path, error: ErrorObject): ConfigIssue {
  const subject = [...base, ...parsePointer(error.instancePath)];
  const { code, path, message, hint } = describe(error, printableValue(draft, subject), isSecret(draft, subject));
  const at = [...base, ...path];
  const origin =
    code === 'CONFIG_UNKNOWN_KEY' || error.keyword === 'propertyNames' ? draft.keyOrigin(at) : draft.origin(at);
  return { code, origin, path: dotted(at), message, ...(hint === undefined ? {} : { hint }) };
}

interface DescribedError {
  readonly code: ConfigCode;
  readonly path: Path;
  readonly message: string;
  readonly hint: string | undefined;
}

const TURN_ON_HINT = 'Write {} to turn it on with its defaults';
const HOW_TO_WRITE: Readonly<Record<string, string>> = {
  object: 'Write a space after each colon',
  array: 'Put its items in [brackets]',
};

/** `printable` is the form of the value that is safe to quote. */
function describe(error: ErrorObject, printable: unknown = error.data, isHidden = false): DescribedError {
  const path = parsePointer(error.instancePath);
  const schema: Record<string, unknown> = isObject(error.parentSchema) ? error.parentSchema : {};
  const unit = schema.unit === 'ms' || schema.unit === 'bytes' ? schema.unit : undefined;
  const params: Record<string, unknown> = error.params;
  const given = isHidden || schema.secret === true ? 'the value' : show(printable);
  switch (error.keyword) {
    case 'additionalProperties': {
      const key = String(params.additionalProperty);
      const known = isObject(schema.properties) ? Object.keys(schema.properties) : [];
      return {
        code: 'CONFIG_UNKNOWN_KEY',
        path: [...path, key],
        message: 'there is no such setting',
        hint: didYouMean(key, known),
      };
    }
    case 'required': {
      const key = String(params.missingProperty);
      const other = isObject(error.data) ? suggest(key, Object.keys(error.data)) : undefined;
      return {
        code: 'CONFIG_MISSING',
        path: [...path, key],
        message: 'this setting is missing',
        hint: other === undefined ? undefined : `Is ${other} a typo for it?`,
      };
    }
    case 'type': {
      // `retention` is a section that takes a duration too
      const wanted = unit ?? (schema.allowNever === true ? 'ms' : undefined);
      const missing = wanted && missingUnit(wanted, given.replaceAll('"', ''));
      if (missing) return { code: 'CONFIG_TYPE', path, message: missing, hint: undefined };
      const types = [params.type].flat();
      // text in place of a map or a list may be `password:secret` or a secret item, so it is not quoted
      const how = types.map((type) => HOW_TO_WRITE[String(type)]).find(Boolean);
      if (how !== undefined && wanted === undefined && typeof error.data === 'string') {
        const hint = [how, acceptedValues(schema)].filter(Boolean).join('. ');
        return { code: 'CONFIG_TYPE', path, message: `text is not ${typeName(params.type)}`, hint };
      }
      return {
        code: 'CONFIG_TYPE',
        path,
        message: `${given} is not ${unit === undefined ? typeName(params.type) : UNIT_EXAMPLES[unit]}`,
        hint: error.data === true && types.includes('object') ? TURN_ON_HINT : acceptedValues(schema),
      };
    }
    case 'enum': {
      const allowed = Array.isArray(params.allowedValues)
        ? params.allowedValues.filter((value) => value !== null).map(String)
        : [];
      return {
        code: 'CONFIG_VALUE',
        path,
        message: `${given} is not one of ${allowed.join(', ')}`,
        hint: typeof error.data === 'string' ? closeMatchHint(error.data, allowed) : undefined,
      };
    }
    case 'localPath': {
      const { message = '', hint } = pathFlaw(String(error.data)) ?? {};
      const shownHint = hint?.replace(String(error.data), () => String(printable));
      return { code: 'CONFIG_VALUE', path, message: `${given} ${message}`, hint: shownHint };
    }
    case 'minimum':
    case 'exclusiveMinimum':
      return describeOutOfRange(path, printable, 'must be at least', params.limit, unit);
    case 'maximum':
    case 'exclusiveMaximum':
      return describeOutOfRange(path, printable, 'must be at most', params.limit, unit);
    case 'propertyNames':
      return {
        code: 'CONFIG_VALUE',
        path: [...path, String(params.propertyName)],
        message: `the name ${show(params.propertyName)} is not allowed here`,
        hint:
          isObject(schema.propertyNames) && typeof schema.propertyNames.description === 'string'
            ? schema.propertyNames.description
            : undefined,
      };
    default: {
      const isAboutText = error.keyword === 'pattern' || error.keyword === 'minLength';
      const cause = isAboutText ? schemaFailureCause(schema.format, String(error.data)) : undefined;
      return {
        code: 'CONFIG_VALUE',
        path,
        message: `${given} ${cause?.message ?? error.message ?? 'is not allowed'}`,
        hint: cause?.hint ?? (typeof schema.description === 'string' ? schema.description : undefined),
      };
    }
  }
}

function closeMatchHint(given: string, allowed: readonly string[]): string | undefined {
  const hint = didYouMean(given, allowed);
  return hint?.startsWith('Did') ? hint : undefined;
}

function describeOutOfRange(
  path: Path,
  data: unknown,
  words: string,
  limit: unknown,
  unit: Unit | undefined,
): DescribedError {
  const text = (value: unknown): string =>
    unit !== undefined && typeof value === 'number' ? formatUnit(unit, value) : String(value);
  return { code: 'CONFIG_VALUE', path, message: `is ${text(data)}, ${words} ${text(limit)}`, hint: undefined };
}

/**
 * ajv's pointers don't distinguish a list index from a numeric key. No map here has numeric keys, so digits are an
 * index.
 */
function parsePointer(text: string): (string | number)[] {
  return text
    .split('/')
    .slice(1)
    .map((step) => step.replaceAll('~1', '/').replaceAll('~0', '~'))
    .map((step) => (/^(0|[1-9][0-9]*)$/.test(step) ? Number(step) : step));
}

/** What a setting accepts, beyond the name of its type. */
function acceptedValues(schema: Record<string, unknown>): string | undefined {
  if (Array.isArray(schema.enum)) return `Write one of ${schema.enum.filter((one) => one !== null).join(', ')}`;
  const names = isObject(schema.properties) ? Object.keys(schema.properties) : [];
  const takesNever = schema.allowNever === true || (schema.unit !== undefined && schema.minimum === -1);
  const hints = [
    names.length > 0 && names.length <= 16 && `Its settings are ${names.join(', ')}`,
    takesNever && 'For no limit, write never',
    schema.type === 'string' && 'Write it as text in quotes',
  ];
  return hints.filter(Boolean).join('. ') || undefined;
}

/** A map or list is never quoted, because it may contain a secret. */
function show(value: unknown): string {
  if (Array.isArray(value)) return 'a list';
  if (isObject(value)) return 'a map';
  const text = JSON.stringify(value) ?? String(value);
  return text.length > 60 ? `${text.slice(0, 57)}...` : text;
}

function typeName(type: unknown): string {
  const names: Readonly<Record<string, string>> = {
    integer: 'a whole number',
    number: 'a number',
    string: 'a string',
    boolean: 'true or false',
    object: 'a map of settings',
    array: 'a list',
    null: 'empty',
  };
  const types = Array.isArray(type) ? type : [type];
  return types.map((name) => names[String(name)] ?? String(name)).join(' or ');
}
