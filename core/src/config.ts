/** Configuration: YAML files, environment and flags, checked against the schemas of core and of the plug-ins. */
export {
  type AccessValues,
  type HookValues,
  RULE_SCHEMA,
  type RuleValues,
  type TokenValues,
} from './config/access-schema.ts';
export type { ClusterValues } from './config/cluster-schema.ts';
export type { Config, ConfiguredBroker, ConfiguredEngine, CoreValues, LogLevel } from './config/config.ts';
export { Draft, dotted, type Json, type JsonObject, type Path } from './config/draft.ts';
export { ENV_PREFIX } from './config/env-names.ts';
export { inferUnits } from './config/infer-units.ts';
export {
  CONFIG_CODES,
  type ConfigCode,
  ConfigError,
  type ConfigIssue,
  describeIssue,
  describeOrigin,
  type Origin,
} from './config/issue.ts';
export { type LoadConfigOptions, loadConfig } from './config/load.ts';
export type { MetaValues } from './config/meta-schema.ts';
export { type ConfigLine, configLines, configValues } from './config/print.ts';
export { CONFIG_LIMITS, parseConfig, readConfigFile } from './config/read-file.ts';
export { CORE_SCHEMA, composeSchema, type PluginSchemas, TOPIC_SETTINGS, topicOverrides } from './config/schema.ts';
export { didYouMean, suggest } from './config/suggest.ts';
export { decodeText } from './config/text.ts';
export { TLS_SCHEMA, type TlsValues } from './config/tls-schema.ts';
export { formatUnit, parseUnit, twoMeanings, UNIT_PATTERNS, type Unit } from './config/units.ts';
export { unusable } from './config/unusable.ts';
export { validateData, validatePart } from './config/validate.ts';
export {
  type LoadedPlugin,
  type LoadOptions,
  loadBroker,
  loadEngine,
  PLUGIN_CODES,
  type PluginCode,
  type PluginTable,
} from './plugin/load.ts';
