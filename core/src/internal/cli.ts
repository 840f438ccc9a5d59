/**
 * The parts of core that the command line needs before it talks to a node. Importing core's index would load the whole
 * storage layer, so every module listed here must be small and free of libraries. It is not public API.
 */

export { ROLES, RULE_OPERATIONS, RULE_RESOURCES } from '../broker/access.ts';
export { hasRole, NODE_ROLES } from '../broker/roles.ts';
export { ConfigError } from '../config/issue.ts';
export { redactUrl } from '../config/redact-url.ts';
export { isUnhealthy } from '../engine/health.ts';
export { sleep } from '../runtime/async/sleep.ts';
export { DAMAGE_CODES, describeError, errorToJson, messageWithHint, RobustError } from '../runtime/errors.ts';
export { openFile } from '../runtime/fs/open-file.ts';
export { didYouMean, suggest } from '../runtime/suggest.ts';
export { systemClock } from '../runtime/system.ts';
export { formatUnit, missingUnit, parseUnit } from '../runtime/units.ts';
