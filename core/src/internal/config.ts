/** Loading the configuration and plug-ins. It loads the YAML parser and the validator. Not public API. */

export { hostPortProblem } from '../config/addresses.ts';
export type { Config, ConfiguredBroker, ConfiguredEngine } from '../config/config.ts';
export { Draft, dotted, isObject, type Json, type JsonObject, type Path } from '../config/draft.ts';
export { isPathSchema } from '../config/formats.ts';
export { inferUnits } from '../config/infer-units.ts';
export { ConfigError, type ConfigIssue, describeIssue, failOn } from '../config/issue.ts';
export { type LoadConfigOptions, loadConfig } from '../config/load.ts';
export { checkedEngine } from '../config/load-plugins.ts';
export { applySet } from '../config/overrides.ts';
export { configLines, configValues } from '../config/print.ts';
export { readConfigFile } from '../config/read-file.ts';
export { resolvePaths } from '../config/relative-paths.ts';
export { CORE_SCHEMA } from '../config/schema.ts';
export { pluginSecrets, withoutSecrets } from '../config/secrets.ts';
export { decodeText } from '../config/text.ts';
export { findUnexpandedSecrets, unexpandedAdminPasswords } from '../config/unexpanded-secrets.ts';
export { validateData, validatePart } from '../config/validate.ts';
export { loadBroker, loadEngine, type PluginTable } from '../guard/plugin/load.ts';
