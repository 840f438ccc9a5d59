/**
 * Format of a member's log file: one record per append. Each starts at a multiple of 4096 bytes, so synced data is
 * never overwritten. Little-endian; numbers are f64 unless noted.
 *
 *      0  crc        u32  of bytes 4..63
 *      4  magic      u32  "RMR", and the version
 *      8  bodyBytes  u32
 *     12  bodyCrc    u32
 *     16  number          record counter; a file is named after its first record
 *     24  term, vote, commit   the new hard state
 *     48  index, term     the entry that the body follows; later entries are discarded, or all if the log lacks it
 *     64  body            entries, in the Raft core's encoding
 *         0xff            non-zero end marker, then zeros up to the next record
 */

import { crc32c } from '@node-rs/crc32';
import { StorageError } from '@robustmq/core';
import { crc32cSmall } from '@robustmq/core/internal/batch';
import type { Frame, HardState } from '@robustmq/raft-core';

const MAGIC = 0x00524d52;
const VERSION = 1;
const HEAD_BYTES = 64;
const END_MARK = 0xff;
const PAGE_BYTES = 4096;
/** The unit that a disk writes atomically. */
export const SECTOR_BYTES = 512;

/** The index and term of an entry. */
export interface LogPosition {
  readonly index: number;
  readonly term: number;
}

export interface RecordHead {
  readonly number: number;
  readonly hardState: HardState;
  readonly follows: LogPosition;
}

export interface FoundRecord extends RecordHead {
  /** Offset in its file. */
  readonly at: number;
  /** Offset of the next record. */
  readonly end: number;
  readonly body: Buffer;
}

export function encodeRecord({ number, hardState, follows }: RecordHead, frames: readonly Frame[]): Buffer {
  const bodyBytes = frames.reduce((sum, frame) => sum + frame.length, 0);
  const record = Buffer.alloc(fileBytes(bodyBytes));
  let at = HEAD_BYTES;
  for (const frame of frames) {
    record.set(frame, at);
    at += frame.length;
  }
  record[at] = END_MARK;
  record.writeUInt32LE(MAGIC + VERSION * 2 ** 24, 4);
  record.writeUInt32LE(bodyBytes, 8);
  record.writeUInt32LE(crc32c(record.subarray(HEAD_BYTES, at)), 12);
  const { term, vote, commit } = hardState;
  for (const [i, value] of [number, term, vote, commit, follows.index, follows.term].entries())
    record.writeDoubleLE(value, 16 + 8 * i);
  record.writeUInt32LE(crc32cSmall(record, 4, HEAD_BYTES), 0);
  return record;
}

/** The entry bytes of an encoded record. */
export function bodyOf(record: Buffer): Buffer {
  return record.subarray(HEAD_BYTES, HEAD_BYTES + record.readUInt32LE(8));
}

/** The record at `at`, or undefined if there is no intact one. @throws FORMAT_TOO_NEW */
export function readRecord(file: Buffer, at: number): FoundRecord | undefined {
  const head = readHead(file, at);
  if (head === undefined) return undefined;
  const end = at + HEAD_BYTES + head.bodyBytes;
  const body = file.subarray(at + HEAD_BYTES, end);
  if (body.length < head.bodyBytes || crc32c(body) !== head.bodyCrc) return undefined;
  return { ...head, at, end: at + fileBytes(head.bodyBytes), body };
}

/**
 * Whether the bytes at `at`, after the last intact record of the last file, can be explained by a torn write. A sector
 * that was not written is zero, because the file was zero-filled, and no record is written before the previous one is
 * synced. Anything else is corruption of acknowledged data.
 */
export function isTornWrite(file: Buffer, at: number): boolean {
  // files grow by whole sectors, so this one was truncated and its tail is unknown
  if (file.length % SECTOR_BYTES !== 0) return false;
  for (let later = at + PAGE_BYTES; later < file.length; later += PAGE_BYTES)
    if (readHead(file, later) !== undefined) return false;
  const head = readHead(file, at);
  if (head === undefined) return isZero(file, at, at + SECTOR_BYTES);
  const end = at + HEAD_BYTES + head.bodyBytes;
  if ((file[end] ?? 0) === 0) return true;
  for (let sector = at; sector < end; sector += SECTOR_BYTES)
    if (isZero(file, sector, Math.min(sector + SECTOR_BYTES, end + 1))) return true;
  return false;
}

function readHead(
  file: Buffer,
  at: number,
): (RecordHead & { readonly bodyBytes: number; readonly bodyCrc: number }) | undefined {
  if (at + HEAD_BYTES > file.length) return undefined;
  const magic = file.readUInt32LE(at + 4);
  if (magic % 2 ** 24 !== MAGIC || file.readUInt32LE(at) !== crc32cSmall(file, at + 4, at + HEAD_BYTES))
    return undefined;
  if (Math.floor(magic / 2 ** 24) > VERSION)
    throw new StorageError('FORMAT_TOO_NEW', 'a newer release has written the log of this member', {
      hint: 'Start that release',
    });
  const number = (i: number): number => file.readDoubleLE(at + 16 + 8 * i);
  return {
    bodyBytes: file.readUInt32LE(at + 8),
    bodyCrc: file.readUInt32LE(at + 12),
    number: number(0),
    hardState: { term: number(1), vote: number(2), commit: number(3) },
    follows: { index: number(4), term: number(5) },
  };
}

function fileBytes(bodyBytes: number): number {
  return Math.ceil((HEAD_BYTES + bodyBytes + 1) / PAGE_BYTES) * PAGE_BYTES;
}

function isZero(file: Buffer, from: number, to: number): boolean {
  return file.subarray(from, to).every((byte) => byte === 0);
}
