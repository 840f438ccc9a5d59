/** Queues and dead letters. Not public API. */

export type { QueueDetails, QueuePosition, QueueSummary, Settlement } from '../queue/commands.ts';
export { deadLetterTopicOf, toDeadLetter } from '../queue/dead-letter.ts';
export { deadLetterAuthorAnnotation, hasDeadLetterAuthor } from '../queue/dead-letter-author.ts';
export { deadLetterTargetOf } from '../queue/dead-letter-target.ts';
export { type DeadLetter, DeadLetters, holdsEarlyDeadLetters, LEAVES_QUEUE_ANNOTATION } from '../queue/dead-letters.ts';
export { DispatchedQueue, type Forwarded } from '../queue/dispatched.ts';
export type { DeadReason } from '../queue/entries.ts';
export { hasLetterWithRecordOf, isLetterWithRecordOf, letterTopicsAmong } from '../queue/letter-copies.ts';
export { letterTopicOf, ROCKETMQ_DEAD_LETTER_PREFIX, sourceIdOfLetterTopic } from '../queue/letter-topic.ts';
export { type OffsetRange, OffsetRanges } from '../queue/offset-ranges.ts';
export { firstRecords, mergeByAge, peekShards } from '../queue/peek.ts';
export { backlogsAt } from '../queue/position-backlogs.ts';
export { Queues, unknownQueue } from '../queue/queues.ts';
export type { Received } from '../queue/receive.ts';
export { readRecord as readQueueRecord } from '../queue/records.ts';
export { restoredProgressOf } from '../queue/saved-queues.ts';
export {
  checkQueueChanges,
  DEFAULT_MAX_DELIVERIES,
  DEFAULT_QUEUE_SETTINGS,
  MAX_DELIVERIES,
  MAX_VISIBILITY_MS,
  type QueueChanges,
  type QueueSettings,
} from '../queue/settings.ts';
export { isKeptIn, MAX_SKIPPED_RANGES } from '../queue/skipped.ts';
export { newQueueCounters, type QueueCounters } from '../queue/totals.ts';
export {
  type Advance as QueueAdvance,
  type BacklogCount,
  type Change as QueueChange,
  type Outcome as QueueOutcome,
  WINDOW_SIZE,
} from '../queue/window.ts';
