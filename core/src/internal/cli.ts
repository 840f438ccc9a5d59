/**
 * The parts of core that the command line needs before it talks to a node. Importing core's index would load the whole
 * storage layer, so every module listed here must be small and free of libraries. It is not public API.
 */

export { ROLES, RULE_OPERATIONS, RULE_RESOURCES } from '../access.ts';
export { sleep } from '../async/sleep.ts';
export { hasRole, NODE_ROLES } from '../cluster/roles.ts';
export { ConfigError } from '../config/issue.ts';
export { redactUrl } from '../config/redact-url.ts';
export { didYouMean } from '../config/suggest.ts';
export { decodeText } from '../config/text.ts';
export { ambiguityHint, formatUnit, parseUnit } from '../config/units.ts';
export { DAMAGE_CODES, describeError, errorToJson, messageWithHint, RobustError } from '../errors.ts';
export { openFile } from '../fs/open-file.ts';
export { systemClock } from '../system.ts';
