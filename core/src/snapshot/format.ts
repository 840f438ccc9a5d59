/** The snapshot format, as described in README.md. This file does no I/O. */

import { createHash } from 'node:crypto';
import type { GapOutcomes } from '../batch/transactions/aborted.ts';
import type { MirrorRow, Promoted } from '../broker/mirrored.ts';
import type { HeadRow, Procedure } from '../chain/chain.ts';
import { FIRST_FORMAT, refuseHigherFormat } from '../membership/format.ts';
import { RobustError, StorageError } from '../runtime/errors.ts';
import type { Lowered } from '../settings/deletes-more.ts';
import type { TopicOverrides, TopicSettings } from '../topic.ts';

const MAGIC = 'robustmq snapshot';
/** Scheduled snapshots need version 2. Version 3 has `format`, which a reader must not ignore. */
const VERSION = 3;
const MANIFEST_HINT =
  'Restore the file from a backup, or use another snapshot and remove this one with `snapshot delete`';

export const SNAPSHOT_NAME: RegExp = /^[a-z0-9][a-z0-9._-]{0,63}$/;
export const SCHEDULED_NAME: RegExp = /^auto-\d{8}-\d{6}-\d{3}$/;
/** `<wall time>-<level>-<uuid>` */
export const PACK_NAME: RegExp = /^\d+-\d-[0-9a-f-]{36}$/;
export const MAX_MANIFEST_BYTES: number = 4 * 1024 * 1024;
/** Far larger than a chunk that contains the largest batch any engine accepts. */
export const MAX_BLOB_BYTES: number = 1024 * 1024 * 1024;

/** Bytes in the store, named by their hash. */
export interface BlobRef {
  readonly sha256: string;
  readonly bytes: number;
  /** In a scheduled snapshot: the file that has the bytes, from position `at`. */
  readonly pack?: string;
  readonly at?: number;
}

export interface SnapshotManifest {
  readonly name: string;
  readonly cluster: string;
  /** The wall time at which the shards' end offsets were fixed (the cut), in ms. */
  readonly takenAt: number;
  /** The version of the server that took it. */
  readonly server: string;
  /** The format of the cluster's data, if it is not the first. */
  readonly format?: number;
  readonly topicCount: number;
  /** The size of all record batches. `newBytes` is what no earlier snapshot had stored. */
  readonly bytes: number;
  readonly newBytes: number;
  /** Lists of {@link SavedRow} and {@link SavedTopic}. */
  readonly rows: readonly BlobRef[];
  readonly topics: readonly BlobRef[];
  /** The instances added with `engines add`, without secrets. A restore lists them, but does not add them. */
  readonly addedEngines?: object;
  /** For a scheduled snapshot: its sequence number. */
  readonly scheduled?: number;
  /** How many shards could not be read, and have older records than the others. */
  readonly staleShards?: number;
  /** It has no topics, and its node may have lost those of another cluster in the store. */
  readonly isBlank?: true;
  /** The times of earlier snapshots that thinning must keep. */
  readonly spared?: readonly number[];
  /** The time of the scheduled snapshot before it. */
  readonly previousAt?: number;
  /** By instance with manifests: the cluster's folder in its store. */
  readonly archives?: Readonly<Record<string, string>>;
  readonly origin?: Origin | undefined;
}

/** Of a cluster that was restored from a snapshot. */
export interface Origin {
  /** The first cluster in the line of restores. */
  readonly root: string;
  /** Whether any of these restores left the old cluster running. */
  readonly isDrill: boolean;
  /** The latest clusters that it has taken over from. */
  readonly replaces: readonly string[];
  /** Its restore skipped all offsets and ids that may have been assigned since this wall time. */
  readonly since?: number;
}

/** A row of Meta. */
export interface SavedRow {
  readonly key: string;
  /** Base64. */
  readonly value: string;
}

