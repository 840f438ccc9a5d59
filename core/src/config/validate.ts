import { Ajv, type ErrorObject, type ValidateFunction } from 'ajv';
import { errorMessage } from '../runtime/error-message.ts';
import { RobustError } from '../runtime/errors.ts';
import type { JsonSchema } from '../runtime/json-schema.ts';
import { type Draft, dotted, isObject, type Json, type Path } from './draft.ts';
import type { ConfigIssue } from './issue.ts';
import { pathFlaw } from './local-path.ts';
import { narrowSchema } from './narrow-schema.ts';
import { CORE_SCHEMA } from './schema.ts';
import { describeSchemaError, pathOf } from './schema-errors.ts';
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
    const { path, message, hint } = describeSchemaError(error, error.data);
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
  const subject = [...base, ...pathOf(error)];
  const printable = isSecret(draft, subject) ? undefined : (printableValue(draft, subject) ?? error.data);
  const { code, path, message, hint } = describeSchemaError(error, printable);
  const at = [...base, ...path];
  const origin =
    code === 'CONFIG_UNKNOWN_KEY' || error.keyword === 'propertyNames' ? draft.keyOrigin(at) : draft.origin(at);
  return { code, origin, path: dotted(at), message, ...(hint === undefined ? {} : { hint }) };
}
