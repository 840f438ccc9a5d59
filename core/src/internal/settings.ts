/** Topics' settings and the schemas of the configuration, without its parser. Not public API. */

export {
  type AccessValues,
  anonymousOf,
  type HookValues,
  RULE_SCHEMA,
  type RuleValues,
  type TokenValues,
} from '../config/access-schema.ts';
export { type ClientPort, clientPorts } from '../config/client-ports.ts';
export { composeSchema } from '../config/editor-schema.ts';
export { exposedPorts } from '../config/exposed-ports.ts';
export { CLIENT_HOST_SCHEMA, INSECURE_SCHEMA } from '../config/insecure-schema.ts';
export { redactUrl, SECRET_MASK } from '../config/redact-url.ts';
export { hasReference, isReference } from '../config/references.ts';
export { INSTANCE_NAME } from '../config/schema.ts';
export { CLIENT_TLS_SCHEMA, type SourceConfig } from '../config/sources-schema.ts';
export { TABLES_DEFAULTS } from '../config/tables-schema.ts';
export { TLS_SCHEMA, type TlsValues } from '../config/tls-schema.ts';
export { TOPIC_SETTINGS, topicOverrides } from '../config/topic-schema.ts';
export { findUnusableSettings } from '../config/unusable.ts';
export type { ChangedSetting } from '../settings/changed-settings.ts';
export { type DeletingChange, deletingChanges } from '../settings/deletes-more.ts';
export {
  type DeleteOptions,
  getTopicHold,
  Holds,
  holdAnnotations,
  isHeldByQueue,
  isStreamTopic,
  readerHoldAnnotation,
  readerHoldsOn,
} from '../settings/hold.ts';
export { isInternal } from '../settings/internal.ts';
export { DEFAULT_MESSAGE_BYTES } from '../settings/policy.ts';
export { QUEUE_NAME_ANNOTATION, queueOfSeparateTopic, SEPARATE_QUEUE_PREFIX } from '../settings/separate-queues.ts';
export { DURABLE_ANNOTATION, globMatches, resolveSettings, valueAt } from '../settings/settings.ts';
export {
  NO_TABLE,
  TABLE_DIRECTORY,
  TABLE_HOLD,
  TABLE_ROWS,
  type TableSettings,
  tableSettingsOf,
} from '../settings/tables/settings.ts';
export {
  TABLE_CHUNKS_AT_ONCE,
  TABLE_FAN_IN,
  TABLE_MAX_OPEN_MANIFESTS,
  TABLE_SNAPSHOTS_IN_ROW,
  tableChunkBytes,
} from '../settings/tables/sizing.ts';
export { archiveTiers, instancesOf, unreachedTierWarnings } from '../settings/tiers.ts';
export { isRetentionWritten } from '../settings/written-retention.ts';
