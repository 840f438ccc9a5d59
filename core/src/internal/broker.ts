/** What the built-in brokers and the server share beyond the broker contract. Not public API. */

export { ROLES, RULE_OPERATIONS, RULE_RESOURCES } from '../broker/access.ts';
export { CHANGE_OPERATIONS } from '../broker/authorization.ts';
export { EXPIRY_HEADERS, expiresAt } from '../broker/expiry.ts';
export {
  ALL_INTERNAL_TOPICS,
  heldTopicOf,
  INTERNAL_TOPICS,
  isHeldTopic,
  NAME_INDEX_TOPIC,
  PRESENCE_TOPIC,
} from '../broker/internal-names.ts';
export { lagFrom } from '../broker/lag.ts';
export { type AppendLink, SlowAppendTimer, STALLED_APPEND_MS } from '../broker/pipelining.ts';
export { countMachines, hasRole, NODE_ROLES, traitsOf } from '../broker/roles.ts';
export { SchemaMismatch, type SchemaViolation } from '../broker/schema-check.ts';
export { ACCEPTED_APPEND_TIMEOUT_MS, STORE_WAITS } from '../broker/store-waits.ts';
