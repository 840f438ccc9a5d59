/** What a takeover asks of the engines, before the storage is open. */

import { withoutReplaced } from '../../archive/join-tiers.ts';
import { forEachBatch } from '../../batch/check.ts';
import { epochStarts, firstOverlap, liveSegments, type SegmentRow } from '../../chain/chain.ts';
import type { EngineInstance } from '../../engine/instance.ts';
import type { SegmentRead, SegmentReader, SegmentState } from '../../engine.ts';
import { sleep } from '../../runtime/async/sleep.ts';
import { isStorageError } from '../../runtime/errors.ts';
import { instanceOf, type ShardEnvironment } from '../../shard/environment.ts';
import { withReader } from '../../shard/read/with-reader.ts';
import { batchesOf, replaySegment, sealedRow } from '../../shard/write/recovery.ts';
import { epochsOf } from './fork.ts';

export type SegmentAccess = Pick<ShardEnvironment, 'engines' | 'nodeId' | 'clock' | 'logger'>;

/** Asks for the end of an open segment or, if the row has one, for its sealed row. */
export interface SegmentQuery {
  readonly row: SegmentRow;
  readonly epoch: number;
}

export interface ChunkQuery {
  readonly row: Pick<SegmentRow, 'instance' | 'id'>;
  readonly from: number;
  readonly maxBytes: number;
}

export interface ClusterAccess extends SegmentAccess {
  /** Calls {@link inspectSegment} on another node. */
  inspectOn?: ((node: number, query: SegmentQuery) => Promise<SegmentRow>) | undefined;
  /** Calls {@link readChunk} on another node. */
  readOn?: ((node: number, query: ChunkQuery) => Promise<SegmentRead>) | undefined;
}

interface Source {
  readonly state: SegmentState;
  readonly isWhole: boolean;
  batches(): AsyncIterable<Uint8Array>;
  /** A segment whose remaining records are appended to the copy, if they still exist. */
  readonly tail: SegmentRow | undefined;
}

export const RETRY_MS = 500;
const LIST_PAGE_SIZE = 1000;

/** Answers the node that runs the takeover, about a segment on this node's disk. */
export function inspectSegment(access: SegmentAccess, { row, epoch }: SegmentQuery): Promise<SegmentRow> {
  return row.end < 0 ? withEnd({ ...access, retriesUntil: 0 }, row, epoch) : replayed(access, row);
}

export function readChunk(access: SegmentAccess, { row, from, maxBytes }: ChunkQuery): Promise<SegmentRead> {
  return readStored(access, row, (reader) => reader.read(from, { maxBytes }));
}

/** Undefined unless the segment is on another node. */
export function inspectRemote(access: ClusterAccess, query: SegmentQuery): Promise<SegmentRow> | undefined {
  const { node = access.nodeId } = query.row;
  return node === access.nodeId ? undefined : access.inspectOn?.(node, query);
}

/** Seals an open segment in its engine. The row stays open, and gets no end if that cannot be found out. */
export async function withEnd(
  access: ClusterAccess & { readonly retriesUntil: number },
  row: SegmentRow,
  epoch: number,
): Promise<SegmentRow> {
  const engine = access.engines.get(row.instance)?.engine;
  try {
    // another node's disk has another incarnation
    if (engine?.incarnation !== row.incarnation)
      return isVolatile(access, row) ? { ...row, end: row.base } : await (inspectRemote(access, { row, epoch }) ?? row);
    const { end } = await engine.recover(row.id, { epoch });
    return { ...row, end, base: row.base >= 0 ? row.base : await readStored(access, row, (one) => one.offsets().base) };
  } catch (error) {
    if (isStorageError(error, 'SEGMENT_UNKNOWN', 'SEGMENT_LOST')) return { ...row, end: row.base };
    if (!isStorageError(error) || engine?.shelf !== undefined) throw error;
    if (error.retryable && access.clock.monotonic() < access.retriesUntil)
      return await sleep(access, RETRY_MS).then(() => withEnd(access, row, epoch));
    access.logger.warn({ segment: row.id, err: error }, 'the end of this segment is not known');
    return row;
  }
}

/** Stores the batches below the row's end as a new segment. */
export async function copySegment(access: SegmentAccess, row: SegmentRow, source: Source): Promise<SegmentRow> {
  const { state, tail } = source;
  const { engine } = instanceOf(access, row.instance);
  async function* batches(): AsyncGenerator<Uint8Array> {
    for await (const chunk of source.batches()) {
      let length = 0;
      forEachBatch(chunk, ({ baseOffset, bytes }) => {
        if (baseOffset < row.end) length += bytes;
      });
      if (length > 0) yield chunk.subarray(0, length);
    }
    if (tail === undefined) return;
    const reader = await instanceOf(access, tail.instance).engine.openReader(tail.id);
    try {
      for await (const { header, bytes, at } of batchesOf(reader, { from: row.end, end: tail.end }))
        yield bytes.subarray(at, at + header.bytes);
    } finally {
      await reader.close();
    }
  }
  const start = { ...row, epochs: epochsOf(row).filter(({ base }) => base < row.end) };
  const copy = { ...row, ...epochFields(tail ? [start, tail] : [start]), end: tail?.end ?? row.end };
  try {
    await engine.ingest(row.id, { base: copy.base, end: copy.end, epoch: copy.epoch, state, uid: row.id }, batches());
  } catch (error) {
    if (tail === undefined || !isStorageError(error, 'SEGMENT_LOST', 'SEGMENT_UNKNOWN')) throw error;
    access.logger.error({ segment: tail.id, from: row.end }, 'the rest of this segment was deleted from the store');
    return await copySegment(access, row, { ...source, tail: undefined });
  }
  return source.isWhole ? row : await replayed(access, copy);
}

