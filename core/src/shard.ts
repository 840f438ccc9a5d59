/**
 * The center of RobustMQ. A shard is an ordered log of Kafka v2 record batches, addressed by offset. Brokers append to
 * it and read from it, and never learn which engine stores it: a Kafka partition, an AMQP queue's log and a group of
 * MQTT names are each one shard. They get it from the `StorageAdapter` in `adapter.ts`.
 *
 * Core implements it in `shard/`, as a chain of segments that engines store (`engine.ts`). Core assigns the offsets,
 * drops a producer's duplicates, wakes waiting readers, and moves segments between engines.
 */

import type { AbortedTransaction, GapOutcomes } from './batch/transactions/aborted.ts';
import type { AppendLink } from './broker/pipelining.ts';
import type { StorageError } from './runtime/errors.ts';
import type { Topic } from './topic.ts';

export interface Shard {
  readonly topic: Topic;
  readonly index: number;
  /** The node that may append now. */
  readonly owner: number;
  /** Why the shard can't be served now, if so: NODE_DOWN, CORRUPT, ... */
  readonly unavailable: StorageError | undefined;
  /**
   * The epoch in which this node loaded the shard as its owner, once it has. Every later epoch is this node's own, and
   * continues the same log.
   */
  readonly loadedEpoch: number | undefined;

  /**
   * Appends whole record batches as one atomic unit, and resolves when they are as durable as the topic's engine
   * declares. Each batch's structure and CRC are validated. The base offset and leader epoch are written into the
   * caller's bytes, which belong to core until the call settles. Calls take effect in call order. If an idempotent
   * producer's batch was already appended, it is not appended again: the result is that of the first append, with
   * `duplicate` set.
   * @throws BATCH_INVALID, BATCH_TOO_LARGE, KEY_MISSING (the topic is compacted), SEQUENCE_GAP, PRODUCER_FENCED,
   * TRANSACTION_STATE, BACKPRESSURE, DISK_FULL, QUEUE_FULL, PRIORITY_MISMATCH, TOPIC_MIRRORED, NOT_OWNER, NODE_DOWN,
   * ABORTED. After an error with outcome unknown, the append may have been applied, and its bytes may still be in use.
   */
  append(batches: readonly Uint8Array[], options?: ShardAppendOptions): Promise<AppendResult>;
  /**
   * For a mirrored topic: stores whole batches of the source at their own offsets, and skips those below the log's end.
   * Works only on the owner. Calls take effect in call order, and several should be in flight. The batches' epochs are
   * overwritten, so after an error, which may leave some stored, fetch again from the end of the log.
   * @throws OFFSET_MISMATCH if `from` is past the log's end, as after a failed call; TOPIC_INVALID if the mirror is
   * stopped or promoted; BATCH_INVALID, BATCH_TOO_LARGE, NOT_SUPPORTED, SEGMENT_LOST; the storage errors of `append`
   */
  copy(batches: readonly Uint8Array[], options: CopyOptions): Promise<void>;
  /**
   * Ensures that this node is the shard's only writer, fencing any previous owner. Call it before rebuilding state from
   * the log, so that no other node can append during the read.
   * @throws NOT_OWNER, NODE_DOWN, or the reason why the shard is unavailable
   */
  own(): Promise<void>;
  /**
   * Resolves once this node is known to have owned the shard at some moment after the call, which proves that state
   * derived from the log earlier is not stale. Returns `undefined` if that is certain without a check.
   * @throws NOT_OWNER, CLOSED
   */
  confirm(): Promise<void> | undefined;
  /**
   * Ends the producer's open transaction by durably writing a marker. A repeated call writes no marker. A call with a
   * higher epoch always writes one, and in-flight appends of the older epoch are then rejected. `commitFrom` commits
   * only a transaction that began at that offset, and aborts any other.
   * @throws PRODUCER_FENCED, and the errors of append
   */
  endTransaction(end: TransactionEnd): Promise<void>;
  /**
   * The state of one idempotent producer, or of all, according to the log. Available on the owner after its first
   * append or `own()`; otherwise empty.
   */
  producers(only?: number): readonly ProducerState[];
  /**
   * On the owner: records that a broker has told the producer to retry this batch, so that the producer's later batches
   * cannot overtake it.
   */
  expectAgain(batch: Uint8Array): void;
  /**
   * Backpressure. Returns `undefined` if `bytes` may be appended now, or else a promise that resolves when it is time
   * to call again. Stop reading from your socket in the meantime.
   */
  ready(bytes: number): Promise<void> | undefined;

  /**
   * Reads committed batches, starting with the one that contains `from` (or the next one, if `from` is in a gap).
   * Returns at least one batch if any exists, and as many more as fit in `maxBytes`. If there is none yet, waits up to
   * `maxWaitMs` (default 0) for a commit.
   * @throws OFFSET_TRIMMED, OFFSET_BEYOND_END (both with `offsets`), CORRUPT, NODE_DOWN, ABORTED.
   */
  read(from: number, options: ReadOptions): Promise<ShardRead>;
  /**
   * False if the data at `from` is archived, so that a read may be delayed in favour of others. Read from other shards
   * first in that case.
   */
  isNear(from: number): boolean;
  offsets(): Promise<ShardOffsets>;
  /** The first record at or after `timestamp` (ms), in offset order. */
  offsetForTimestamp(timestamp: number): Promise<{ readonly offset: number; readonly timestamp: number } | undefined>;
  /** The newest epoch at or below `epoch`, and its end offset, as needed for Kafka's OffsetForLeaderEpoch. */
  endOffsetForEpoch(epoch: number): Promise<{ readonly epoch: number; readonly end: number }>;
  /**
   * Deletes the records below `before`. They become unreadable immediately; storage is freed in whole segments.
   * Readers trim what they have finished, so this ignores `settings.protected`. Check that for a client's request.
   * @param isRequested a client asks for it, so an undo can bring back even the messages of a queue
   * @returns the new log start.
   */
  trim(before: number, isRequested?: boolean): Promise<number>;
  segments(): Promise<readonly SegmentInfo[]>;
  /**
   * Gives up lost or damaged data. Call it only on an operator's explicit request.
   * @returns the offset ranges given up
   */
  acceptLosses(): Promise<readonly { readonly base: number; readonly end: number }[]>;
}

