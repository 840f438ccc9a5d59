export interface Exception {
  /** Why our node does not pass it. */
  readonly reason: string;
  /**
   * What Apache Kafka 4.1 does, started in the same way: `npm test -- librdkafka --apache` tells. Left out where nobody
   * has asked it yet.
   */
  readonly apacheKafka?: 'passes' | 'fails';
}

/** librdkafka's tests that do not pass here. One that passes has to leave the list. */
export const EXCEPTIONS: Readonly<Record<string, Exception>> = {
  '0081_admin': { reason: "it alters a broker's settings, which clients can only read here" },
  '0101_fetch_from_follower': { reason: 'it reads from another replica, and only the owner serves a partition' },
};
