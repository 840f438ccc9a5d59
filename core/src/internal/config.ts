/** Like `../internal.ts`, for code that loads the YAML parser and the schema validator. Not public API. */

export { isObject } from '../config/draft.ts';
export { isPathSchema } from '../config/formats.ts';
export { failOn } from '../config/issue.ts';
export { checkedEngine } from '../config/load-plugins.ts';
export { applySet } from '../config/overrides.ts';
export { resolvePaths } from '../config/relative-paths.ts';
export { pluginSecrets, withoutSecrets } from '../config/secrets.ts';
export { findUnexpandedSecrets, unexpandedAdminPasswords } from '../config/unexpanded-secrets.ts';
