/**
 * A shard's representation in Meta: one head row and one row per segment. Only data and lookups.
 *
 *     shard/<topic id>/<shard>            head
 *     chain/<topic id>/<shard>/<seq>      one segment
 *     copy/<topic id>/<shard>/<seq>       intent to write a segment copy; swept if it never joins the chain
 */

import { headerDigest } from '../batch/check.ts';
import type { BatchHeader } from '../batch/header.ts';
import { RecordCursor } from '../batch/records-cursor.ts';
import type { AbortedTransaction, BegunTransaction } from '../batch/transactions/aborted.ts';
import { hasLinks } from '../batch/transactions/control-batch.ts';
import { type RowCodec, rowCodec } from '../meta/row.ts';
import { countWhile } from '../runtime/search.ts';
import type { SegmentInfo } from '../shard.ts';
import type { Expiry, Removal } from './removals.ts';
import { isUnmarkedSkip } from './stored/unmarked-skips.ts';

export interface HeadRow {
  readonly epoch: number;
  readonly owner: number;
  readonly logStart: number;
  /** See `ShardOffsets.expiredTo`. It is stored before a segment below it is thinned, and the log start may pass it. */
  readonly expiredTo?: number;
  /** Every offset ever assigned is below this. */
  readonly reserved: number;
  /** The most offsets that the shard has assigned in one minute. Absent if that was never measured. */
  readonly peak?: number | undefined;
  /** The sequence number of the next segment. Ids are never reused. */
  readonly nextSeq: number;
  /** Wall time of the oldest trim whose records may still be in a segment of the chain. */
  readonly trimmedAt?: number | undefined;
  /** The wall times of the latest explicit trim, and of the latest that was no routine; how many came in a row. */
  readonly trims?: { readonly last: number; readonly unusual: number; readonly count: number } | undefined;
  /** The latest gaps that were copied from another log. They lie within sealed segments, so no row shows them. */
  readonly copiedGaps?: readonly { readonly base: number; readonly end: number }[];
  readonly mirror?: MirrorHead;
  /** Oldest first. */
  readonly removals?: readonly Removal[] | undefined;
  /** What the shard has last applied of its topic: its `undo.turn`, and the settings by which records expire. */
  readonly turn?: number;
  readonly expiry?: Expiry;
  /** Where the shard ended when a client last created its deleted topic again. It outlasts the removal. */
  readonly cutAt?: number | undefined;
}

/** In the head row of a mirrored shard. */
export interface MirrorHead {
  /** The source's latest leader epochs, each with its first offset. They are stored before their batches. */
  readonly epochs?: readonly { readonly epoch: number; readonly base: number }[];
  /** Recovery has skipped offsets, so the log's end is no longer a position in the source. */
  readonly isLost?: true;
  /** Where the copied records end. Set when the shard's promotion begins. */
  readonly end?: number;
  /** The oldest of the transactions that were open at `end`, and that the promotion aborts. */
  readonly aborted?: readonly BegunTransaction[];
  readonly isPromoted?: true;
  /** The source's offset up to which its late records have been appended. */
  readonly lateEnd?: number;
  /** The source's log start, if a queue's mirror keeps more. The queue has finished the records below it. */
  readonly sourceStart?: number;
}

export const NEW_HEAD: HeadRow = { epoch: 0, owner: 0, logStart: 0, reserved: 0, peak: 0, nextSeq: 1 };

/** The ways to continue after lost history. */
export type Procedure = NonNullable<SegmentInfo['leftBy']>;

