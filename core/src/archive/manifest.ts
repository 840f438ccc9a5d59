/**
 * An archive's table of contents, stored as JSON in the store itself so that it can be read without the cluster that
 * wrote it. A manifest consists of one document, preceded by `pages` documents with the numbers immediately below its
 * own. Each document is a line of JSON followed by a line with its CRC. See docs/reference/features/archive-format.md.
 */

import { crc32c } from '@node-rs/crc32';
import type { AbortedTransaction } from '../batch/transactions/aborted.ts';
import type { EpochStart, Procedure, SegmentRow } from '../chain/chain.ts';
import type { ArchivePlace } from '../engine.ts';
import { StorageError } from '../runtime/errors.ts';
import { splitBySize } from '../runtime/split-by-size.ts';
import type { Topic, TopicSettings } from '../topic.ts';

export interface ArchiveManifest {
  readonly number: number;
  /** The number of pages of this manifest, which are stored as the documents immediately before it. */
  readonly pages: number;
  /** Wall time in ms, taken before its contents were collected. */
  readonly writtenAt: number;
  /** The cluster that wrote it. */
  readonly cluster: string;
  /** The instance's name in that cluster's configuration. */
  readonly instance: string;
  /** The cluster's other instances with manifests that were in use, by any topic. */
  readonly otherArchives?: readonly string[];
  /** It has the topics as they were at this position. Absent up to release 0.1.1. */
  readonly asOf?: MetaPosition;
  /** The newest of the later documents whose additions `topics` includes, if any. */
  readonly additions?: { readonly number: number; readonly writtenAt: number };
  readonly topics: readonly ArchivedTopic[];
  readonly kept?: readonly KeptSegment[];
}

/** A segment whose records its topic has lost, and that is kept for scheduled snapshots. */
export interface KeptSegment {
  readonly topicId: string;
  readonly shard: number;
  /** The topic's name, and the wall time of the loss. */
  readonly kept: { readonly name: string; readonly since: number; readonly until: number };
  /** The segment's records below this offset had been erased before. */
  readonly erasedTo: number;
  readonly segment: ArchivedSegment;
}

/** A point in Meta's history. A restore or a takeover begins a higher era, because its revisions may be lower. */
export interface MetaPosition {
  readonly era: number;
  readonly revision: number;
}

export interface ArchivedTopic {
  readonly mirror?: NonNullable<Topic['mirror']>;
  readonly promoted?: NonNullable<Topic['promoted']>;
  readonly name: string;
  readonly id: string;
  readonly shardCount: number;
  /** The effective settings at the time. */
  readonly settings: TopicSettings;
  /** What a restore needs to return the topic to its queue, if it has one, and to date a mirror's records. */
  readonly annotations?: Readonly<Record<string, string>>;
  /** Other archives that hold segments of the topic, such as a removed tier that is not empty yet. */
  readonly otherInstances?: readonly string[];
  /** Only the shards that have ever had a segment. */
  readonly shards: readonly ArchivedShard[];
}

export interface ArchivedShard {
  readonly shard: number;
  readonly epoch: number;
  readonly logStart: number;
  /** See `ShardOffsets.expiredTo`. */
  readonly expiredTo?: number;
  /** Every offset ever assigned was below this. */
  readonly reserved: number;
  /** See `HeadRow.peak`. */
  readonly peak?: number | undefined;
  readonly nextSeq: number;
  /** The segments on this instance, in offset order. */
  readonly segments: readonly ArchivedSegment[];
  /** The first offset of a segment on this instance that was still open. */
  readonly unsealedFrom?: number;
}

export interface ArchivedSegment
  extends Pick<
    SegmentRow,
    'seq' | 'id' | 'base' | 'end' | 'epoch' | 'bytes' | 'crc' | 'minTs' | 'maxTs' | 'appendMaxTs' | 'uncommitted'
  > {
  readonly epochs?: readonly EpochStart[];
  /** Transactions whose abort marker is in this segment. */
  readonly aborted?: readonly AbortedTransaction[];
  readonly compacted?: true;
  /** The segment has a commit marker that names other shards. */
  readonly linked?: true;
  /** The producers whose transactions a mirror aborted at `end` without a marker. They are also in `aborted`. */
  readonly reset?: readonly number[];
  /** The log had no records from this offset up to `base`, because they had been lost or skipped. */
  readonly gapFrom?: number;
  /** With `gapFrom`, if a restore or recovery has skipped the offsets before `base`. */
  readonly gapLeftBy?: Procedure;
  readonly place: ArchivePlace;
}

export const MANIFEST_MAGIC = 'robustmq archive';
export const MANIFEST_VERSION = 1;
/** The size at which a new page is started. */
export const PAGE_BYTES: number = 4 * 1024 * 1024;

export interface Document {
  readonly kind: 'manifest' | 'page';
  readonly number: number;
  /** Only in a page with additions: the newest earlier manifest or additions known to be in the store; 0: none. */
  readonly follows?: number;
  readonly topics: readonly ArchivedTopic[];
  /** Only in pages. */
  readonly kept?: readonly KeptSegment[];
  readonly pages: number;
  readonly writtenAt: number;
  readonly cluster: string;
  readonly instance: string;
  readonly otherArchives?: readonly string[];
  readonly asOf?: MetaPosition;
}

