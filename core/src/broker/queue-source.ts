/** How a broker makes its queues visible in the metrics, the Admin API, the command line and the dashboard. */
import type { StoredRecord } from '../batch/records.ts';
import type { Resource } from './access.ts';

/** The node checks permissions before it calls these methods. */
export interface QueueSource {
  /**
   * The queues that this node serves, from memory. Every metrics scrape calls this.
   * @throws if some queues cannot be reported now, after yielding the others
   */
  reports(): AsyncIterable<QueueReport>;
  /**
   * The first ready messages. Changes nothing, not even delivery counts.
   * @returns undefined if this node does not serve the queue
   */
  peek?(queue: QueueKey, limit: number): Promise<readonly ReadyMessage[] | undefined>;
  /**
   * Durably removes the ready messages. A queue that reads several topics is purged only in `topics`.
   * @returns how many were removed, or undefined if this node does not serve the queue
   */
  purge?(queue: QueueKey, topics: readonly string[]): Promise<number | undefined>;
}

/** Identifies a queue in the cluster. */
export interface QueueKey {
  /** `amqp`, `stream`, `share`, `rocketmq`, `rocketmq-pull`, or a plug-in's own. */
  readonly kind: string;
  readonly name: string;
  readonly vhost?: string | undefined;
  /** The broker's name in the config, if the other fields could also match a queue of another broker. */
  readonly broker?: string | undefined;
}

export interface QueueReport extends QueueKey {
  /** What access rules call the queue. */
  readonly resource: Resource;
  /** The ids of the topics that hold its messages. */
  readonly topicIds: readonly string[];
  /** Messages waiting for delivery, excluding those that `unread` covers. */
  readonly ready: number;
  /** The node looks up the ends of these shards, and counts the offsets up to there as ready. */
  readonly unread?: readonly UnreadRange[];
  /**
   * Counts the unread messages, which is exact where offsets are not, and reports again. The node calls this for a few
   * queues at a time, and uses the first report if it takes long.
   */
  readonly recount?: (() => Promise<QueueReport>) | undefined;
  readonly unacknowledged: number;
  /** Messages that are neither ready nor with a consumer, such as dead letters that wait for their target. */
  readonly held?: number | undefined;
  /** Undefined if the protocol does not register consumers. */
  readonly consumers: number | undefined;
  /** The timestamp of the oldest ready message that is in memory, as wall time in ms. */
  readonly oldestTimestamp?: number | undefined;
  readonly totals: QueueTotals;
  readonly actions: readonly ('peek' | 'purge')[];
  /** The queue is still loading, so its figures may be too low. */
  readonly isPartial?: boolean;
  /** Another node serves the queue. This report only adds the consumers on this node, and their deliveries. */
  readonly isSecondary?: boolean;
}

export interface UnreadRange {
  readonly topicId: string;
  readonly shard: number;
  readonly from: number;
  /** The node reads the timestamp of the first record at or after this offset, as that of a ready message. */
  readonly oldest?: number | undefined;
}

/** Message counts. They may restart at 0 when the queue is loaded again, on this node or another. */
export interface QueueTotals {
  /** Defaults to the sum of the end offsets of the shards in `unread`. */
  readonly published?: number | undefined;
  /** Includes redeliveries. */
  readonly delivered: number;
  readonly redelivered: number;
  readonly acknowledged: number;
  readonly deadLettered: number;
  /** Messages that expired, overflowed or failed, and got no dead letter. */
  readonly dropped: number;
}

export interface ReadyMessage {
  /** Absent for a queue in memory. */
  readonly topic?: string | undefined;
  readonly shard: number;
  readonly record: StoredRecord;
  /** How often it was delivered so far. */
  readonly deliveries: number;
}
