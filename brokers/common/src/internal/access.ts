/** Users, access rules and quotas. Not public API. */

export { Access } from '../access/access.ts';
export type { ExternalAuthenticator } from '../access/access-options.ts';
export { AccessStore, rulesOutdated, type UserChange, usersNotLoaded, userUnknown } from '../access/access-store.ts';
export { isWorkingAdmin } from '../access/admin-guard.ts';
export type { AmqpVerdict } from '../access/amqp/decide.ts';
export { Grants } from '../access/amqp/decide-grant.ts';
export type { MqttResource } from '../access/amqp/decide-mqtt.ts';
export { AmqpPermissions } from '../access/amqp/permission-store.ts';
export type { AmqpAuthor, AmqpResource, AmqpTarget, TaggedResource } from '../access/amqp/resource.ts';
export {
  compilePermission,
  type HostPermission,
  type PermissionsRow,
  type TopicPermission,
  UserPermissions,
} from '../access/amqp/user-permissions.ts';
export type { AuditEvent } from '../access/audit-event.ts';
export { checkRule } from '../access/check-rule.ts';
export { identify } from '../access/identify.ts';
export { compileNamePattern, type NamePattern, patternFor } from '../access/name-pattern.ts';
export { PasswordChecks } from '../access/password-checks.ts';
export { HASH_ALGORITHMS, type PasswordHash } from '../access/password-hash.ts';
export { digestOf, type UserRow } from '../access/rows.ts';
export { allowsTopicName, deniesTopic, type Rule, RuleBook, reachesNamedTopic, rulesOf } from '../access/rules.ts';
export {
  isScramMechanism,
  keysOfSalted,
  SCRAM_ITERATIONS,
  ScramError,
  ScramExchange,
  scramProof,
} from '../access/scram.ts';
export { SecretKeys } from '../access/secret-keys.ts';
export { newPassword } from '../access/secrets.ts';
export { PasswordRevocations } from '../access/stored/password-revocations.ts';
export { type StoredPrincipal, storedPrincipal } from '../access/stored-principal.ts';
export { isUnexpandedPassword, UNEXPANDED_PASSWORD } from '../access/unexpanded-password.ts';
export {
  hasSamePassword,
  type ImportedUser,
  type ImportOptions,
  type UserImportResult,
} from '../access/user-import.ts';