export interface SegmentRow {
  readonly seq: number;
  readonly id: string;
  readonly instance: string;
  /**
   * The instance's incarnation when the segment was created. A different one now means that the storage medium is gone.
   */
  readonly incarnation: string;
  /** The records below this offset have been removed from the segment. */
  readonly erasedTo?: number;
  /** In a cluster, for a node-local engine: the node that holds the segment. */
  readonly node?: number;
  readonly state: SegmentInfo['state'];
  /** -1 while PREPARED. It is known once the previous segment is sealed. */
  readonly base: number;
  /** -1 until sealed. */
  readonly end: number;
  /** Until sealed, once a write or a read has failed: the offsets below this were acknowledged. */
  readonly acknowledged?: number;
  readonly epoch: number;
  /** A merged segment's epochs, each with its first offset; absent when there is only `epoch`. */
  readonly epochs?: readonly EpochStart[];
  readonly bytes: number;
  readonly minTs: number;
  readonly maxTs: number;
  /** Wall time of the newest append, in ms. Retention uses this, since clients set the records' own timestamps. */
  readonly appendMaxTs: number;
  /** For a merged segment: the `appendMaxTs` of its oldest source segment. */
  readonly appendMinTs?: number;
  /** With `archive.within`, until the segment is archived: when it was opened, which no append precedes. */
  readonly firstAppendTs?: number;
  /** With an archive, until the segment is archived: the same time, for a takeover. */
  readonly openedAt?: number;
  readonly crc: number;
  /** Wall time from which a DELETING segment may be deleted. */
  readonly deleteAfter?: number;
  /** For a DELETING segment: it has the same content as its replacement, and readers prefer it while it exists. */
  readonly kept?: boolean;
  /**
   * For a DELETING segment that was moved to an instance with manifests: that instance, until its manifest lists the
   * replacement. Meanwhile this segment is kept unless its disk is full, and stays in any manifest of its own instance.
   */
  readonly movedTo?: string;
  /** For a LOST segment: a restore skipped these offsets. Producers and open transactions continue after them. */
  readonly skipped?: true;
  /** For a LOST segment: it is the gap that this procedure left, so that no offset is used twice. */
  readonly leftBy?: Procedure;
  /** For a LOST segment: it had been sealed, so `aborted` and `uncommitted` stand in for its markers. */
  readonly hasOutcomes?: true;
  /** The segment was archived because of its age. It moves back when the topic is no longer archived. */
  readonly archived?: boolean;
  /** The shard state at `end` in base64, if it is small. Avoids replaying the segment before appends can continue. */
  readonly endState?: string;
  /**
   * At `end`, a mirror forgot all producers, and aborted the transactions of these without a marker. The batches do not
   * show that, so the segment is never merged with the next.
   */
  readonly reset?: readonly number[];
  /** Transactions whose abort marker is in the segment. */
  readonly aborted?: readonly AbortedTransaction[];
  /** The first offset of the oldest transaction that is open at `end`. */
  readonly openFrom?: number;
  /**
   * The oldest 1,000 transactions that are open at `end` and not known to be committed. Used if their markers are lost.
   */
  readonly uncommitted?: readonly BegunTransaction[];
  /** The segment has a commit marker that names other shards. */
  readonly linked?: true;
  /** For a compacted segment: no older record of any of its keys is in it or before it. */
  readonly compacted?: boolean;
  /** For an internal topic: the number of records, and how many of them are tombstones. */
  readonly records?: number;
  readonly deletions?: number;
}

export interface EpochStart {
  readonly epoch: number;
  readonly base: number;
}

export const headCodec: RowCodec<HeadRow> = rowCodec<HeadRow>('H', 1, (json) => ({
  epoch: requireInteger(json, 'epoch'),
  owner: requireInteger(json, 'owner'),
  logStart: requireInteger(json, 'logStart'),
  reserved: requireInteger(json, 'reserved'),
  nextSeq: requireInteger(json, 'nextSeq'),
  ...(json.peak !== undefined && { peak: requireInteger(json, 'peak') }),
  ...(json.expiredTo !== undefined && { expiredTo: requireInteger(json, 'expiredTo') }),
  ...(json.trimmedAt !== undefined && { trimmedAt: requireInteger(json, 'trimmedAt') }),
  ...(typeof json.trims === 'object' && { trims: json.trims as NonNullable<HeadRow['trims']> }), // only `trimTo` writes it
  ...(Array.isArray(json.removals) && { removals: json.removals }),
  ...(json.turn !== undefined && { turn: requireInteger(json, 'turn') }),
  ...(json.cutAt !== undefined && { cutAt: requireInteger(json, 'cutAt') }),
  ...(typeof json.expiry === 'object' && { expiry: json.expiry as Expiry }), // only `expiryOf` makes it
  ...(Array.isArray(json.copiedGaps) && { copiedGaps: json.copiedGaps }),
  ...(typeof json.mirror === 'object' && json.mirror !== null && { mirror: json.mirror }),
}));

