/** `${NAME}` and `${NAME:-default}` in the values of a configuration file. */
import { childrenOf, type Draft, type Expansion, type Json, type Path, type Problem, valueIssue } from './draft.ts';
import type { ConfigIssue } from './issue.ts';

export type Environment = Readonly<Record<string, string | undefined>>;

/** The first group is the escape. One level of braces may be inside, for defaults such as `${B}` or `a/{key}`. */
export const REFERENCE: RegExp = /(\$?)\$\{((?:[^{}\n]|\{[^{}\n]*\})*)\}/g;
const WITHOUT_BRACES = /^\$([A-Za-z_][A-Za-z0-9_]*)$/;
const NAME_AND_DEFAULT = /^([A-Za-z_][A-Za-z0-9_]*)(?::-(.*))?$/;

/** Names of settings and variables that hold a secret, whether or not a schema says so. */
const SECRET_NAME = /passw|passphrase|secret|credential|(token|key|pass|pwd?)$/i;
const URL_WITH_SECRET = /:\/\/.*[@?]/s;

/**
 * Expands the values that came from the file. It runs after parsing, so a variable cannot change the structure of the
 * configuration; the schema later turns text into numbers and booleans. A reference that cannot be expanded stays as
 * written.
 */
export function expandVariables(draft: Draft, env: Environment): void {
  const visit = (path: Path, value: Json): void => {
    for (const [step, inner] of childrenOf(value)) visit([...path, step], inner);
    if (typeof value !== 'string') return;
    const origin = draft.exactOrigin(path);
    if (origin.kind !== 'file') return;
    const [, name] = WITHOUT_BRACES.exec(value) ?? [];
    if (name !== undefined && lookUp(env, name) !== undefined) draft.unbraced.push(path);
    if (value.search(REFERENCE) < 0) return;
    const expansion = expand(path, value, env);
    draft.set(path, expansion.value, origin);
    draft.expansions.push(expansion);
  };
  // anchors under x- are expanded where an alias uses them
  for (const [key, value] of Object.entries(draft.root)) if (!key.startsWith('x-')) visit([key], value);
}

/** The references that could not be expanded, except in brokers that are disabled. */
export function variableIssues(draft: Draft): ConfigIssue[] {
  return draft.expansions.flatMap(({ path, problem }): ConfigIssue[] =>
    problem === undefined || isDisabled(draft, path) ? [] : [valueIssue(draft, path, problem.message, problem.hint)],
  );
}

/**
 * Warns about values of the form `$NAME`, without braces. They are valid as literal strings, so even the `check`
 * command only warns.
 */
export function variableWarnings(draft: Draft): ConfigIssue[] {
  return draft.unbraced
    .filter((path) => !isDisabled(draft, path))
    .map((path) => valueIssue(draft, path, NEEDS_BRACES.message, NEEDS_BRACES.hint));
}

function isDisabled(draft: Draft, [section, name = '']: Path): boolean {
  return section === 'brokers' && draft.get([section, name, 'enabled']) === false;
}

/**
 * Adds the unexpanded references to `issues`, replacing other issues at the same path. A value that is invalid because
 * its variable is unset is therefore reported once, with that cause.
 */
export function withVariableIssues(draft: Draft, issues: readonly ConfigIssue[]): ConfigIssue[] {
  const unexpanded = variableIssues(draft);
  return [...unexpanded, ...issues.filter((issue) => !unexpanded.some(({ path }) => path === issue.path))];
}

/** The names of the variables that `value` refers to, at any depth. */
export function referencesIn(value: Json): string[] {
  if (typeof value !== 'string') return childrenOf(value).flatMap(([, inner]) => referencesIn(inner));
  return expand([], value, {}).names.slice();
}

export function expand(path: Path, written: string, env: Environment): Expansion {
  const names: string[] = [];
  const problems: Problem[] = [];
  const replace = (text: string): string =>
    text.replace(REFERENCE, (reference: string, escaped: string, inner: string) => {
      if (escaped !== '') return reference.slice(1);
      const [, name, fallback] = NAME_AND_DEFAULT.exec(inner) ?? [];
      if (name === undefined) {
        problems.push(MALFORMED);
        return reference;
      }
      names.push(name);
      const value = lookUp(env, name);
      if (fallback !== undefined) return value || replace(fallback);
      if (!value) problems.push(value === undefined ? unset(name) : empty(name));
      return value || reference;
    });
  const value = replace(written);
  const isSecret = [...path, ...names].some((name) => SECRET_NAME.test(String(name))) || URL_WITH_SECRET.test(value);
  return { path, written, value, names, problem: problems[0], isSecret };
}

function lookUp(env: Environment, name: string): string | undefined {
  return Object.hasOwn(env, name) ? env[name] : undefined;
}

/** The message does not name the variable, because `$NAME` is the literal value here, and may be a password. */
const NEEDS_BRACES: Problem = {
  message: 'the value has the form $NAME and is taken literally, although a variable of that name is set',
  hint: `Write \${NAME}, with braces, to use the variable`,
};

/** The message does not quote the text, which may be part of a password. */
const MALFORMED: Problem = {
  message: `the value contains \${...} in a form that is not expanded`,
  hint: `Write \${NAME} or \${NAME:-default}, or $\${...} to keep the text`,
};

function unset(name: string): Problem {
  return {
    message: `the environment variable ${name} is not set, so the value contains the literal text \${${name}}`,
    hint: `Set ${name}, give a default with \${${name}:-default}, or write $\${${name}} to keep the text`,
  };
}

function empty(name: string): Problem {
  return {
    message: `the environment variable ${name} is empty, so the value contains the literal text \${${name}}`,
    hint: `Give ${name} a value, give a default with \${${name}:-default}, or write \${${name}:-} to allow empty text`,
  };
}
