/**
 * What protocol brokers share: publish and subscribe over shards, MQTT's names and messages on topics and records, the
 * shell of a connection.
 */
export { EXPIRY_HEADERS, expiresAt } from '@robustmq/core';
export * from './access/access.ts';
export type { AuditEvent } from './access/audit-event.ts';
export { reportAutoCreated } from './access/created-topics.ts';
export type { UserRow } from './access/rows.ts';
export * from './access/rules.ts';
export * from './access/scram.ts';
export { newPassword } from './access/secrets.ts';
export { setNewest } from './access/set-newest.ts';
export { type StoredPrincipal, storedPrincipal } from './access/stored-principal.ts';
export { Turns } from './access/turns.ts';
export { askOwner, type OwnerQuestion } from './coordinator/ask-owner.ts';
export * from './coordinator/coordinator.ts';
export * from './coordinator/due-times.ts';
export { inTime } from './coordinator/in-time.ts';
export type { Asked, Lane } from './coordinator/lane.ts';
export * from './coordinator/lanes.ts';
export * from './coordinator/lazy.ts';
export * from './coordinator/machine.ts';
export * from './coordinator/reply.ts';
export { retried } from './coordinator/retried.ts';
export { type HostOptions, StateHost, type Where } from './coordinator/state-host.ts';
export { mistakeIn, sizeOf } from './coordinator/target.ts';
export { decodeValue, encodeValue } from './coordinator/values.ts';
export type { Behind } from './fanout/behind.ts';
export { ClusterGroups, type ClusterGroupsOptions } from './fanout/cluster-groups.ts';
export * from './fanout/inbox.ts';
export * from './fanout/live-feed.ts';
export { batchesIn, openBatch, RecordReader, recordOf } from './fanout/records-in.ts';
export * from './fanout/shared-groups.ts';
export * from './fanout/subscription.ts';
export { TailReader } from './fanout/tail-reader.ts';
export * from './filter/filtered-name.ts';
export * from './filter/record-filter.ts';
export { type About, type IndexedRecord, KeyIndex, type KeyIndexOptions } from './keys/key-index.ts';
export { type EntrySlice, OrderedNames } from './keys/ordered-names.ts';
export { recordsAt } from './keys/records-at.ts';
export * from './keys/retained-messages.ts';
export type { RetainedMessage } from './keys/retained-records.ts';
export { DelayedMessages, type DelayedMessagesOptions } from './later/delayed-messages.ts';
export { withAuthor } from './later/intake-author.ts';
export { intakeRefusal } from './later/intake-topic.ts';
export type { ListQuery, WaitingMessage, WaitingPage } from './later/listing.ts';
export {
  type IntakeRequest,
  LATER_HEADERS,
  parseIsoTime,
  parseWhen,
  requestIn,
  type WhenTexts,
} from './later/when.ts';
export { KnownTexts } from './message/known-texts.ts';
export * from './message/message.ts';
export * from './message/properties-to-headers.ts';
export * from './message/record.ts';
export * from './message/utf8.ts';
export { expiryWarnings } from './net/certificate-expiry.ts';
export * from './net/client-log.ts';
export * from './net/corked-writer.ts';
export * from './net/deadline-sweep.ts';
export { isWildcardHost } from './net/endpoint.ts';
export { FewATurn } from './net/few-a-turn.ts';
export { watchIsolation } from './net/isolation-watch.ts';
export { type ListenerSettings, listenersSchema } from './net/listener-settings.ts';
export * from './net/listeners.ts';
export { otherProtocolHint } from './net/other-protocol.ts';
export { PacketRoom } from './net/packet-room.ts';
export { reachableNodes } from './net/reachable-nodes.ts';
export * from './net/tcp-listener.ts';
export { needsCertificate, readTlsFiles, watchTlsFiles } from './net/tls-files.ts';
export { certifiedName } from './net/tls-handshake.ts';
export { type Steps, TurnBudget } from './net/turn-budget.ts';
export * from './publish/bridge.ts';
export * from './publish/publisher.ts';
export type { QueueDetails, QueuePosition, QueueSummary, Settlement } from './queue/commands.ts';
export { deadLetterTopicOf, type History as DeadLetterHistory, toDeadLetter } from './queue/dead-letter.ts';
export { deadLetterAuthorAnnotation } from './queue/dead-letter-author.ts';
export type { DeadLetter, DeadLetters } from './queue/dead-letters.ts';
export type { DispatchedQueue, Forwarded } from './queue/dispatched.ts';
export { backlogOf, Queues, unknownQueue } from './queue/queues.ts';
export type { Receipt, Received, ReceiveOptions } from './queue/receive.ts';
export * from './queue/settings.ts';
export {
  type Advance as QueueAdvance,
  type Change as QueueChange,
  type DeadReason,
  type Outcome as QueueOutcome,
  WINDOW_SIZE,
} from './queue/window.ts';
export { capMessageBytes, requestedMessageBytes } from './requested-message-limit.ts';
export type { SchemaCatalog } from './schemas/catalog.ts';
export type { SchemaRegistry } from './schemas/registry.ts';
export * from './schemas/schema.ts';
export { Schemas } from './schemas/schemas.ts';
export { hasSchema, subjectOf } from './schemas/topic-subjects.ts';
export * from './topics/mapping.ts';
export * from './topics/names.ts';
export * from './topics/partitioner.ts';
export { priorityShardOf } from './topics/priority-shard.ts';
export * from './topics/router.ts';
export * from './topics/tenancy.ts';
export * from './topics/trie.ts';
