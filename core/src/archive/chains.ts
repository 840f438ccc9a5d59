/** Reads from Meta the parts of segment chains that are stored on one instance. */
import type { ArchivePlace, ArchiveShelf } from '../engine.ts';
import { isStorageError } from '../errors.ts';
import type { Meta } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { chainPrefix, type HeadRow, headCodec, type SegmentRow, segmentCodec } from '../shard/chain.ts';
import type { ArchivedSegment } from './manifest.ts';

/**
 * The maximum number of times a chain is listed while its segments' offset ranges overlap. Segments are replaced
 * rarely, so a few attempts are enough. Any remaining overlap is reported by `archive verify`.
 */
const MAX_ATTEMPTS = 5;

/** `<topic id>/<shard>` of a key such as `chain/<topic id>/<shard>/<seq>`. */
export function shardNameOf(key: string): string {
  const [, topicId = '', shard = ''] = key.split('/');
  return `${topicId}/${shard}`;
}

/** Names of all shards that have a sealed segment on the instance. */
export async function shardsOn(meta: Meta, instance: string): Promise<Set<string>> {
  const found = new Set<string>();
  for await (const { key, value } of rowsOf(meta, 'chain/')) {
    const row = segmentCodec.decode(value, key);
    if (row.instance === instance && row.state === 'SEALED') found.add(shardNameOf(key));
  }
  return found;
}

/** The heads of all shards. */
export async function headsOf(meta: Meta): Promise<Map<string, HeadRow>> {
  const heads = new Map<string, HeadRow>();
  for await (const { key, value } of rowsOf(meta, 'shard/')) heads.set(shardNameOf(key), headCodec.decode(value, key));
  return heads;
}

/**
 * The sealed segments of a shard on an instance, in order, with their locations. Locations in `known` are reused. A
 * segment that has been deleted in the meantime is left out.
 */
export async function segmentsOn(
  meta: Meta,
  shelf: ArchiveShelf,
  name: string,
  instance: string,
  known: ReadonlyMap<string, ArchivePlace>,
): Promise<ArchivedSegment[]> {
  const segments: ArchivedSegment[] = [];
  for (const row of await sealedRows(meta, name, instance)) {
    const place = known.get(row.id) ?? (await placeOf(shelf, row.id));
    if (place !== undefined) segments.push(toArchivedSegment(row, place));
  }
  return segments;
}

async function placeOf(shelf: ArchiveShelf, id: string): Promise<ArchivePlace | undefined> {
  try {
    return await shelf.place(id);
  } catch (error) {
    // deleted since its row was read, or lost: either way it cannot be restored
    if (isStorageError(error, 'SEGMENT_UNKNOWN', 'SEGMENT_LOST')) return undefined;
    throw error;
  }
}

/**
 * Retries if rows overlap: if a segment is replaced between two pages of the listing, both it and its replacement can
 * appear.
 */
async function sealedRows(meta: Meta, name: string, instance: string): Promise<SegmentRow[]> {
  const [topicId = '', shard = ''] = name.split('/');
  for (let attempt = 1; ; attempt++) {
    const rows: SegmentRow[] = [];
    for await (const { key, value } of rowsOf(meta, chainPrefix(topicId, Number(shard)))) {
      const row = segmentCodec.decode(value, key);
      if (row.instance === instance && row.state === 'SEALED') rows.push(row);
    }
    rows.sort((a, b) => a.base - b.base);
    const hasNoOverlap = rows.every((row, index) => row.base >= (rows[index - 1]?.end ?? 0));
    if (hasNoOverlap || attempt === MAX_ATTEMPTS) return rows;
  }
}

function toArchivedSegment(row: SegmentRow, place: ArchivePlace): ArchivedSegment {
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
    ...(row.compacted === true ? { compacted: true } : {}),
    place,
  };
}