export interface ShardAppendOptions {
  readonly signal?: AbortSignal;
  /**
   * The batch's {@link TransactionEnd.transaction}. The batch is rejected if that transaction has already ended in this
   * shard, because it would open a transaction that never ends. Never forwarded to another node.
   */
  readonly transaction?: number | undefined;
  /** @internal */
  readonly link?: AppendLink | undefined;
  /** @internal The caller has computed or checked the CRCs in this process, so core need not. */
  readonly hasValidCrcs?: boolean;
}

export interface CopyOptions {
  /** The offset that was fetched. Offsets from here on that no batch covers do not exist at the source. */
  readonly from: number;
  /** Set this if the source has nothing between the last batch and this offset. */
  readonly end?: number;
  readonly arrivals?: readonly Arrival[];
}

/** A source of ours counts retention from `at`, in wall ms, for the offsets from the previous `end` to this one. */
export interface Arrival {
  readonly end: number;
  readonly at: number;
}

export interface AppendResult {
  /** `base` is the offset of the first record, and `next` is one past the last. */
  readonly base: number;
  readonly next: number;
  readonly duplicate: boolean;
}

/** `committed` reads all durable records. `stable` reads only those before the first open transaction. */
export type Isolation = 'committed' | 'stable';

export interface ReadOptions {
  readonly maxBytes: number;
  readonly maxWaitMs?: number;
  readonly isolation?: Isolation;
  readonly signal?: AbortSignal;
}

export interface ShardRead {
  /** Whole batches, as stored, ready for a socket. The first may begin below `from`. */
  readonly chunks: readonly Uint8Array[];
  readonly bytes: number;
  /** The offset to read from next. */
  readonly next: number;
  readonly offsets: ShardOffsets;
  /**
   * With isolation `stable`: the aborted transactions that may have records in `chunks`. Consumers must not see those
   * records.
   */
  readonly aborted: readonly AbortedTransaction[];
}

export interface ShardOffsets {
  readonly logStart: number;
  /** Kafka's high watermark. */
  readonly committed: number;
  readonly lastStable: number;
  readonly epoch: number;
  /** Offsets that were lost or skipped, if there are any. Left out in the result of a read. */
  readonly gaps?: readonly { readonly base: number; readonly end: number }[];
  /**
   * @internal Where the log would start without the readers that are owed only some records, such as sessions. Any
   * record below it may have been deleted. Left out unless it is above `logStart`, and in the result of a read.
   */
  readonly expiredTo?: number;
  /**
   * @internal An undo would lower the log start to this offset, so a reader that skips records from here on should
   * remember them. Left out unless it is below `logStart`, and in the result of a read.
   */
  readonly keptFrom?: number;
}

export interface TransactionEnd {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly outcome: 'commit' | 'abort' | { readonly commitFrom: number };
  /**
   * The number of the producer's transaction to end, counted from 1. If set, the transaction is identified by this
   * number alone: each transaction gets one marker, and a repeated call, however late, does not affect the next
   * transaction.
   */
  readonly transaction?: number;
  /** @internal For a commit: other shards of the transaction, which a restore from an archive checks. */
  readonly links?: readonly { readonly topicId: string; readonly shard: number; readonly end: number }[];
}

export interface ProducerState {
  readonly producerId: number;
  readonly producerEpoch: number;
  /** -1: none in this epoch. */
  readonly lastSequence: number;
  /** Wall time in ms. */
  readonly lastSeen: number;
  /** The producer's newest {@link TransactionEnd.transaction} in this shard; 0: none. */
  readonly endedTransaction: number;
  /** The first offset of its open transaction. */
  readonly openFrom: number | undefined;
}

/** Shown by `topic describe`. */
export interface SegmentInfo {
  readonly id: string;
  readonly instance: string;
  readonly state: 'PREPARED' | 'OPEN' | 'RECOVERING' | 'SEALED' | 'DELETING' | 'LOST';
  readonly base: number;
  /** Undefined while open. */
  readonly end: number | undefined;
  readonly epoch: number;
  readonly bytes: number;
  /** Wall time of its newest append, in ms. */
  readonly appendedAt?: number;
  /** For a local copy of an archived segment: the wall time in ms until which it is kept. */
  readonly keptUntil?: number;
  /** For a LOST one: it is no segment, but the gap that a restore or recovery has left in the offsets. */
  readonly isGap?: true;
  /** @internal See `SegmentRow.leftBy`. */
  readonly leftBy?: 'archive' | 'snapshot' | 'takeover' | 'recover' | 'disk';
  /** @internal See `SegmentRow.reset`. */
  readonly reset?: readonly number[];
  /** @internal */
  readonly skipped?: true;
  /** @internal See `SegmentRow.hasOutcomes`. */
  readonly outcomes?: GapOutcomes;
  /** @internal */
  readonly movedTo?: string;
  /** @internal It is due to move from an archive to a disk. */
  readonly isLeaving?: true;
}
