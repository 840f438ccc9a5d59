/**
 * The rows that this engine stores in its part of Meta. Meta is the source of truth: an object has no effect until a
 * row points to it, and no row points to an object before it is completely stored.
 *
 *     medium               the cluster that the objects belong to
 *     life/<node>          the session that may write for a node; a new session fences the previous one
 *     room/<node>          the numbers of the log objects that this session may have put
 *     dead/<node>-<life>   an ended session whose orphans have not been swept yet
 *     s/<segment>          a segment; rewriting the row fences everyone who holds an older revision
 *     c/<uid>              core's latest checkpoint of an open segment; deleted by the commit that
 *                          seals or deletes the segment
 *     p/<uid>/<base>       the location of a run of an open or not yet compacted segment, by segment uid
 *     u/<uid>              the id of a segment that keeps its runs, because no manifest lists its image yet
 *     o/<object>           an object that exists or is about to be put
 *
 * In stored keys and rows, `life` is the number of a writer session.
 */
import { type RowCodec, rowCodec } from '@robustmq/core/internal/meta';

export interface MediumRow {
  readonly cluster: string;
  /** Whether the marker that names the cluster has been put into the bucket. */
  readonly marked: boolean;
  /** The marker's content if it is more than the cluster's name, which is the case after a restore from the archive. */
  readonly mark?: string;
  /** The marker of the cluster that has replaced this one, as it was last read. */
  readonly foreign?: string | undefined;
  /** Set when a missing marker was replaced. Only the store in which that happened has an object with this name. */
  readonly stamp?: string;
}

export interface SessionRow {
  readonly life: number;
  /** Part of the session's object names, which keeps them unique even if Meta ever issues a number twice. */
  readonly uid: string;
  /** The node is a disposable broker. Its id is never used again, so its rows are deleted when it is gone. */
  readonly isDisposable?: boolean;
  /** Always written, because release 0.1.3 suspends only a session that has it (session-watch.ts). */
  readonly canResume?: boolean;
  readonly isSuspended?: boolean;
  /** The uploads that were unfinished at the suspension have been deleted. */
  readonly isErased?: boolean;
}

export interface ReservationRow {
  readonly life: number;
  /** All log objects of this session have numbers below this. */
  readonly reserved: number;
  /** The outcome of every log object below this number is known: a row points to it, or it has been deleted. */
  readonly settled: number;
}

export interface DeadRow {
  readonly uid: string;
  readonly reserved: number;
  readonly settled: number;
  /** Wall time in ms. Requests that the session had sent may still arrive for a while after it. */
  readonly fencedAt: number;
  /** The orphans have been deleted once. Only those that arrived later are left. */
  readonly isErased?: boolean;
}

/** The location of a sealed segment's image. */
export interface Place {
  /** The object's name below the cluster's prefix. */
  readonly object: string;
  readonly at: number;
  readonly bytes: number;
  readonly objectBytes: number;
  /**
   * For data appended to a file: its start position. The data is treated as a separate object of `objectBytes` bytes.
   */
  readonly from?: number;
}

export interface SegmentRow {
  readonly uid: string;
  /** The session (`<node>-<life>`) that wrote or sealed the segment. */
  readonly life: string;
  readonly base: number;
  readonly epoch: number;
  /** The end offset, or -1 while the segment is open. */
  readonly end: number;
  /**
   * Core's state in base64 if it is small; a larger state is in `stateObject`. Absent once `place` is set, because the
   * image contains the state.
   */
  readonly state?: string;
  readonly stateObject?: { readonly object: string; readonly bytes: number; readonly strayed?: boolean };
  /** A restore can find the segment in its runs. Absent once `place` is set. */
  readonly hasLabel?: boolean;
  /** Set for an ingested segment. */
  readonly ingest?: { readonly attempt: string; readonly bytes: number; readonly crc: number };
  readonly place?: Place;
}

export interface CheckpointRow {
  readonly at: number;
  /** In base64. */
  readonly state: string;
}

export interface PointerRow {
  readonly object: string;
  readonly objectBytes: number;
  /** For data appended to a file: its start position. */
  readonly from?: number;
  readonly at: number;
  readonly bytes: number;
  readonly base: number;
  readonly next: number;
  readonly minTs: number;
  readonly maxTs: number;
  /** CRC32C of the run. */
  readonly crc: number;
  /** Its part of the object's index. */
  readonly indexBytes: number;
}

