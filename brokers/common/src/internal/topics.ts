/** Creating, naming, filtering and following topics. Not public API. */

export { filteredName, topicReadAs } from '../filter/filtered-name.ts';
export { type Filterable, RecordFilter } from '../filter/record-filter.ts';
export type { LateRouter, UndatedRecord } from '../services/late-router.ts';
export { configurationOf, DERIVED_PREFIX, isReservedTopic, reserveTopics } from '../topics/configured-topics.ts';
export { autoCreateTopic, createTopicFor, reportAutoCreated, type TopicRequest } from '../topics/create-topic.ts';
export { followTopics } from '../topics/follow-topics.ts';
export { intakeRefusal } from '../topics/intake-topic.ts';
export { addLateRouter } from '../topics/late-appends.ts';
export {
  filterCovers,
  filterMatches,
  filtersMeet,
  hasWildcard,
  mayNameTopic,
  swapSeparators,
  topicFilterProblem,
  topicNameProblem,
} from '../topics/mqtt-names.ts';
export {
  BRIDGE_DEAD_LETTER_PREFIX,
  leavesMqttName,
  MAX_SEPARATE_NAME_LENGTH,
  mayReadAndWrite,
  RETAINED_ANNOTATION,
} from '../topics/name-claims.ts';
export { murmur2, shardOf } from '../topics/partitioner.ts';
export { MAX_PRIORITY_ANNOTATION, priorityShardOf } from '../topics/priority-shard.ts';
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
} from '../topics/queue-topics.ts';
export { ANONYMOUS, DEFAULT_TENANT, topicInTenant } from '../topics/tenancy.ts';
export { waitForTopic } from '../topics/wait-for-topic.ts';
