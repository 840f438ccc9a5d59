/** What a kind of durable reader is asked, and what it answers. */

import { forEachBatch } from '../../batch/check.ts';
import { isControl, readHeader } from '../../batch/header.ts';
import { decodeRecordsAsync, type StoredRecord } from '../../batch/records.ts';
import { isStorageError } from '../../runtime/errors.ts';
import type { Topic } from '../../topic.ts';

/** Stands for a reader's name while a kind cannot answer. */
export const UNKNOWN_READERS = 'readers whose state cannot be read';

export interface ReaderKind {
  /** Set for consumer groups, which retention does not wait for. */
  readonly isOnlyForWorkQueues?: true;
  /** Return false if no such reader can read the topic, for example because none has ever existed. */
  mayRead?(topic: Topic): boolean;
  /**
   * The claims of all such readers in the cluster. Those that no question asks for are ignored. It is called for many
   * shards at once, and never twice at a time.
   * @throws if any reader may be missing, for example because a part of their state is loading or its node is down
   */
  claims(questions: readonly Question[]): Promise<Iterable<Claim>>;
}

/** The records of this shard below `before` are about to be deleted. */
export interface Question {
  readonly topic: Topic;
  readonly shard: number;
  readonly before: number;
  /** The built-in retention and a work queue wait for the claims. A written retention only reports their loss. */
  readonly purpose: 'built-in' | 'work-queue' | 'written';
  /** The retention has been lowered, and an undo can still bring back what it deletes. */
  readonly isUndoable?: boolean;
  /** An operator waits for the answer, so the question does not wait for the pause between surveys. */
  readonly isUrgent?: boolean;
}

export interface Claim {
  readonly topicId: string;
  readonly shard: number;
  /** As `status` shows it, such as `queue "workers"`. */
  readonly reader: string;
  /** The first offset that may be owed. */
  readonly from: number;
  /**
   * Set it if only some records from there on are owed: the others are then deleted around them. Keep the number of
   * such claims on a shard small, because each is asked about every record.
   * @returns the reader that is owed the record, as `status` shows it
   */
  wants?(record: StoredRecord): string | undefined;
  /** Tells the reader, before a written retention deletes these records of its claim. A rejection delays that. */
  lose?(records: AsyncIterable<StoredRecord>): Promise<void>;
}

/** One of the readers that are owed the record. */
export function readerOwed(claims: readonly Claim[], record: StoredRecord): string | undefined {
  for (const { from, wants, reader } of claims) {
    const found = record.offset < from ? undefined : wants === undefined ? reader : wants(record);
    if (found !== undefined) return found;
  }
  return undefined;
}

/** The lowest of the claims on all records, unless that is at or above `before`. */
export function lowestFloor(claims: readonly Claim[], before: number): Claim | undefined {
  let lowest: Claim | undefined;
  for (const claim of claims) if (claim.wants === undefined && claim.from < (lowest?.from ?? before)) lowest = claim;
  return lowest;
}

export function batchesIn(chunk: Uint8Array): Uint8Array[] {
  const batches: Uint8Array[] = [];
  forEachBatch(chunk, (header, at) => void batches.push(chunk.subarray(at, at + header.bytes)));
  return batches;
}

/** A transaction's marker has none. Nor has a batch that cannot be decoded, which no filtering reader could deliver. */
export async function messagesIn(batch: Uint8Array): Promise<StoredRecord[]> {
  if (isControl(readHeader(batch, 0))) return [];
  return await decodeRecordsAsync(batch).catch((error: unknown) => {
    if (isStorageError(error, 'BATCH_INVALID')) return [];
    throw error;
  });
}
