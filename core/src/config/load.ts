import { dirname, relative, resolve } from 'node:path';
import type { PluginTable } from '../guard/plugin/load.ts';
import { didYouMean } from '../runtime/suggest.ts';
import { namedInstances } from '../settings/settings.ts';
import { applyBaseConfig } from './base-config.ts';
import { addressIssues } from './cluster-schema.ts';
import type { Config, ConfiguredEngine, CoreValues } from './config.ts';
import { findConflicts } from './conflicts.ts';
import { disposableIssues } from './disposable.ts';
import { Draft, dotted, type Json, type Path } from './draft.ts';
import { withSuggestions } from './env-hints.ts';
import { ConfigError, type ConfigIssue, describeIssue, failOn } from './issue.ts';
import { checkSection, loadBrokers, loadEngines, loadTemplates } from './load-plugins.ts';
import { metaIssues } from './meta-schema.ts';
import { applyEnv, applySet } from './overrides.ts';
import { readConfigFile } from './read-file.ts';
import { resolvePaths } from './relative-paths.ts';
import { CORE_SCHEMA } from './schema.ts';
import { snapshotIssues, snapshotsOf } from './snapshots.ts';
import { sourceIssues, sourcesOf } from './sources-schema.ts';
import { unexpandedForms } from './stored/unexpanded-passwords.ts';
import { tablesOf } from './tables-schema.ts';
import { applyTypes } from './typed-values.ts';
import { expandVariables, referencesIn, variableWarnings, withVariableIssues } from './variables.ts';

export interface LoadConfigOptions {
  readonly file?: string | undefined;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** `path=value`, in the order of the command line. */
  readonly sets?: readonly string[];
  /** The value of the `--data` flag. */
  readonly data?: string | undefined;
  readonly cwd: string;
  readonly engines: PluginTable;
  readonly brokers: PluginTable;
  /** Accepts missing and invalid settings of engine instances. Do not start a node with the result. */
  readonly allowsUnfinishedEngines?: boolean;
}

/** The engines and brokers that exist without a configuration file. */
const PREDEFINED: Readonly<Record<string, Json>> = {
  engines: { local: { use: 'local-file' }, memory: { use: 'memory' } },
  brokers: { mqtt: {}, kafka: {} },
};

/**
 * Applies the defaults, then the file, then the environment, then flags. Reports all problems together where possible.
 * @throws ConfigError; RobustError PLUGIN_*
 */
export async function loadConfig(options: LoadConfigOptions): Promise<Config> {
  const file = options.file === undefined ? undefined : resolve(options.cwd, options.file);
  const shown = file === undefined ? '' : relativeIfInside(relative(options.cwd, file), file);
  const draft = file === undefined ? new Draft() : await readConfigFile(file, shown);
  draft.unexpandedAdminPasswords.push(...unexpandedForms(draft.get(['access', 'adminPassword']), options.env));
  for (const name of referencesIn(draft.root)) draft.referenced.add(name);
  applyEnv(draft, options.env);
  for (const set of options.sets ?? []) applySet(draft, set);
  if (options.data !== undefined) draft.set(['data'], options.data, { kind: 'flag', text: `--data ${options.data}` });
  expandVariables(draft, options.env);
  applyBaseConfig(draft, options.env);
  for (const [key, value] of Object.entries(PREDEFINED)) draft.setDefault([key], value);

  try {
    return await configOf(draft, file, options);
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    const [first, ...rest] = withVariableIssues(draft, await withSuggestions(draft, error.issues, options));
    throw first === undefined ? error : new ConfigError([first, ...rest]);
  }
}

async function configOf(draft: Draft, file: string | undefined, options: LoadConfigOptions): Promise<Config> {
  failOn(checkSection(draft, [], CORE_SCHEMA));
  // just validated against the schema
  const values = draft.root as unknown as CoreValues;

  const folders = { from: file === undefined ? options.cwd : dirname(file), cwd: options.cwd };
  failOn(resolvePaths(draft, [], CORE_SCHEMA, folders));
  const { engines, issues } = await loadEngines(draft, values, { ...folders, table: options.engines });
  if (options.allowsUnfinishedEngines !== true) failOn(issues);
  const engineTemplates = await loadTemplates(draft, values, { ...folders, table: options.engines });
  const enabled = await loadBrokers(draft, values, { ...folders, table: options.brokers });
  const brokers = values.roles.includes('broker') ? enabled : [];
  const { meta, cluster } = values;
  failOn([
    ...unknownEngines(draft, values),
    ...findConflicts(draft, values, engines, brokers),
    ...metaIssues(draft, meta),
    ...addressIssues(draft, 'cluster', cluster),
    ...disposableIssues(draft, values),
    ...sourceIssues(draft, values.sources),
    ...snapshotIssues(draft, values, engines),
  ]);

  coerceEngineSettings(draft, values, engines);
  return {
    data: resolve(options.cwd, values.data),
    node: values.node,
    roles: values.roles,
    engines,
    ...(engineTemplates.length > 0 && { engineTemplates }),
    brokers,
    policy: {
      rules: values.topics.map(({ match, ...overrides }) => ({ match, overrides })),
      defaults: values.defaults,
      autoCreate: values.autoCreateTopics,
    },
    admin: values.admin,
    access: values.access,
    cluster,
    meta,
    log: values.log,
    memory: values.memory,
    later: values.later,
    storage: values.storage,
    snapshots: snapshotsOf(values, options.cwd),
    tables: tablesOf(values.tables, options.cwd),
    ...(values.sources !== undefined && { sources: sourcesOf(values.sources) }),
    file,
    warnings: variableWarnings(draft).map(describeIssue),
    draft,
  };
}

/** The core schema leaves `engineSettings` open, so `replicas: ${N}` gets its type from the schema of the engine. */
function coerceEngineSettings(draft: Draft, values: CoreValues, engines: readonly ConfiguredEngine[]): void {
  for (const place of topicSettingsPaths(values)) {
    const engine = draft.get([...place, 'engine']) ?? values.defaults.engine;
    const schema = engines.find(({ name }) => name === engine)?.definition.segmentConfigSchema;
    const path: Path = [...place, 'engineSettings'];
    if (schema !== undefined)
      applyTypes(schema, draft.get(path) ?? null, (inner, value) => {
        draft.set([...path, ...inner], value, draft.origin([...path, ...inner]));
      });
  }
}

function topicSettingsPaths(values: CoreValues): Path[] {
  return [['defaults'], ...values.topics.map((_, i): Path => ['topics', i])];
}

function unknownEngines(draft: Draft, values: CoreValues): ConfigIssue[] {
  const names = Object.keys(values.engines);
  const uses = topicSettingsPaths(values).flatMap((place) =>
    namedInstances(draft.get(place)).map((use) => ({ ...use, path: [...place, ...use.path] })),
  );
  return uses.flatMap(({ name, path, keywords }): ConfigIssue[] => {
    if (names.includes(name)) return [];
    const hint = didYouMean(name, [...keywords, ...names]);
    return [
      {
        code: 'CONFIG_ENGINE_UNKNOWN',
        origin: draft.origin(path),
        path: dotted(path),
        message: `"${name}" is not the name of an engine instance`,
        ...(hint === undefined ? {} : { hint }),
      },
    ];
  });
}

function relativeIfInside(a: string, b: string): string {
  return a.startsWith('..') ? b : a;
}
