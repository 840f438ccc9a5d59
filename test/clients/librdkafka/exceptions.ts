export interface Exception {
  /** Why the test fails against our node. */
  readonly reason: string;
  /**
   * The result on Apache Kafka 4.1 with the same setup, from `npm test -- librdkafka --apache`. Omitted if it has not
   * been run yet.
   */
  readonly apacheKafka?: 'passes' | 'fails';
  /** Set if the test fails only with this `--group-protocol`. */
  readonly groupProtocol?: 'consumer';
}

const EXPECTS_EAGER_REBALANCE: Exception = {
  reason: 'it expects all partitions to be revoked and assigned again, which the consumer protocol never does',
  apacheKafka: 'fails',
  groupProtocol: 'consumer',
};

/** librdkafka's tests that do not pass here. A test that passes must be removed from the list. */
export const EXCEPTIONS: Readonly<Record<string, Exception>> = {
  '0045_resubscribe_with_regex': {
    reason:
      'it expects the topics of a regular expression one heartbeat after the named ones, and here they come together',
    apacheKafka: 'passes',
    groupProtocol: 'consumer',
  },
  '0045_subscribe_update_non_exist_and_partchange': EXPECTS_EAGER_REBALANCE,
  '0045_subscribe_update_topic_remove': EXPECTS_EAGER_REBALANCE,
  '0081_admin': { reason: "it alters a broker's settings, which clients can only read here" },
  '0101_fetch_from_follower': { reason: 'it reads from another replica, and only the owner serves a partition' },
};