export const segmentCodec: RowCodec<SegmentRow> = rowCodec<SegmentRow>('S', 1, (json) => {
  for (const key of ['seq', 'base', 'end', 'epoch', 'bytes', 'minTs', 'maxTs', 'appendMaxTs', 'crc'])
    requireInteger(json, key);
  for (const key of ['id', 'instance', 'incarnation', 'state'])
    if (typeof json[key] !== 'string') throw new Error(`${key} is not a string`);
  return json as unknown as SegmentRow; // the required fields were checked above
});

/** Written when the topic is created and deleted with it, never changed: every commit of a shard is guarded by it. */
export function liveKey(topicId: string): string {
  return `live/${topicId}`;
}

export function headKey(topicId: string, shard: number): string {
  return `shard/${topicId}/${shard}`;
}

export const CHAINS = 'chain/';

export function chainPrefix(topicId: string, shard: number): string {
  return `${CHAINS}${topicId}/${shard}/`;
}

export function segmentKey(topicId: string, shard: number, seq: number): string {
  return `${chainPrefix(topicId, shard)}${String(seq).padStart(10, '0')}`;
}

export function copyPrefix(topicId: string, shard: number): string {
  return `copy/${topicId}/${shard}/`;
}

export function segmentId(topicId: string, shard: number, seq: number): string {
  return `${segmentIdPrefix(topicId)}${shard}-${String(seq).padStart(8, '0')}`;
}

/** The id prefix of all segments of a topic. */
export function segmentIdPrefix(topicId: string): string {
  return `${topicId.replaceAll('-', '')}-`;
}

/** The prefix of a segment id that identifies its topic. */
export function topicKeyOfSegment(id: string): string {
  return id.slice(0, id.indexOf('-') + 1);
}

export function isUnsealed(row: SegmentRow): boolean {
  return row.state === 'PREPARED' || row.state === 'OPEN' || row.state === 'RECOVERING';
}

/** The rows that cover the offsets, in order: all except those that were replaced or dropped. */
export function liveSegments(rows: readonly SegmentRow[]): SegmentRow[] {
  return rows.filter((row) => row.state !== 'DELETING').sort((a, b) => a.base - b.base || a.seq - b.seq);
}

/** @param sealed in offset order, without overlaps */
export function firstOverlap<Sealed extends Pick<SegmentRow, 'base' | 'end'>>(
  sealed: readonly Sealed[],
  { base, end }: SegmentRow,
): Sealed | undefined {
  const found = sealed[countWhile(sealed.length, (at) => (sealed[at]?.end ?? 0) <= base)];
  return found !== undefined && found.base < Math.max(end, base + 1) ? found : undefined;
}

/** The index in `rows` (in order of base) of the last one that begins at or below `offset`; -1 when there is none. */
export function indexAtOrBelow(rows: readonly { readonly base: number }[], offset: number): number {
  return countWhile(rows.length, (index) => (rows[index]?.base ?? 0) <= offset) - 1;
}

/** The epochs of the chain in order, each with its first offset. */
export function epochStarts(rows: readonly SegmentRow[]): EpochStart[] {
  const starts: EpochStart[] = [];
  for (const row of rows)
    for (const start of row.epochs ?? [{ epoch: row.epoch, base: row.base }])
      if (starts.length === 0 || start.epoch > (starts.at(-1)?.epoch ?? 0)) starts.push(start);
  return starts;
}

type StatsFields = Pick<
  SegmentRow,
  'bytes' | 'minTs' | 'maxTs' | 'appendMaxTs' | 'crc' | 'records' | 'deletions' | 'aborted' | 'linked'
>;

/** The statistics that the chain stores about a segment's content, accumulated batch by batch. */
export class SegmentStats {
  bytes = 0;
  batches = 0;
  minTs = -1;
  maxTs = -1;
  appendMaxTs = 0;
  crc = 0;
  linked = false;
  readonly aborted: AbortedTransaction[] = [];
  /** Counted only on request, since it requires scanning every record. */
  readonly #deletions: { records: number; deletions: number } | undefined;

  constructor(counted: boolean | { records: number; deletions: number } = false) {
    this.#deletions = counted === true ? { records: 0, deletions: 0 } : counted || undefined;
  }

