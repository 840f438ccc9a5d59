import type { JsonSchema } from '../runtime/json-schema.ts';
import type { Config } from './config.ts';
import { childrenOf, type Draft, dotted, type Path, type Problem, pointer } from './draft.ts';
import type { ConfigIssue } from './issue.ts';
import { hasReference, isReference } from './references.ts';
import { CORE_SCHEMA } from './schema.ts';
import { isMarkedSecret, isSecretName } from './secrets.ts';

const URL_CREDENTIALS = /:\/\/([^/]*)@|[?&][\w-]*(?:key|token|secret|password|sig|signature)=([^&]*)/gi;

const NOT_EXPANDED: Problem = {
  message: 'the secret contains a reference to a variable, which was not expanded',
  hint: `Give the secret itself. Only the file expands \${NAME}; there, $\${NAME} keeps the text`,
};

/** The secrets that contain a reference in place of a value. */
export function findUnexpandedSecrets({ draft, engines, engineTemplates = [], brokers }: Config): ConfigIssue[] {
  const plugins = { engines, engineTemplates, brokers };
  const sections = Object.keys(draft.root).filter((key) => !key.startsWith('x-') && !Object.hasOwn(plugins, key));
  return [
    ...sections.flatMap((key) => issuesBelow(draft, [], CORE_SCHEMA, [key])),
    ...Object.entries(plugins).flatMap(([section, instances]) =>
      instances.flatMap(({ name, definition }) => issuesBelow(draft, [section, name], definition.configSchema, [])),
    ),
  ];
}

/** The texts that must not stay the stored password of `admin`. See stored/unexpanded-passwords.ts. */
export function unexpandedAdminPasswords({ draft, access }: Config): readonly string[] {
  return [...draft.unexpandedAdminPasswords, access.adminPassword ?? ''];
}

/** `schema` describes the value at `base`, and `inner` is relative to it. */
function issuesBelow(draft: Draft, base: Path, schema: JsonSchema, inner: Path): ConfigIssue[] {
  const path = [...base, ...inner];
  const value = draft.get(path) ?? null;
  if (typeof value !== 'string')
    return childrenOf(value).flatMap(([step]) => issuesBelow(draft, base, schema, [...inner, step]));
  if (!value.includes('$')) return [];
  const name = inner.findLast((step) => typeof step === 'string') ?? '';
  const isSecret = isSecretName(name) || isMarkedSecret(schema, inner);
  const problem = problemOf(draft, path, [...(isSecret ? [value] : []), ...credentialsIn(value)]);
  if (problem === undefined) return [];
  return [{ code: 'CONFIG_VALUE', origin: draft.origin(path), path: dotted(path), ...problem }];
}

function credentialsIn(url: string): string[] {
  if (!url.includes('://')) return [];
  return [...url.matchAll(URL_CREDENTIALS)].flatMap(
    ([, login = '', parameter]) => parameter ?? [login, ...login.split(':')],
  );
}

function problemOf(draft: Draft, path: Path, secrets: readonly string[]): Problem | undefined {
  if (secrets.length > 0 && draft.unbraced.some((one) => pointer(one) === pointer(path))) return NOT_EXPANDED;
  if (!secrets.some(hasReference)) return undefined;
  const expansion = draft.expansions.find((one) => pointer(one.path) === pointer(path));
  if (expansion === undefined) return NOT_EXPANDED;
  if (expansion.problem !== undefined) {
    const hint = `A secret needs a variable that has a value, written as \${NAME}`;
    const ofAdmin = '. Keep the reference, so that the node can replace this text if it is the stored password';
    return { ...expansion.problem, hint: dotted(path) === 'access.adminPassword' ? hint + ofAdmin : hint };
  }
  // the text is either escaped, or the value of a variable
  return !expansion.written.includes('$${') && secrets.some(isReference) ? NOT_EXPANDED : undefined;
}
