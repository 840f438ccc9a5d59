/** Configuration: YAML files, environment and flags, checked against the schemas of core and of the plug-ins. */
export {
  type AccessValues,
  type HookValues,
  RULE_SCHEMA,
  type RuleValues,
  type TokenValues,
} from './config/access-schema.ts';
export type { ClusterValues } from './config/cluster-schema.ts';
export type {
  Config,
  ConfiguredBroker,
  ConfiguredEngine,
  /** @deprecated */
  CoreValues,
  LogLevel,
} from './config/config.ts';
export { Draft, dotted, type Json, type JsonObject, type Path } from './config/draft.ts';
export { composeSchema, type PluginSchemas } from './config/editor-schema.ts';
export {
  /** @deprecated */
  ENV_PREFIX,
} from './config/env-names.ts';
export { inferUnits } from './config/infer-units.ts';
export {
  CONFIG_CODES,
  type ConfigCode,
  ConfigError,
  type ConfigIssue,
  describeIssue,
  /** @deprecated */
  describeOrigin,
  type Origin,
} from './config/issue.ts';
export { type LoadConfigOptions, loadConfig } from './config/load.ts';
export type { MetaValues } from './config/meta-schema.ts';
export { type ConfigLine, configLines, configValues } from './config/print.ts';
export {
  /** @deprecated */
  CONFIG_LIMITS,
  /** @deprecated */
  parseConfig,
  readConfigFile,
} from './config/read-file.ts';
export {
  /** @deprecated */
  CORE_SCHEMA,
} from './config/schema.ts';
export { decodeText } from './config/text.ts';
export { TLS_SCHEMA, type TlsValues } from './config/tls-schema.ts';
export {
  /** @deprecated */
  TOPIC_SETTINGS,
  topicOverrides,
} from './config/topic-schema.ts';
export {
  /** @deprecated */
  findUnusableSettings as unusable,
} from './config/unusable.ts';
export { validateData, validatePart } from './config/validate.ts';
export {
  type LoadedPlugin,
  type LoadOptions,
  loadBroker,
  loadEngine,
  PLUGIN_CODES,
  type PluginCode,
  type PluginTable,
} from './guard/plugin/load.ts';
export {
  didYouMean,
  /** @deprecated */
  suggest,
} from './runtime/suggest.ts';
export {
  formatUnit,
  parseUnit,
  /** @deprecated */
  UNIT_PATTERNS,
  type Unit,
} from './runtime/units.ts';