/** Splits a manifest's contents into pages. The last element goes into the manifest document itself. */
export function paginate(topics: readonly ArchivedTopic[], pageBytes: number = PAGE_BYTES): ArchivedTopic[][] {
  const pieces = topics.flatMap((topic) => piecesOf(topic, pageBytes).map((piece) => ({ topic, ...piece })));
  const pages = [...splitBySize(pieces, pageBytes, ({ bytes }) => bytes)];
  return pages.length === 0 ? [[]] : pages.map((page) => page.map(({ topic, shards }) => ({ ...topic, shards })));
}

/** Encodes one document. For a manifest, `pages` is the number of preceding documents that belong to it. */
export function encodeDocument(document: Document): Uint8Array {
  const { kind, number, follows, topics, kept, pages, writtenAt, cluster, instance, otherArchives, asOf } = document;
  const head = { magic: MANIFEST_MAGIC, version: MANIFEST_VERSION, kind, number };
  const isPart = kind === 'page' && follows === undefined;
  const body = {
    ...head,
    ...(!isPart && { follows, pages, writtenAt, cluster, instance, otherArchives, asOf }),
    topics,
    kept,
  };
  const line = Buffer.from(`${JSON.stringify(body)}\n`);
  return Buffer.concat([line, Buffer.from(`${JSON.stringify({ crc32c: hex(crc32c(line)) })}\n`)]);
}

/** @throws CORRUPT, FORMAT_TOO_NEW */
export function decodeDocument(bytes: Uint8Array, number: number): Document {
  const where = `manifest ${number}`;
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const ends = text.indexOf('\n') + 1;
  const damaged = (what: string, cause?: unknown): StorageError =>
    new StorageError('CORRUPT', `the manifest ${what}`, {
      where,
      cause,
      hint: 'Select an older manifest with --manifest; segments deleted since it was written cannot be read',
    });
  let json: Record<string, unknown>;
  try {
    // if it is not an object, the check below fails
    json = JSON.parse(text.toString('utf8', 0, ends)) as Record<string, unknown>;
    if (json.magic !== MANIFEST_MAGIC) throw new Error('wrong magic value');
  } catch (cause) {
    throw damaged('has an invalid format', cause);
  }
  if (typeof json.version === 'number' && json.version > MANIFEST_VERSION)
    throw new StorageError(
      'FORMAT_TOO_NEW',
      `the manifest has version ${json.version}, this build reads up to ${MANIFEST_VERSION}`,
      {
        where,
        hint: 'Use the newer build that wrote it',
      },
    );
  const sum = JSON.stringify({ crc32c: hex(crc32c(text.subarray(0, ends))) });
  if (text.toString('utf8', ends).trim() !== sum) throw damaged('does not match its CRC');
  if (json.number !== number) throw damaged(`contains the wrong number, ${String(json.number)}`);
  // magic, version and CRC are valid, so encodeDocument wrote it
  return json as unknown as Document;
}

/** Merges the topics of several documents. A topic or a shard may continue in the next document. */
export function joinTopics(documents: readonly (readonly ArchivedTopic[])[]): ArchivedTopic[] {
  const topics = new Map<string, { topic: ArchivedTopic; shards: Map<number, ArchivedShard> }>();
  for (const topic of documents.flat()) {
    const known = topics.get(topic.id) ?? { topic, shards: new Map<number, ArchivedShard>() };
    topics.set(topic.id, known);
    for (const shard of topic.shards) {
      const before = known.shards.get(shard.shard)?.segments ?? [];
      known.shards.set(shard.shard, { ...shard, segments: [...before, ...shard.segments] });
    }
  }
  return [...topics.values()].map(({ topic, shards }) => ({ ...topic, shards: [...shards.values()] }));
}

/** Splits a topic's shards into groups of about one page each. A shard with many segments spans several groups. */
function piecesOf(
  topic: ArchivedTopic,
  pageBytes: number,
): { readonly shards: ArchivedShard[]; readonly bytes: number }[] {
  const headBytes = JSON.stringify({ ...topic, shards: [] }).length;
  const pieces: { shards: ArchivedShard[]; bytes: number }[] = [];
  let shards: ArchivedShard[] = [];
  let bytes = headBytes;
  const cut = (): void => {
    pieces.push({ shards, bytes });
    shards = [];
    bytes = headBytes;
  };
  for (const shard of topic.shards) {
    let from = 0;
    bytes += JSON.stringify({ ...shard, segments: [] }).length;
    for (const [index, segment] of shard.segments.entries()) {
      const size = JSON.stringify(segment).length + 1;
      if (bytes + size > pageBytes && (shards.length > 0 || index > from)) {
        if (index > from) shards.push({ ...shard, segments: shard.segments.slice(from, index) });
        from = index;
        cut();
      }
      bytes += size;
    }
    shards.push({ ...shard, segments: shard.segments.slice(from) });
  }
  cut();
  return pieces;
}

function hex(crc: number): string {
  return (crc >>> 0).toString(16).padStart(8, '0');
}