/**
 * Looks for the merged and compacted successors of segments that are gone from a shared store without manifests.
 */
export async function findReplacements(access: SegmentAccess, stored: readonly SegmentRow[]): Promise<SegmentRow[]> {
  const live = liveSegments(stored).filter(({ state, base }) => state !== 'LOST' && base >= 0);
  const gone = new Set<SegmentRow>();
  const found: SegmentRow[] = [];
  for (const [name, own] of Map.groupBy(live, ({ instance }) => instance)) {
    const { engine, capabilities } = access.engines.get(name) ?? {};
    const [first] = own;
    if (!first || engine?.incarnation !== first.incarnation || engine.shelf || capabilities?.placement !== 'cluster')
      continue;
    const prefix = first.id.slice(0, first.id.lastIndexOf('-') + 1);
    const all: string[] = [];
    for (let isFull = true; isFull;) {
      const page = await engine.list({ prefix, after: all.at(-1) ?? prefix, limit: LIST_PAGE_SIZE });
      all.push(...page);
      isFull = page.length === LIST_PAGE_SIZE;
    }
    const ids = new Set(all);
    for (const row of own) if (!ids.has(row.id)) gone.add(row);
    for (const { id } of stored) ids.delete(id);
    for (const id of gone.size > 0 ? ids : []) {
      const row = { ...first, id, seq: Number(id.slice(prefix.length)) };
      const offsets = await readStored(access, row, (reader) => reader.offsets()).catch((error: unknown) => {
        if (!isStorageError(error, 'SEGMENT_NOT_SEALED')) throw error;
      });
      if (offsets) found.push({ ...row, base: offsets.base, end: offsets.end });
    }
  }
  const current = withoutReplaced(found);
  const listed: SegmentRow[] = [];
  for (const [row, sources] of Map.groupBy(live, (one) => firstOverlap(current, one)))
    if (row !== undefined && sources.some((one) => gone.has(one)) && sources.every(({ end }) => end <= row.end))
      listed.push(await replayed(access, { ...row, ...epochFields(sources), appendMaxTs: access.clock.wall() }));
  // compaction may have removed the backup's values in favor of those that follow
  for (const row of current.filter(({ base }) => base > (live.at(-1)?.base ?? 0))) {
    const last = listed.at(-1);
    if (last?.end === row.base) listed.push(await replayed(access, { ...row, ...following(last) }));
  }
  return listed;
}

function following({ end: base, epoch, appendMaxTs }: SegmentRow): Partial<SegmentRow> {
  return { epoch, epochs: [{ base, epoch }], appendMaxTs };
}

/** Whether the segment is in a shared store without manifests. Meta does not know where an open one ends there. */
export function isInKeyValueStore({ engines }: SegmentAccess, { instance, incarnation }: SegmentRow): boolean {
  const found = engines.get(instance);
  return found?.engine.incarnation === incarnation && isKeyValueStore(found);
}

export function isKeyValueStore({ engine, capabilities }: EngineInstance): boolean {
  return capabilities.placement === 'cluster' && !engine.shelf && !engine.replication;
}

function isVolatile({ engines }: SegmentAccess, { instance }: SegmentRow): boolean {
  return engines.get(instance)?.capabilities.durability === 'none';
}

function epochFields(rows: readonly SegmentRow[]): Required<Pick<SegmentRow, 'epoch' | 'epochs'>> {
  const epochs = epochStarts(rows);
  return { epochs, epoch: epochs.at(-1)?.epoch ?? 0 };
}

/** Derives all that the row says about its contents from the batches. */
export async function replayed(access: SegmentAccess, given: SegmentRow): Promise<SegmentRow> {
  const { aborted, uncommitted, openFrom, endState, reset, compacted, records, deletions, ...row } = given;
  const { id, base: from, end, appendMaxTs } = row;
  const { stats, state } = await readStored(access, row, (reader) =>
    replaySegment(reader, id, { from, end }, appendMaxTs),
  );
  return sealedRow(row, end, stats, state, appendMaxTs);
}

export async function readStored<T>(
  access: SegmentAccess,
  { instance, id }: ChunkQuery['row'],
  use: (reader: SegmentReader) => T | Promise<T>,
): Promise<T> {
  return await withReader(instanceOf(access, instance).engine.openReader(id), use);
}