export interface ObjectRow {
  readonly kind: 'log' | 'segment' | 'state';
  /** `planned`: the object may exist, partly or completely. `stored`: it exists. */
  readonly state: 'planned' | 'stored';
  /** The session (`<node>-<life>`) that puts the object. */
  readonly life: string;
  /** The size of an object of images or runs. Absent if a restore or an earlier release wrote the row. */
  readonly bytes?: number;
  /** The file gets no more appends, and `bytes` includes what failed appends have left. */
  readonly isFinal?: boolean;
  /** The id of a multipart upload that has begun. */
  readonly upload?: string;
  /**
   * An attempt to put the object got no response and may still arrive. The row is kept until that is no longer
   * possible.
   */
  readonly strayed?: boolean;
}

export const mediumCodec: RowCodec<MediumRow> = rowCodec('M', 1, (json) => requireFields(json, ['cluster'], []));
export const sessionCodec: RowCodec<SessionRow> = rowCodec('L', 1, (json) => requireFields(json, ['uid'], ['life']));
export const reservationCodec: RowCodec<ReservationRow> = rowCodec('R', 1, (json) =>
  requireFields(json, [], ['life', 'reserved', 'settled']),
);
export const deadCodec: RowCodec<DeadRow> = rowCodec('D', 1, (json) =>
  requireFields(json, ['uid'], ['reserved', 'settled', 'fencedAt']),
);
export const segmentCodec: RowCodec<SegmentRow> = rowCodec('S', 1, (json) =>
  requireFields(json, ['uid', 'life'], ['base', 'epoch', 'end']),
);
export const checkpointCodec: RowCodec<CheckpointRow> = rowCodec('C', 1, (json) =>
  requireFields(json, ['state'], ['at']),
);
/** Rows of version 1 of write-ahead objects lack `indexBytes`, which is at most this for each of their runs. */
const UNRECORDED_INDEX = { indexBytes: 96 };
export const pointerCodec: RowCodec<PointerRow> = rowCodec('P', 1, (json) =>
  requireFields(
    { ...UNRECORDED_INDEX, ...json },
    ['object'],
    ['objectBytes', 'at', 'bytes', 'base', 'next', 'minTs', 'maxTs', 'crc'],
  ),
);
export const objectCodec: RowCodec<ObjectRow> = rowCodec('O', 1, (json) =>
  requireFields(json, ['kind', 'state', 'life'], []),
);

/** The writer session recorded for adopted segments. Sessions are numbered from 1, so session 0 counts as ended. */
export const ADOPTED_SESSION_NAME = '0-0';
export const MEDIUM_KEY = 'medium';
export const SEGMENT_PREFIX = 's/';
export const POINTER_PREFIX = 'p/';
export const OBJECT_PREFIX = 'o/';
export const UNLISTED_PREFIX = 'u/';
export const DEAD_PREFIX = 'dead/';
export const SESSION_PREFIX = 'life/';

export function sessionKey(node: number): string {
  return `${SESSION_PREFIX}${node}`;
}

export function reservationKey(node: number): string {
  return `room/${node}`;
}

export function deadKey(name: string): string {
  return `${DEAD_PREFIX}${name}`;
}

export function segmentKey(id: string): string {
  return `${SEGMENT_PREFIX}${id}`;
}

export function checkpointKey(uid: string): string {
  return `c/${uid}`;
}

export function pointerPrefix(uid: string): string {
  return `${POINTER_PREFIX}${uid}/`;
}

/** Offsets are padded to 16 digits, the maximum, so that the keys sort in offset order. */
export function pointerKey(uid: string, base: number): string {
  return `${pointerPrefix(uid)}${String(base).padStart(16, '0')}`;
}

export function objectKey(object: string): string {
  return `${OBJECT_PREFIX}${object}`;
}

function requireFields<Row>(
  json: Record<string, unknown>,
  strings: readonly string[],
  numbers: readonly string[],
): Row {
  for (const key of strings) if (typeof json[key] !== 'string') throw new Error(`${key} is not a string`);
  for (const key of numbers) if (!Number.isSafeInteger(json[key])) throw new Error(`${key} is not a whole number`);
  return json as Row; // the required fields were validated above
}
