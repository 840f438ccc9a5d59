/** Hints for `ROBUST_` variables whose names match no setting. */
import { loadBroker, loadEngine, type PluginTable } from '../guard/plugin/load.ts';
import { suggest } from '../runtime/suggest.ts';
import type { Draft } from './draft.ts';
import { ENV_PREFIX, suggestVariable, variablesOf } from './env-names.ts';
import type { ConfigIssue } from './issue.ts';
import { COMMON_BROKER_SETTINGS, COMMON_ENGINE_SETTINGS, schemaOf } from './load-plugins.ts';
import { CORE_SCHEMA } from './schema.ts';

interface BuiltIns {
  readonly engines: PluginTable;
  readonly brokers: PluginTable;
}

export async function withSuggestions(
  draft: Draft,
  issues: readonly ConfigIssue[],
  builtIns: BuiltIns,
): Promise<readonly ConfigIssue[]> {
  if (!issues.some(({ origin }) => origin.kind === 'env')) return issues;
  const known = await knownVariables(draft, builtIns);
  return issues.map((issue) => {
    const { origin, code, message, hint = '' } = issue;
    if (origin.kind !== 'env') return issue;
    const isAboutName = code === 'CONFIG_UNKNOWN_KEY' || message.startsWith('the name ');
    const suggestion = isAboutName ? suggestVariable(origin.name, known) : suggestInstance(draft, issue);
    if (suggestion !== undefined) return { ...issue, hint: `Did you mean ${suggestion}?` };
    if (code !== 'CONFIG_UNKNOWN_KEY' || origin.name.includes('__') || hint.startsWith('Did')) return issue;
    return { ...issue, hint: `Unset the variable, or give it a name that does not begin with ${ENV_PREFIX}` };
  });
}

/** Includes brokers that are not enabled, since setting one of their variables enables them. */
async function knownVariables(draft: Draft, { engines, brokers }: BuiltIns): Promise<string[]> {
  const known = variablesOf(CORE_SCHEMA);
  for (const name of Object.keys(draft.get(['engines']) ?? {})) {
    const use = draft.get(['engines', name, 'use']);
    if (typeof use !== 'string' || !engines.has(use)) continue;
    const { definition } = await loadEngine(use, { from: '.', table: engines });
    known.push(...variablesOf(schemaOf(definition.configSchema, COMMON_ENGINE_SETTINGS), ['engines', name]));
  }
  for (const name of brokers.keys()) {
    const { definition } = await loadBroker(name, { from: '.', table: brokers });
    known.push(...variablesOf(schemaOf(definition.configSchema, COMMON_BROKER_SETTINGS), ['brokers', name]));
  }
  return known;
}

/** A variable with a mistyped instance name defines a new engine instance, which then lacks `use`. */
function suggestInstance(draft: Draft, { code, path }: ConfigIssue): string | undefined {
  const [, name] = /^engines\.(.+)\.use$/.exec(path) ?? [];
  if (code !== 'CONFIG_MISSING' || name === undefined) return undefined;
  const others = Object.keys(draft.get(['engines']) ?? {}).filter((other) => other !== name);
  const suggestion = suggest(name, others);
  return suggestion === undefined ? undefined : `the instance ${suggestion}`;
}