export interface SavedTopic {
  readonly name: string;
  readonly id: string;
  /** The settings set on the topic itself. `settings` holds the effective ones. */
  readonly overrides: TopicOverrides;
  readonly settings: TopicSettings;
  readonly shards: readonly SavedShard[];
  readonly lowered?: Lowered | undefined;
  readonly mirror?: MirrorRow | undefined;
  readonly promoted?: Promoted | undefined;
  /** A list of {@link SavedSegment}, ordered by shard and offset. */
  readonly segments: readonly BlobRef[];
}

export interface SavedShard {
  readonly logStart: number;
  readonly end: number;
  readonly epoch: number;
  /** See `HeadRow.peak`. */
  readonly peak?: number | undefined;
  /** See `HeadRow.trims`. */
  readonly trims?: HeadRow['trims'];
  /** See `HeadRow.cutAt`. */
  readonly cutAt?: HeadRow['cutAt'];
  /** The first offset of the oldest open transaction, if any. */
  readonly openFrom?: number | undefined;
  /** The shard could not be read, and is saved as of this wall time; 0: not at all. */
  readonly staleSince?: number;
}

export interface SavedSegment {
  readonly shard: number;
  readonly id: string;
  readonly instance: string;
  readonly base: number;
  readonly end: number;
  readonly epoch: number;
  /** Wall time of its newest append, in ms. */
  readonly appendedAt: number;
  /** The cluster had lost these offsets. */
  readonly lost?: true;
  /** See `SegmentRow.skipped`. */
  readonly skipped?: true;
  /** See `SegmentRow.leftBy`. */
  readonly leftBy?: Procedure;
  /** See `SegmentRow.hasOutcomes`. */
  readonly outcomes?: GapOutcomes;
  /** It stands for a range of offsets that an archive lists, and has no chunks. */
  readonly archived?: true;
  /** See `SegmentRow.reset`. */
  readonly reset?: readonly number[];
  readonly chunks: readonly Chunk[];
}

/** Whole record batches; the last one ends at `end`. */
export interface Chunk extends BlobRef {
  readonly end: number;
}

export function encodeManifest(manifest: SnapshotManifest): Uint8Array {
  const withoutFormat = manifest.scheduled === undefined ? 1 : 2;
  const version = manifest.format === undefined ? withoutFormat : VERSION;
  const line = `${JSON.stringify({ magic: MAGIC, version, ...manifest })}\n`;
  return Buffer.from(line + checksumLine(line));
}

/** @throws SNAPSHOT_DAMAGED, FORMAT_TOO_NEW */
export function decodeManifest(bytes: Uint8Array, where: string): SnapshotManifest {
  const text = Buffer.from(bytes).toString();
  const line = text.slice(0, text.indexOf('\n') + 1);
  if (text !== line + checksumLine(line))
    throw snapshotDamagedError(where, 'does not match its checksum', MANIFEST_HINT);
  const { magic, version } = parse<Json>(line, {}, where);
  if (magic !== MAGIC || !isCount(version))
    throw snapshotDamagedError(where, 'is not a snapshot manifest', MANIFEST_HINT);
  if (version > VERSION)
    throw new StorageError('FORMAT_TOO_NEW', `snapshot of version ${version}, this build reads up to ${VERSION}`, {
      where,
      hint: 'Use the newer build that took it',
    });
  const { magic: _, version: __, ...manifest } = parse<SnapshotManifest & Json>(line, MANIFEST_SHAPE, where);
  refuseHigherFormat(manifest.format ?? FIRST_FORMAT, where);
  return manifest;
}

/** `20300131-080000-000`, in UTC. */
export function nameAt(wall: number): string {
  return new Date(wall).toISOString().replace(/[-:Z]/g, '').replace(/[T.]/g, '-');
}

/** NaN unless the name ends with the result of {@link nameAt}. */
export function timeOfName(name: string): number {
  const pattern = /^.*(\d{4})(\d\d)(\d\d)-(\d\d)(\d\d)(\d\d)-(\d{3})$/;
  return pattern.test(name) ? Date.parse(name.replace(pattern, '$1-$2-$3T$4:$5:$6.$7Z')) : Number.NaN;
}