  /** Restores statistics from the output of {@link fields}, to continue accumulating. */
  static from({ records, deletions, aborted, ...facts }: StatsFields & { readonly batches: number }): SegmentStats {
    const stats = new SegmentStats(records === undefined ? false : { records, deletions: deletions ?? records });
    stats.batches = facts.batches;
    stats.bytes = facts.bytes;
    stats.minTs = facts.minTs;
    stats.maxTs = facts.maxTs;
    stats.appendMaxTs = facts.appendMaxTs;
    stats.crc = facts.crc;
    stats.linked = facts.linked === true;
    stats.aborted.push(...(aborted ?? []));
    return stats;
  }

  add(header: BatchHeader, bytes: Uint8Array, at: number, now: number): void {
    this.bytes += header.bytes;
    this.batches++;
    if (this.minTs === -1 || header.baseTimestamp < this.minTs) this.minTs = header.baseTimestamp;
    if (header.maxTimestamp > this.maxTs) this.maxTs = header.maxTimestamp;
    if (now > this.appendMaxTs) this.appendMaxTs = Math.floor(now);
    this.crc = headerDigest(this.crc, bytes, at);
    this.linked ||= hasLinks(header, bytes, at);
    if (this.#deletions === undefined) return;
    this.#deletions.records += header.recordCount;
    this.#deletions.deletions += deletionsIn(header, bytes, at);
  }

  addAborted(transaction: AbortedTransaction | undefined): void {
    if (transaction !== undefined) this.aborted.push(transaction);
  }

  fields(): StatsFields {
    const { bytes, minTs, maxTs, appendMaxTs, crc, aborted } = this;
    return {
      bytes,
      minTs,
      maxTs,
      appendMaxTs,
      crc,
      ...this.#deletions,
      ...(aborted.length > 0 ? { aborted } : {}),
      ...(this.linked && { linked: true }),
    };
  }
}

function deletionsIn(header: BatchHeader, bytes: Uint8Array, at: number): number {
  try {
    let count = 0;
    for (const cursor = new RecordCursor(bytes, at); cursor.next();) if (cursor.isTombstone) count++;
    return count;
  } catch {
    return header.recordCount; // assume that all records of an unreadable batch are tombstones
  }
}

function requireInteger(json: Record<string, unknown>, key: string): number {
  const value = json[key];
  if (typeof value !== 'number' || !Number.isSafeInteger(value)) throw new Error(`${key} is not a whole number`);
  return value;
}

/** The wall time of a sealed segment's first append, or else the earliest that is known. */
export function firstAppendAt({ firstAppendTs, appendMinTs, appendMaxTs }: SegmentRow): number {
  return firstAppendTs ?? appendMinTs ?? appendMaxTs;
}

/** The row of a segment whose records are gone. The end of an open segment is unknown. */
export function lostRow(row: SegmentRow): SegmentRow {
  return { ...row, state: 'LOST', ...(isUnsealed(row) ? { end: -1 } : { hasOutcomes: true }) };
}

/** Whether the row is the gap that a restore or recovery left, not a segment that was lost. `epoch` is the shard's. */
export function isGap(row: SegmentRow, epoch: number): boolean {
  return row.state === 'LOST' && (row.leftBy !== undefined || row.skipped === true || isUnmarkedSkip(row, epoch));
}

export function segmentInfoOf(row: SegmentRow, epoch: number): SegmentInfo {
  return {
    id: row.id,
    instance: row.instance,
    state: row.state,
    base: row.base,
    end: row.end >= 0 ? row.end : undefined,
    epoch: row.epoch,
    bytes: row.bytes,
    ...(row.reset && { reset: row.reset }),
    ...(row.skipped && { skipped: true }),
    ...(isGap(row, epoch) && { isGap: true }),
    ...(row.leftBy && { leftBy: row.leftBy }),
    ...(row.hasOutcomes && { outcomes: { aborted: row.aborted ?? [], uncommitted: row.uncommitted ?? [] } }),
    ...(row.movedTo !== undefined && { movedTo: row.movedTo }),
    ...(row.appendMaxTs > 0 && { appendedAt: row.appendMaxTs }),
    ...(row.kept === true && row.deleteAfter !== undefined ? { keptUntil: row.deleteAfter } : {}),
  };
}
