/**
 * Code shared by the protocol brokers: publishing and subscribing over shards, the mapping of MQTT names and messages
 * to topics and records, and connection handling.
 */
export {
  /** @deprecated */
  EXPIRY_HEADERS,
  /** @deprecated */
  expiresAt,
} from '@robustmq/core';
export {
  /** @deprecated */
  Semaphore as Turns,
} from '@robustmq/core/internal';
export { Access } from './access/access.ts';
export type { AccessOptions, AccessSettings, ExternalAuthenticator } from './access/access-options.ts';
export {
  type ListedUser,
  type UserChange,
  /** @deprecated */
  userUnknown,
} from './access/access-store.ts';
export type { AuditEvent } from './access/audit-event.ts';
export { checkRule } from './access/check-rule.ts';
export type { PasswordHash } from './access/password-hash.ts';
export type { UserRow } from './access/rows.ts';
export {
  type Rule,
  /** @deprecated */
  RuleBook,
  rulesOf,
  type Verdict,
} from './access/rules.ts';
export {
  /** @deprecated */
  fits,
  isScramMechanism,
  /** @deprecated */
  keysOfNobody,
  /** @deprecated */
  keysOfSalted,
  SCRAM_ITERATIONS,
  ScramError,
  ScramExchange,
  type ScramOptions,
  /** @deprecated */
  scramKeys,
} from './access/scram.ts';
export {
  /** @deprecated */
  newPassword,
} from './access/secrets.ts';
export type { ImportedUser, ImportOptions, UserImportResult } from './access/user-import.ts';
export { DelayedMessages } from './delayed/delayed-messages.ts';
export type { DelayedMessagesOptions } from './delayed/delayed-options.ts';
export type { ListQuery, WaitingMessage, WaitingPage } from './delayed/listing.ts';
export {
  /** @deprecated */
  DELAY_HEADERS as LATER_HEADERS,
  /** @deprecated */
  type IntakeRequest,
  /** @deprecated */
  parseIntakeRequest as requestIn,
  /** @deprecated */
  parseIsoTime,
  parseWhen,
  type WhenStrings,
  /** @deprecated Use `WhenStrings`. */
  type WhenStrings as WhenTexts,
} from './delayed/when.ts';
export { type FilteredName, filteredName, topicReadAs } from './filter/filtered-name.ts';
export {
  type Filterable,
  /** @deprecated */
  MAX_FILTER_BYTES,
  /** @deprecated */
  MAX_FILTER_CONDITIONS,
  RecordFilter,
} from './filter/record-filter.ts';
export {
  type IndexedRecord,
  KeyIndex,
  type KeyIndexOptions,
  type RecordIdentity,
  /** @deprecated Use `RecordIdentity`. */
  type RecordIdentity as About,
} from './log/key-index.ts';
export {
  /** @deprecated */
  type EntrySlice,
  /** @deprecated */
  OrderedNames,
} from './log/ordered-names.ts';
export type { PublishSink } from './log/publish-sink.ts';
export { Publisher, type PublisherOptions } from './log/publisher.ts';
export { recordsAt } from './log/records-at.ts';
export { batchesIn, openBatch, recordOf } from './log/records-in.ts';
export { TailReader } from './log/tail-reader.ts';
export { TopicMapping } from './mqtt/mapping/mapping.ts';
export { type Route, TopicRouter } from './mqtt/mapping/router.ts';
export type { Destination, MappingRule, NamedTopic } from './mqtt/mapping/rule-set.ts';
export { SubscriptionTrie } from './mqtt/mapping/trie.ts';
export {
  type Message,
  type MessageProperties,
  NO_PROPERTIES,
  type QoS,
  secondsLeft,
  type UserProperty,
  /** @deprecated */
  withExpiry,
} from './mqtt/message/message.ts';
export {
  /** @deprecated */
  type Envelope,
  /** @deprecated */
  fromHeaders,
  RESERVED_PREFIX,
  /** @deprecated */
  toHeaders,
} from './mqtt/message/properties-to-headers.ts';
export {
  /** @deprecated */
  fromRecord,
  /** @deprecated */
  KEY,
  /** @deprecated */
  KEY_BASE64,
  /** @deprecated */
  KEY_NULL,
  /** @deprecated */
  type RecordAsMessage,
  /** @deprecated */
  TOMBSTONE,
  toRecord,
} from './mqtt/message/record.ts';
export {
  /** @deprecated */
  StringCache as KnownTexts,
} from './mqtt/message/string-cache.ts';
export {
  /** @deprecated */
  expiryWarnings,
} from './net/certificate-expiry.ts';
export { ClientLog, LogLimit } from './net/client-log.ts';
export {
  /** @deprecated */
  CorkedWriter,
} from './net/corked-writer.ts';
export { type Deadline, DeadlineSweep } from './net/deadline-sweep.ts';
export { isWildcardHost } from './net/endpoint.ts';
export { type ListenerSettings, listenersSchema } from './net/listener-settings.ts';
export type { ListenersOptions, OpenListener, Peer } from './net/listener-types.ts';
export { checkListeners, openListeners } from './net/listeners.ts';
export { otherProtocolHint } from './net/other-protocol.ts';
export {
  /** @deprecated */
  PacketReservation as PacketRoom,
} from './net/packet-reservation.ts';
export {
  /** @deprecated */
  TcpListener,
  /** @deprecated */
  type TcpListenerOptions,
} from './net/tcp-listener.ts';
export {
  /** @deprecated */
  TickBudget as FewATurn,
} from './net/tick-budget.ts';
export { needsCertificate, readTlsFiles, watchTlsFiles } from './net/tls-files.ts';
export { certifiedName } from './net/tls-handshake.ts';
export type { Protocol, ProtocolClient, ProtocolSession } from './protocol/protocol.ts';
export { serveProtocol } from './protocol/serve-protocol.ts';
export { type ProtocolSettings, protocolSchema } from './protocol/settings.ts';
export type { QueueDetails, QueuePosition, QueueSummary, Settlement } from './queue/commands.ts';
export { deadLetterTopicOf, type History as DeadLetterHistory, toDeadLetter } from './queue/dead-letter.ts';
export type { DeadLetter, DeadLetters } from './queue/dead-letters.ts';
export type { DispatchedQueue, Forwarded } from './queue/dispatched.ts';
export {
  Queues,
  /** @deprecated */
  unknownQueue,
} from './queue/queues.ts';
export type { Receipt, Received, ReceiveOptions } from './queue/receive.ts';
export {
  /** @deprecated */
  checkQueueChanges,
  /** @deprecated */
  checkQueueName,
  DEFAULT_MAX_DELIVERIES,
  DEFAULT_QUEUE_SETTINGS,
  MAX_DELIVERIES,
  /** @deprecated */
  MAX_QUEUE_NAME_BYTES,
  MAX_VISIBILITY_MS,
  type QueueChanges,
  type QueueSettings,
} from './queue/settings.ts';
export {
  type Advance as QueueAdvance,
  type Change as QueueChange,
  type DeadReason,
  type Outcome as QueueOutcome,
  /** @deprecated */
  WINDOW_SIZE,
} from './queue/window.ts';
export {
  /** @deprecated */
  retryUntil as retried,
} from './retry-until.ts';
export type { SchemaCatalog } from './schemas/catalog.ts';
export type { SchemaRegistry } from './schemas/registry.ts';
export {
  COMPATIBILITIES,
  type Compatibility,
  SCHEMA_LIMITS,
  SCHEMA_TYPES,
  type Schema,
  type SchemaMode,
  type SchemaReference,
  type SchemaType,
  type StoredSchema,
  type Subject,
  type SubjectSettings,
  type SubjectVersion,
} from './schemas/schema.ts';
export { Schemas } from './schemas/schemas.ts';
export { hasSchema, subjectOf } from './schemas/topic-subjects.ts';
export { Coordinator, type CoordinatorOptions } from './state/coordinator.ts';
export type { Where } from './state/coordinator-host.ts';
export { DueTimes } from './state/due-times.ts';
export type {
  CommandWithReply,
  /** @deprecated Use `CommandWithReply`. */
  CommandWithReply as Asked,
  Lane,
} from './state/lane.ts';
export { Lanes, type LanesOptions } from './state/lanes.ts';
export { Lazy } from './state/lazy.ts';
export type { Machine, Publication, Publish, StateRecord, Step } from './state/machine.ts';
export { type Answer, answerTo, deliverAnswer, type Reply } from './state/reply.ts';
export { type HostOptions, StateHost } from './state/state-host.ts';
export {
  sizeOf,
  /** @deprecated */
  validateRecord as mistakeIn,
} from './state/target.ts';
export {
  /** @deprecated */
  decodeValue,
  /** @deprecated */
  encodeValue,
} from './state/values.ts';
export {
  /** @deprecated */
  intakeRefusal,
} from './topics/intake-topic.ts';
export {
  filterCovers,
  filterMatches,
  /** @deprecated */
  filtersMeet,
  hasWildcard,
  /** @deprecated */
  MAX_LEVELS,
  /** @deprecated */
  MAX_NAME_BYTES,
  topicFilterProblem,
  topicNameProblem,
} from './topics/mqtt-names.ts';
export {
  /** @deprecated */
  murmur2,
  shardOf,
} from './topics/partitioner.ts';
export { ANONYMOUS, DEFAULT_TENANT, topicInTenant } from './topics/tenancy.ts';
export { utf8Text } from './utf8.ts';