function checksumLine(line: string): string {
  return `${JSON.stringify({ sha256: createHash('sha256').update(line).digest('hex') })}\n`;
}

type Json = Readonly<Record<string, unknown>>;
type Check = (value: unknown) => boolean;

/** A check for each field of a `T`. Other fields are ignored. */
export type Shape<T> = { readonly [Field in keyof T]: Check };

const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && Number(value) >= 0;
const isText = (value: unknown): value is string => typeof value === 'string';
const isObject = (value: unknown): value is Json => typeof value === 'object' && value !== null;
const matches =
  (pattern: RegExp): Check =>
  (value) =>
    isText(value) && pattern.test(value);
const hasShape =
  (shape: Shape<Json>): Check =>
  (value) =>
    isObject(value) && Object.entries(shape).every(([field, check]) => check(value[field]));
const listOf =
  (shape: Shape<Json>): Check =>
  (value) =>
    Array.isArray(value) && value.every(hasShape(shape));
const optional =
  (check: Check): Check =>
  (value) =>
    value === undefined || check(value);

// hashes and ids are used as file names
const BLOB_SHAPE: Shape<BlobRef> = {
  sha256: matches(/^[0-9a-f]{64}$/),
  bytes: (value) => isCount(value) && value > 0 && value <= MAX_BLOB_BYTES,
  pack: optional(matches(PACK_NAME)),
  at: optional(isCount),
};

const MANIFEST_SHAPE: Shape<SnapshotManifest> = {
  name: matches(SNAPSHOT_NAME),
  cluster: isText,
  server: isText,
  format: optional(isCount),
  takenAt: (value) => isCount(value) && !Number.isNaN(new Date(value).getTime()),
  topicCount: isCount,
  bytes: isCount,
  newBytes: isCount,
  rows: listOf(BLOB_SHAPE),
  topics: listOf(BLOB_SHAPE),
  addedEngines: optional(
    hasShape({ instances: listOf({ name: isText, use: isText, template: isText, settings: isObject }) }),
  ),
  scheduled: optional(isCount),
  archives: optional((value) => isObject(value) && Object.values(value).every(isText)),
  origin: optional(
    hasShape({
      root: isText,
      since: optional(isCount),
      replaces: (value) => Array.isArray(value) && value.every(isText),
    }),
  ),
};

export const ROW_SHAPE: Shape<SavedRow> = { key: isText, value: isText };

export const TOPIC_SHAPE: Shape<SavedTopic> = {
  name: matches(/^[\w.-]{1,249}$/),
  id: matches(/^[0-9a-f-]{36}$/),
  overrides: isObject,
  settings: hasShape({ engine: isText, archive: hasShape({ to: isText }) }),
  shards: listOf({ logStart: isCount, end: isCount, epoch: isCount, peak: optional(isCount) }),
  segments: listOf(BLOB_SHAPE),
};

export const SEGMENT_SHAPE: Shape<SavedSegment> = {
  shard: isCount,
  id: isText,
  instance: isText,
  base: isCount,
  end: isCount,
  epoch: isCount,
  appendedAt: isCount,
  chunks: listOf({ ...BLOB_SHAPE, end: isCount }),
};

/** One line of JSON. @throws SNAPSHOT_DAMAGED */
export function parse<T>(line: string, shape: Shape<T>, where: string): T {
  let value: unknown;
  try {
    value = JSON.parse(line);
  } catch {
    throw snapshotDamagedError(where, 'has a line that is not valid JSON');
  }
  if (!hasShape(shape)(value)) throw snapshotDamagedError(where, 'has a field that is missing or wrong');
  return value as T; // every field was checked
}

export function snapshotDamagedError(where: string, what: string, hint?: string): RobustError {
  return new RobustError('SNAPSHOT_DAMAGED', `${where} ${what}`, {
    hint:
      hint ??
      'Use another snapshot, or restore the file from a backup. Unless it holds the manifest, metadata or list of topics, you can restore the rest with --accept-loss. If the cluster still runs, use `snapshot verify` to keep the damage out of later snapshots',
  });
}
