/**
 * Delayed delivery: one service per node, onto which each protocol maps its own feature. See
 * docs/reference/features/delayed-messages.md.
 */

import type { RecordToWrite } from '../batch/record-types.ts';
import type { Shard } from '../shard.ts';
import type { Topic } from '../topic.ts';
import type { Principal } from './access.ts';

/** When a message is delivered. A time in the past means immediately. */
export type When =
  | { readonly delayMs: number }
  | { readonly atMs: number }
  /** Repeats until it is cancelled. `timeZone` is an IANA name, UTC by default. */
  | { readonly cron: string; readonly timeZone?: string };

export interface DelayedMessage {
  /** The caller must have authorized `write` on this topic. */
  readonly topic: Topic;
  /** If absent, the key selects the shard when the message is due. */
  readonly shard?: number;
  /** The record's timestamp will be the time of delivery. */
  readonly record: Omit<RecordToWrite, 'timestamp'>;
  readonly when: When;
  /** The user who scheduled it. That user needs only `write` permission to cancel it. */
  readonly by?: string;
  /** The message is delivered only while this user may write to the topic; otherwise it is held. */
  readonly author?: Principal;
  /** The name that an MQTT client published to: rules for that name apply, too. */
  readonly mqttName?: string;
  /** Set if `topic` is one of MQTT's own topics, although `mqttName` is also its name. */
  readonly isMapped?: true;
}

/** The record that schedules a message, and the shard to append it to. */
export interface HeldMessage {
  readonly shard: Shard;
  readonly record: RecordToWrite;
}

export interface ScheduledMessage {
  /** The id by which it can be cancelled. */
  readonly id: string;
  /** Wall time in ms. */
  readonly dueAt: number;
}

export interface DelayedDelivery {
  /**
   * Checks that the message would be accepted now.
   * @throws INVALID_ARGUMENT (invalid time), TOPIC_INVALID, SHARD_UNKNOWN, KEY_MISSING, BATCH_TOO_LARGE, BACKPRESSURE
   * (too many pending messages)
   */
  check(message: DelayedMessage): void;
  /**
   * For a broker that appends the record itself, batched with others or in a transaction. The broker must already have
   * checked it with `schemas`.
   * @throws as {@link check}, META_UNAVAILABLE
   */
  prepare(message: DelayedMessage): HeldMessage | Promise<HeldMessage>;
  /**
   * Checks all messages, including against their topics' schemas, then stores them. Resolves when they are durable.
   * @throws as {@link prepare} and `Shard.append`, in which case some may have been stored
   */
  schedule(messages: readonly DelayedMessage[]): Promise<readonly ScheduledMessage[]>;
  /** Counts the due messages that this node could not deliver yet. A topic may be listed more than once. */
  overdue(): Iterable<readonly [topicId: string, count: number]>;
  /** The topic whose records are delayed messages, with headers for target and time: the setting `later.topic`. */
  readonly intake: string | undefined;
  /**
   * Call before appending checked records to that topic. Returns `undefined` if there is nothing to wait for.
   * @throws TOPIC_INVALID
   */
  openIntake(topic: Topic): Promise<void> | undefined;
}
