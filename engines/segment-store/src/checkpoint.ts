/**
 * Records where WAL replay starts after a restart, and the state of open segments at that point. It is one file,
 * replaced atomically: magic "RMQC", version u32, length u32, CRC u32 of the rest, all little-endian, followed by JSON.
 */
import { crc32c } from '@node-rs/crc32';
import { StorageError } from '@robustmq/core';
import type { WalPlace } from './wal/wal.ts';

export const CHECKPOINT_MAGIC = 0x43514d52;
export const CHECKPOINT_VERSION = 1;

export interface Checkpoint {
  /** The generation assigned when the directory was last opened. */
  readonly generation: number;
  /** File sequence numbers at or above this are unused. */
  readonly nextSequence: number;
  readonly nextNumber: number;
  /** Everything before this WAL position is in segment files. */
  readonly place: WalPlace;
  /** Names of the WAL files that existed; any of them may hold data by now. Absent if unknown. */
  readonly logFiles?: readonly string[];
  /** The size of the largest group commit that the WAL may contain. */
  readonly maxGroupBytes: number;
  /** Data of an unidentified segment was lost, so a segment id that is not found may have existed. */
  readonly suspect: boolean;
  readonly segments: readonly SegmentRow[];
}

export interface SyncedFacts {
  readonly end: number;
  readonly bytes: number;
  readonly maxTimestamp: number;
  readonly indexCount: number;
  readonly lastIndexed: number;
}

/** A segment, with the state that is known to be durable in its files. */
export interface SegmentRow extends SyncedFacts {
  readonly id: string;
  readonly number: number;
  readonly nonce: number;
  readonly base: number;
  readonly epoch: number;
  readonly fencedEpoch: number;
  /** Core's state in base64. Absent if it is stored in its own file. */
  readonly state?: string;
  readonly corrupt?: string;
  /** An earlier startup found the WAL truncated. */
  readonly mayBeShort?: boolean;
  /** Core's latest snapshot of its state, in base64. Absent if the snapshot has its own file or is in the WAL. */
  readonly snapshot?: { readonly at: number; readonly state: string };
  readonly hasSnapshotFile?: boolean;
}

export function encodeCheckpoint(checkpoint: Checkpoint): Buffer {
  const body = Buffer.from(JSON.stringify(checkpoint));
  const bytes = Buffer.concat([Buffer.alloc(16), body]);
  bytes.writeUInt32LE(CHECKPOINT_MAGIC, 0);
  bytes.writeUInt32LE(CHECKPOINT_VERSION, 4);
  bytes.writeUInt32LE(body.length, 8);
  bytes.writeUInt32LE(crc32c(body), 12);
  return bytes;
}

/** Returns `undefined` if the checkpoint is corrupt. @throws FORMAT_TOO_NEW */
export function decodeCheckpoint(bytes: Buffer, path: string): Checkpoint | undefined {
  if (bytes.length < 16 || bytes.readUInt32LE(0) !== CHECKPOINT_MAGIC) return undefined;
  const version = bytes.readUInt32LE(4);
  const body = bytes.subarray(16);
  if (bytes.readUInt32LE(8) !== body.length || bytes.readUInt32LE(12) !== crc32c(body)) return undefined;
  if (version > CHECKPOINT_VERSION)
    throw new StorageError(
      'FORMAT_TOO_NEW',
      `The checkpoint has version ${version}, but this release supports up to ${CHECKPOINT_VERSION}`,
      {
        where: path,
        hint: 'It was written by a newer release: start that release',
      },
    );
  return JSON.parse(body.toString());
}
