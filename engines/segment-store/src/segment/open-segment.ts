import { type SegmentCheckpoint, type SegmentId, StorageError } from '@robustmq/core';
import type { SyncedFacts } from '../checkpoint.ts';
import type { SegmentLog } from './segment-log.ts';

export interface OpenSegmentFacts {
  readonly id: SegmentId;
  readonly number: number;
  readonly nonce: number;
  readonly base: number;
  readonly epoch: number;
  readonly log: SegmentLog;
}

/** A segment that still depends on the write-ahead log: it is unsealed, or sealed but without a durable footer. */
export class OpenSegment {
  readonly id: SegmentId;
  /** The number by which entries in the write-ahead log refer to this segment. */
  readonly number: number;
  readonly nonce: number;
  readonly base: number;
  readonly epoch: number;
  readonly log: SegmentLog;
  fencedEpoch: number;
  /** The last accepted offset plus one. */
  dispatched: number;
  sealed = false;
  deleted = false;
  ingested = false;
  uid = '';
  digest = 0;
  /** Core's state, until it is written to its own file. */
  state: Uint8Array | undefined;
  /**
   * Core's latest checkpoint, until it is written to its own file. The store calls it a snapshot to distinguish it from
   * its own checkpoint.
   */
  snapshot: SegmentCheckpoint | undefined;
  /** Whether a snapshot file exists. It may hold an older snapshot. */
  hasSnapshotFile = false;
  /** What is known to be durable in the segment's files. */
  synced: SyncedFacts;
  /** The error that ended its writer. */
  failure: StorageError | undefined;
  /** The segment already has a durable footer, which only needs rewriting. */
  hasFooter = false;
  /** It was replayed from the WAL, but an interrupted checkpoint round has left a footer. */
  mayBeFinished = false;
  /**
   * The reason to suspect that lost WAL data belonged to this segment. A seal entry that matches the replayed end
   * clears it.
   */
  suspicion: string | undefined;
  /** The WAL was found truncated at this startup, so the segment may have had more data. */
  mayBeShort = false;
  /** Describes the damage, if committed data is corrupt. */
  corrupt: string | undefined;
  /** A sync has failed, so the file's content past `synced` is unknown, regardless of the page cache. */
  mustRewrite = false;
  /** Bytes written to the file since its last sync. */
  unsynced = 0;
  /** The last requested sync of the file, until it has ended. Never rejects. */
  syncing: Promise<void> | undefined;
  /** Set while appends are queued for a direct write. Resolves when the last of them has settled. */
  queued: Promise<void> | undefined;
  /** The write-back in progress. */
  writing: Promise<void> | undefined;
  /** The segment has bytes in memory that are not in its file. */
  unwritten = false;
  /** The segment's files lag behind the write-ahead log. */
  dirty = false;
  /** Bytes of the tail's memory that are counted in the total that `WriteBack` holds for all segments. */
  counted = 0;

  constructor(facts: OpenSegmentFacts) {
    this.id = facts.id;
    this.number = facts.number;
    this.nonce = facts.nonce;
    this.base = facts.base;
    this.epoch = facts.epoch;
    this.log = facts.log;
    this.fencedEpoch = facts.epoch;
    this.dispatched = facts.log.end;
    const { end, bytes, index } = facts.log;
    const { count: indexCount, lastPosition: lastIndexed, maxTimestamp } = index;
    this.synced = { end, bytes, indexCount, lastIndexed, maxTimestamp };
  }

  /** Fails the writer. Committed data is kept. */
  fail(error: StorageError): void {
    this.failure ??= error;
    this.dispatched = this.log.end;
  }
}

export function fencedError(segment: OpenSegment, by: string): StorageError {
  return new StorageError('FENCED', `The segment was ${by}`, {
    where: `segment ${segment.id}`,
    hint: 'Another owner has it, or it was closed by retention: look up the shard again',
  });
}
