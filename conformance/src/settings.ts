import { dirname, relative, resolve } from 'node:path';
import type { EngineDefinition } from '@robustmq/core';
import {
  ConfigError,
  Draft,
  inferUnits,
  type Json,
  type JsonObject,
  readConfigFile,
  resolvePaths,
  validatePart,
} from '@robustmq/core/internal/config';

/** Settings as a node passes them to an engine: validated, with units converted to numbers and defaults filled in. */
export type Settings = Readonly<Record<string, unknown>>;

/** Validates settings given in code and fills in the defaults. @throws ConfigError */
export function settingsOf(definition: EngineDefinition, given: Settings = {}): Settings {
  // plain data, as a file would have it
  return validateDraft(new Draft(structuredClone(given) as JsonObject), definition);
}

/**
 * Reads settings from a YAML or JSON file that holds what a node's config has under the instance's name.
 * @throws ConfigError with file and line
 */
export async function readSettings(definition: EngineDefinition, file: string, cwd: string): Promise<Settings> {
  const draft = await readDraft(definition, resolve(cwd, file), cwd);
  return validateDraft(draft, definition);
}

/** The values that replace `{host}`, `{port}` and `{world}` in a settings file. */
export interface Placeholders {
  readonly host: string;
  readonly port: number;
  readonly world: string;
}

/**
 * Reads a file whose values may contain {@link Placeholders}, and returns a function that fills them in. The file is
 * validated immediately, using `first`.
 * @throws ConfigError with file and line
 */
export async function readSettingsFor(
  definition: EngineDefinition,
  file: string,
  cwd: string,
  first: Placeholders,
): Promise<{ readonly namesPort: boolean; with(placeholders: Placeholders): Settings }> {
  const draft = await readDraft(definition, resolve(cwd, file), cwd);
  const template = structuredClone(draft.root);
  for (const [key, value] of Object.entries(template))
    draft.set([key], fillPlaceholders(value, first), draft.origin([key]));
  validateDraft(draft, definition);
  return {
    namesPort: JSON.stringify(template).includes('{port}'),
    // the cast is safe: `fillPlaceholders` returns an object when it is given one
    with: (placeholders) => fillPlaceholders(template, placeholders) as Settings,
  };
}

async function readDraft({ configSchema }: EngineDefinition, file: string, cwd: string): Promise<Draft> {
  const draft = await readConfigFile(file, relative(cwd, file));
  draft.remove(['use']);
  // its issues are about a node's existing data, and the suite has none
  resolvePaths(draft, [], inferUnits(configSchema), { from: dirname(file), cwd });
  return draft;
}

/** Replaces the placeholders in all strings. A value that is exactly `{port}` becomes a number. */
function fillPlaceholders(value: Json, placeholders: Placeholders): Json {
  if (typeof value === 'string')
    return value === '{port}'
      ? placeholders.port
      : value.replace(/\{(host|port|world)\}/g, (_, name: keyof Placeholders) => String(placeholders[name]));
  if (Array.isArray(value)) return value.map((each) => fillPlaceholders(each, placeholders));
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, fillPlaceholders(each, placeholders)]));
}

function validateDraft(draft: Draft, definition: EngineDefinition): Settings {
  const [first, ...more] = validatePart(draft, [], inferUnits(definition.configSchema));
  if (first !== undefined) throw new ConfigError([first, ...more]);
  return draft.root;
}
