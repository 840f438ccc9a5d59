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
export { DelayedMessages, type DelayedMessagesOptions } from './delayed/delayed-messages.ts';
export { withAuthor } from './delayed/intake-author.ts';
export { intakeRefusal } from './delayed/intake-topic.ts';
export type { ListQuery, WaitingMessage, WaitingPage } from './delayed/listing.ts';
export {
  type IntakeRequest,
  LATER_HEADERS,
  parseIsoTime,
  parseWhen,
  requestIn,
  type WhenTexts,
} from './delayed/when.ts';
export * from './filter/filtered-name.ts';
export * from './filter/record-filter.ts';
export { type About, type IndexedRecord, KeyIndex, type KeyIndexOptions } from './log/key-index.ts';
export { type EntrySlice, OrderedNames } from './log/ordered-names.ts';
export * from './log/publisher.ts';
export { recordsAt } from './log/records-at.ts';
export { batchesIn, openBatch, RecordReader, recordOf } from './log/records-in.ts';
export { TailReader } from './log/tail-reader.ts';
export * from './mqtt/bridge.ts';
export type { Behind } from './mqtt/fanout/behind.ts';
export { ClusterGroups, type ClusterGroupsOptions } from './mqtt/fanout/cluster-groups.ts';
export * from './mqtt/fanout/inbox.ts';
export * from './mqtt/fanout/live-feed.ts';
export * from './mqtt/fanout/shared-groups.ts';
export * from './mqtt/fanout/subscription.ts';
export * from './mqtt/mapping/mapping.ts';
export * from './mqtt/mapping/names.ts';
export * from './mqtt/mapping/router.ts';
export * from './mqtt/mapping/trie.ts';
export { KnownTexts } from './mqtt/message/known-texts.ts';
export * from './mqtt/message/message.ts';
export * from './mqtt/message/properties-to-headers.ts';
export * from './mqtt/message/record.ts';
export * from './mqtt/message/utf8.ts';
export * from './mqtt/retained/retained-messages.ts';
export type { RetainedMessage } from './mqtt/retained/retained-records.ts';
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
export { askOwner, type OwnerQuestion } from './state/ask-owner.ts';
export * from './state/coordinator.ts';
export * from './state/due-times.ts';
export { inTime } from './state/in-time.ts';
export type { Asked, Lane } from './state/lane.ts';
export * from './state/lanes.ts';
export * from './state/lazy.ts';
export * from './state/machine.ts';
export * from './state/reply.ts';
export { retried } from './state/retried.ts';
export { type HostOptions, StateHost, type Where } from './state/state-host.ts';
export { mistakeIn, sizeOf } from './state/target.ts';
export { decodeValue, encodeValue } from './state/values.ts';
export * from './topics/partitioner.ts';
export { priorityShardOf } from './topics/priority-shard.ts';
export * from './topics/tenancy.ts';
