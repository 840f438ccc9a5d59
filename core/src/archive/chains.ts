/** Reads from Meta the parts of segment chains that are stored on one instance. */

import { withOutcomesIn } from '../batch/transactions/aborted.ts';
import { chainPrefix, liveSegments, type SegmentRow, segmentCodec } from '../chain/chain.ts';
import type { ArchivePlace, ArchiveShelf } from '../engine.ts';
import type { Meta } from '../meta/port.ts';
import { pagesOf, rowsOf } from '../meta/rows-of.ts';
import { isStorageError } from '../runtime/errors.ts';
import { withoutReplaced } from './join-tiers.ts';
import type { ArchivedSegment } from './manifest.ts';

/**
 * The maximum number of times a chain is listed while its segments' offset ranges overlap. Segments are replaced
 * rarely, so a few attempts are enough. Any remaining overlap is reported by `archive verify`.
 */
const MAX_ATTEMPTS = 5;

export interface OpenRow {
  readonly key: string;
  readonly id: string;
  readonly base: number;
}

/** `<topic id>/<shard>` of a key such as `chain/<topic id>/<shard>/<seq>`. */
export function shardNameOf(key: string): string {
  const [, topicId = '', shard = ''] = key.split('/');
  return `${topicId}/${shard}`;
}

/**
 * The names of all shards that have a segment for the instance's manifest. If a move from another instance waits for
 * that manifest, `movesUpTo` is the revision at which the listing began, otherwise 0, and `moved` has its shard.
 */
export async function shardsOn(
  meta: Meta,
  instance: string,
): Promise<{ names: Set<string>; moved: Set<string>; movesUpTo: number }> {
  const names = new Set<string>();
  const moved = new Set<string>();
  let revision: number | undefined;
  for await (const page of pagesOf(meta, { prefix: 'chain/' })) {
    revision ??= page.revision;
    for (const { key, value } of page.entries) {
      const row = segmentCodec.decode(value, key);
      if (isListed(row, instance) || isOpenOn(row, instance)) names.add(shardNameOf(key));
      if (row.movedTo === instance) moved.add(shardNameOf(key));
    }
  }
  return { names, moved, movesUpTo: moved.size > 0 ? (revision ?? 0) : 0 };
}

export function isListed(row: SegmentRow, instance: string): boolean {
  return row.instance === instance && (row.state === 'SEALED' || row.movedTo !== undefined);
}

function isOpenOn(row: SegmentRow, instance: string): boolean {
  return row.instance === instance && (row.state === 'OPEN' || row.state === 'RECOVERING');
}

/**
 * Adds their locations to a shard's segments, which may wait for the store. Locations in `known` are reused. A segment
 * that has been deleted in the meantime is left out, and so is one that the engine cannot read.
 */
export async function locate(
  { rows, gaps }: Pick<SealedRows, 'rows' | 'gaps'>,
  shelf: ArchiveShelf,
  known: ReadonlyMap<string, ArchivePlace>,
  unreadable = (_row: SegmentRow): void => {},
): Promise<ArchivedSegment[]> {
  const segments: ArchivedSegment[] = [];
  for (const row of rows) {
    const place = known.get(row.id) ?? (await placeOf(shelf, row, unreadable));
    if (place === undefined) continue;
    let gapFrom = row.base;
    for (let gap = gaps.get(gapFrom); gap !== undefined; gap = gaps.get(gapFrom)) gapFrom = gap.base;
    const gapLeftBy = gaps.get(row.base)?.leftBy;
    segments.push({
      ...toArchivedSegment(row, place),
      ...(gapFrom < row.base && { gapFrom }),
      ...(gapLeftBy && { gapLeftBy }),
    });
  }
  return segments;
}

async function placeOf(
  shelf: ArchiveShelf,
  row: SegmentRow,
  unreadable: (row: SegmentRow) => void,
): Promise<ArchivePlace | undefined> {
  try {
    return await shelf.place(row.id);
  } catch (error) {
    if (isStorageError(error, 'SEGMENT_LOST', 'CORRUPT')) unreadable(row);
    else if (!isStorageError(error, 'SEGMENT_UNKNOWN')) throw error;
    return undefined;
  }
}

export interface SealedRows {
  readonly rows: readonly SegmentRow[];
  /** The offset gaps, by their end. */
  readonly gaps: ReadonlyMap<number, SegmentRow>;
  /** The shard's open segment, if that is on the instance. */
  readonly open: OpenRow | undefined;
  /** The lowest offset of the moves that wait for the instance's manifest, or infinity. */
  readonly movedFrom: number;
}

/**
 * The sealed segments of a shard on an instance, in order. This includes those that have moved to an archive whose
 * manifest does not list them yet. Retries if rows overlap: if a segment is replaced between two pages of the listing,
 * both it and its replacement can appear.
 */
export async function sealedRows(meta: Meta, name: string, instance: string): Promise<SealedRows> {
  const [topicId = '', shard = ''] = name.split('/');
  for (let attempt = 1; ; attempt++) {
    const chain: SegmentRow[] = [];
    const gaps = new Map<number, SegmentRow>();
    let open: OpenRow | undefined;
    let movedFrom = Number.POSITIVE_INFINITY;
    for await (const { key, value } of rowsOf(meta, chainPrefix(topicId, Number(shard)))) {
      const row = segmentCodec.decode(value, key);
      if (row.movedTo === instance) movedFrom = Math.min(movedFrom, row.base);
      chain.push(row);
      if (isOpenOn(row, instance)) open ??= { key, id: row.id, base: row.base };
      else if (row.state === 'LOST' && row.base < row.end) gaps.set(row.end, row);
    }
    const rows = withKnownOutcomes(chain).filter((row) => isListed(row, instance));
    rows.sort((a, b) => a.base - b.base);
    // the source of a move overlaps its own copy if that has moved back here
    if (rows.some((row) => row.movedTo !== undefined)) return { rows: withoutReplaced(rows), gaps, open, movedFrom };
    const hasNoOverlap = rows.every((row, index) => row.base >= (rows[index - 1]?.end ?? 0));
    if (hasNoOverlap || attempt === MAX_ATTEMPTS) return { rows, gaps, open, movedFrom };
  }
}

export function toArchivedSegment(row: SegmentRow, place: ArchivePlace): ArchivedSegment {
  const { seq, id, base, end, epoch, epochs, aborted, bytes, crc, minTs, maxTs, appendMaxTs } = row;
  return {
    seq,
    id,
    base,
    end,
    epoch,
    ...(epochs === undefined ? {} : { epochs }),
    bytes,
    crc,
    minTs,
    maxTs,
    appendMaxTs,
    ...(aborted === undefined ? {} : { aborted }),
    ...(row.uncommitted === undefined ? {} : { uncommitted: row.uncommitted }),
    ...(row.reset?.length && { reset: row.reset }),
    ...(row.linked && { linked: true }),
    ...(row.compacted === true ? { compacted: true } : {}),
    place,
  };
}

function withKnownOutcomes(chain: readonly SegmentRow[]): readonly SegmentRow[] {
  const skips = new Set(chain.flatMap(({ skipped, base }) => (skipped ? base : [])));
  return chain.map((row) => {
    if (row.uncommitted === undefined || !skips.has(row.end)) return row;
    const next = liveSegments(chain).find(({ base, skipped }) => base >= row.end && !skipped);
    return next?.state === 'SEALED' ? withOutcomesIn(row, next) : row;
  });
}
