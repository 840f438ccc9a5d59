import type { Request } from '../../../../brokers/rocketmq/src/remoting/codes.ts';

const MISSING = { topic: 'missing' };
const RESET = { timestamp: 1, isForce: true };

/** Admin requests that change nothing, with the fields that replace or add to the scenario's topic and group. */
export const REQUESTS: Record<string, [keyof typeof Request, object?]> = {
  topicConfig: ['GET_TOPIC_CONFIG'],
  topicStatus: ['GET_TOPIC_STATS_INFO'],
  minOffset: ['GET_MIN_OFFSET'],
  offsetByTime: ['SEARCH_OFFSET_BY_TIMESTAMP', { timestamp: 1 }],
  missingConfig: ['GET_TOPIC_CONFIG', MISSING],
  missingStatus: ['GET_TOPIC_STATS_INFO', MISSING],
  missingProgress: ['GET_CONSUME_STATS', MISSING],
  missingReset: ['INVOKE_BROKER_TO_RESET_OFFSET', { ...RESET, ...MISSING }],
  missingCommit: ['UPDATE_CONSUMER_OFFSET', { commitOffset: 0, ...MISSING }],
  resetPastEnd: ['INVOKE_BROKER_TO_RESET_OFFSET', { ...RESET, offset: 1000 }],
  noConsumers: ['GET_CONSUMER_CONNECTION_LIST', { consumerGroup: 'nobody' }],
  noProducers: ['GET_PRODUCER_CONNECTION_LIST', { producerGroup: 'nobody' }],
  noOffset: ['QUERY_CONSUMER_OFFSET', { consumerGroup: 'nobody', setZeroIfNotFound: false }],
  firstOffset: ['QUERY_CONSUMER_OFFSET', { consumerGroup: 'nobody' }],
  noKey: ['QUERY_MESSAGE', { key: 'none', maxNum: 1, beginTimestamp: 0, endTimestamp: 2 ** 50 }],
};
