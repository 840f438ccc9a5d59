/** Code that the brokers of this repository share. It is not public API, and may change in any release. */

export { Semaphore } from '@robustmq/core/internal';
export { AccessStore, rulesOutdated, usersNotLoaded, userUnknown } from './access/access-store.ts';
export { isWorkingAdmin } from './access/admin-guard.ts';
export type { AmqpVerdict } from './access/amqp/decide.ts';
export { Grants } from './access/amqp/decide-grant.ts';
export type { MqttResource } from './access/amqp/decide-mqtt.ts';
export { AmqpPermissions } from './access/amqp/permission-store.ts';
export type { AmqpAuthor, AmqpResource, AmqpTarget, TaggedResource } from './access/amqp/resource.ts';
export {
  compilePermission,
  type HostPermission,
  type PermissionsRow,
  type TopicPermission,
  UserPermissions,
} from './access/amqp/user-permissions.ts';
export { identify } from './access/identify.ts';
export { compileNamePattern, type NamePattern, patternFor } from './access/name-pattern.ts';
export { PasswordChecks } from './access/password-checks.ts';
export { HASH_ALGORITHMS } from './access/password-hash.ts';
export { digestOf } from './access/rows.ts';
export { allowsTopicName, deniesTopic, reachesNamedTopic } from './access/rules.ts';
export { keysOfSalted, scramProof } from './access/scram.ts';
export { SecretKeys } from './access/secret-keys.ts';
export { newPassword } from './access/secrets.ts';
export { PasswordRevocations } from './access/stored/password-revocations.ts';
export { type StoredPrincipal, storedPrincipal } from './access/stored-principal.ts';
export { isUnexpandedPassword, UNEXPANDED_PASSWORD } from './access/unexpanded-password.ts';
export { hasSamePassword } from './access/user-import.ts';
export { withAuthor } from './delayed/intake-author.ts';
export { delayedCursorOf } from './delayed/listing.ts';
export { DELAY_HEADERS, type IntakeRequest, parseIntakeRequest, parseIsoTime } from './delayed/when.ts';
export { FirstKeys } from './first-keys.ts';
export { EMPTY_MAP, EMPTY_SET, type LazyMap, type LazySet, withEntry, withMember } from './lazy-collections.ts';
export { appendWhenReady } from './log/append-when-ready.ts';
export { startOfEpoch } from './log/epoch-start.ts';
export { countHidden, findHidden, type HiddenOffsets } from './log/hidden-offsets.ts';
export { keyToName } from './log/key-index.ts';
export { OMISSIONS, OmissionWatch, type OnOmitted, omissionsIn } from './log/omissions.ts';
export { offsetAfterTrim, readHeaderAt, readSkippingTrimmed } from './log/read-shard.ts';
export { type Reader, setReaderHolds } from './log/reader-hold.ts';
export { deliveredRecordOf, RecordReader, sliceEnd } from './log/records-in.ts';
export { shardKey } from './log/shard-key.ts';
export { maxRecordBytes, smallBatches } from './log/small-batches.ts';
export type { TailStart } from './log/tail-reader.ts';
export { type Candidates, MAX_CANDIDATES, type Query, unindexed } from './log-index/candidates.ts';
export { LogIndex } from './log-index/log-index.ts';
export { countBelow } from './log-index/run-store.ts';
export { hasShapes, type Shapes } from './log-index/shapes.ts';
export {
  type AmqpSender,
  Bridge,
  type BridgeCopy,
  type CopyOptions,
  type MqttEndpoint as MqttEnd,
  type QueueAnswers,
  type QueueCopies,
} from './mqtt/bridge.ts';
export { MappingHistory } from './mqtt/mapping/history.ts';
export { hasMqttName, type Naming, RuleSet } from './mqtt/mapping/rule-set.ts';
export { withExpiry } from './mqtt/message/message.ts';
export { fromHeaders, toHeaders } from './mqtt/message/properties-to-headers.ts';
export { fromRecord, type RecordAsMessage } from './mqtt/message/record.ts';
export { StringCache } from './mqtt/message/string-cache.ts';
export { certificatesExpireAt } from './net/certificate-expiry.ts';
export { ChunkBuffer } from './net/chunk-buffer.ts';
export { ClientSocket } from './net/client-socket.ts';
export { ConnectionGate } from './net/connection-gate.ts';
export { ConnectionSet } from './net/connection-set.ts';
export type { CorkedWriter } from './net/corked-writer.ts';
export { DeferredWork } from './net/deferred-work.ts';
export { clientSecureContext, dial } from './net/dial.ts';
export { addressOf } from './net/endpoint.ts';
export { watchIsolation } from './net/isolation-watch.ts';
export { loginFrom } from './net/login-from.ts';
export { PacketReservation } from './net/packet-reservation.ts';
export { QuicConnection } from './net/quic/connection.ts';
export type { QuicStream } from './net/quic/stream.ts';
export { otherNodeIds, reachableNodes } from './net/reachable-nodes.ts';
export { runSteps, type Steps } from './net/steps.ts';
export { TickBudget } from './net/tick-budget.ts';
export { TimeBudget } from './net/time-budget.ts';
export { loadTlsFiles, type TlsWatch } from './net/tls-files.ts';
export { deadLetterAuthorAnnotation, hasDeadLetterAuthor } from './queue/dead-letter-author.ts';
export { deadLetterTargetOf } from './queue/dead-letter-target.ts';
export { holdsEarlyDeadLetters, LEAVES_QUEUE_ANNOTATION } from './queue/dead-letters.ts';
export { hasLetterWithRecordOf, isLetterWithRecordOf, letterTopicsAmong } from './queue/letter-copies.ts';
export { letterTopicOf, ROCKETMQ_DEAD_LETTER_PREFIX, sourceIdOfLetterTopic } from './queue/letter-topic.ts';
export { firstRecords, mergeByAge, peekShards } from './queue/peek.ts';
export { backlogsAt } from './queue/position-backlogs.ts';
export { type QueueContents, QueueLookup } from './queue/queue-lookup.ts';
export { linkedOffsetsOf, queuesReading, unfinishedLettersOf, unknownQueue } from './queue/queues.ts';
export { readRecord as readQueueRecord } from './queue/records.ts';
export { checkQueueChanges } from './queue/settings.ts';
export { newQueueCounters, type QueueCounters } from './queue/totals.ts';
export { type BacklogCount, WINDOW_SIZE } from './queue/window.ts';
export { capMessageBytes, requestedMessageBytes } from './requested-message-limit.ts';
export { retryUntil, ShardOutage } from './retry-until.ts';
export { frameOf } from './schemas/framing.ts';
export type { ImportedVersion } from './schemas/import.ts';
export { type InternalCatalog, type InternalRegistry, internalRegistry } from './schemas/internals.ts';
export type { DecodedPayload, EncodedPayload } from './schemas/record-decoder.ts';
export { restoreSchemas } from './schemas/restore.ts';
export { REGISTRY_MODES, type RegistryMode, type SchemaRow } from './schemas/schema.ts';
export type { WantedSchemas } from './schemas/source-ids.ts';
export { subjectOf, tableSubjectOf } from './schemas/topic-subjects.ts';
export { countLostSchemas } from './schemas/used-schemas.ts';
export { CoordinatorHost } from './state/coordinator-host.ts';
export { load as loadState } from './state/load.ts';
export { openWhenUsed } from './state/open-when-used.ts';
export { checkedCodec, keyOf, SEPARATOR, unknownRecord } from './state/record-format.ts';
export { validateRecord } from './state/target.ts';
export { VALUE_CODEC, valueService } from './state/values.ts';
export {
  configurationOf,
  DERIVED_PREFIX,
  isReservedTopic,
  reserveTopics,
} from './topics/configured-topics.ts';
export { autoCreateTopic, createTopicFor, reportAutoCreated, type TopicRequest } from './topics/create-topic.ts';
export { followTopics } from './topics/follow-topics.ts';
export { intakeRefusal } from './topics/intake-topic.ts';
export { addLateRouter, type LateRouter, type UndatedRecord } from './topics/late-appends.ts';
export { mayNameTopic, swapSeparators } from './topics/mqtt-names.ts';
export {
  BRIDGE_DEAD_LETTER_PREFIX,
  CatchAllNames,
  leavesMqttName,
  MAX_SEPARATE_NAME_LENGTH,
  mayReadAndWrite,
  NO_MQTT_NAME,
  RETAINED_ANNOTATION,
} from './topics/name-claims.ts';
export { murmur2 } from './topics/partitioner.ts';
export { MAX_PRIORITY_ANNOTATION, priorityShardOf } from './topics/priority-shard.ts';
export {
  CREATED_FOR_ANNOTATION,
  DELETED_QUEUE,
  endOfTopic,
  FOLLOWS_ANNOTATION,
  isSharedByName,
  LEFTOVER_ANNOTATION,
  returnsToQueue,
  SHARED_TOPIC,
  shouldBeShared,
  TEMPORARY_ANNOTATION,
  withSharing,
} from './topics/queue-topics.ts';
export { waitForTopic } from './topics/wait-for-topic.ts';
