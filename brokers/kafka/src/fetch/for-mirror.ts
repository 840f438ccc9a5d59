import { forEachBatch, nextOffset, type ShardOffsets } from '@robustmq/core';
import { arrivalsOf, type KeptAtSource, keptBelow, unmarkedAborts } from '@robustmq/core/internal/mirror';
import { type Arrival, gapsIfOpen, knownRetainedFrom } from '@robustmq/core/internal/shard';
import { failure } from '../storage-errors.ts';
import type { PartitionFetch } from './partition-fetch.ts';
import { skipMarker } from './skip-marker.ts';

export const MIRROR_CLIENT_ID = 'robustmq-mirror';
/** Added to a gap's base, which puts its entry beyond all fetched offsets. */
const GAP_ENTRY = 2 ** 52;
/** The offset of the first entry about kept records. Unlike a gap's, their values are not negative. */
const KEPT_ENTRY = GAP_ENTRY;
const MAX_GAPS = 64;

/**
 * To a mirror, the log starts where retention has deleted nothing. It would otherwise take the deleted records around
 * those of a sleeping session for holes, and neither delete its own copies nor notice that it has missed them.
 */
export function hideExpired(one: PartitionFetch): void {
  if (one.shard === undefined || one.offsets === undefined) return;
  const logStart = knownRetainedFrom(one.shard);
  if (logStart <= one.offsets.logStart) return;
  one.offsets = { ...one.offsets, logStart };
  if (one.asked.fetchOffset < logStart) one.failed ??= failure('OFFSET_OUT_OF_RANGE', 'the offset has expired');
}

/**
 * Tells a mirror of the aborts that no marker shows. Its list of aborted transactions, which Kafka leaves out of an
 * uncommitted fetch, has the offsets before which they end. The commit markers of hidden transactions become holes.
 * Entries with negative numbers tell when the records arrived and where the log has gaps. Others, beyond all
 * fetched offsets, tell what is kept for an undo.
 */
export function adaptForMirror(one: PartitionFetch): void {
  if (one.shard === undefined || one.filtered !== undefined) return;
  for (const { base, end } of gapsIfOpen(one.shard)?.slice(-MAX_GAPS) ?? [])
    one.aborted = [...one.aborted, { producerId: -1 - end, first: GAP_ENTRY + base, last: GAP_ENTRY + base }];
  const kept = one.offsets && keptBelow(one.shard, one.offsets.logStart);
  if (kept !== undefined) one.aborted = [...one.aborted, ...entriesOf(kept)];
  if (one.chunks.length === 0) return;
  const found = unmarkedAborts(one.shard, one.asked.fetchOffset, one.from);
  if (found === undefined) {
    one.failed ??= failure('NOT_LEADER_OR_FOLLOWER', 'the partition was closed during the fetch');
    return;
  }
  const { ends, isVoidCommit } = found;
  const aborted = [...one.aborted];
  for (const { producerId, offset } of ends) aborted.push({ producerId, first: offset, last: offset });
  for (const { end, at } of arrivalsOf(one.shard, one.asked.fetchOffset, one.from))
    aborted.push({ producerId: -1 - Math.ceil(at), first: -end, last: -end });
  one.aborted = aborted;
  if (isVoidCommit === undefined) return;
  const chunks: Uint8Array[] = [];
  for (const chunk of one.chunks) {
    let start = 0;
    forEachBatch(chunk, (header, at) => {
      if (!isVoidCommit(header, chunk, at)) return;
      chunks.push(chunk.subarray(start, at), skipMarker(nextOffset(header)));
      start = at + header.bytes;
    });
    chunks.push(chunk.subarray(start));
  }
  one.chunks = chunks;
}

/** Reads the arrival times from the list that {@link adaptForMirror} fills. */
export function arrivalsIn(aborts: readonly { readonly producerId: number; readonly offset: number }[]): Arrival[] {
  return aborts
    .flatMap(({ producerId, offset }) => (offset < 0 ? { end: -offset, at: -1 - producerId } : []))
    .sort((a, b) => a.end - b.end);
}

/** Reads the gaps from the same list. Other products report none. */
export function gapsIn(aborts: Parameters<typeof arrivalsIn>[0]): NonNullable<ShardOffsets['gaps']> {
  return aborts.flatMap(({ producerId, offset }) =>
    offset >= GAP_ENTRY && producerId < 0 ? { base: offset - GAP_ENTRY, end: -1 - producerId } : [],
  );
}

/** Reads from the same list what the source keeps for an undo. Other products report nothing. */
export function keptIn(aborts: Parameters<typeof arrivalsIn>[0]): KeptAtSource | undefined {
  const valueAt = (index: number): number | undefined =>
    aborts.find(({ producerId, offset }) => offset === KEPT_ENTRY + index && producerId >= 0)?.producerId;
  const from = valueAt(0);
  if (from === undefined) return undefined;
  const [at = 0, keepMs = 0, ms = 0, bytes = 0] = [1, 2, 3, 4].map(valueAt);
  return { from, at, keepMs, retention: { ms: ms - 1, bytes: bytes - 1 } };
}

function entriesOf({ from, at, keepMs, retention: { ms, bytes } }: KeptAtSource): PartitionFetch['aborted'] {
  return [from, at, keepMs, ms + 1, bytes + 1].map((value, index) => ({
    producerId: Math.min(Math.ceil(value), Number.MAX_SAFE_INTEGER),
    first: KEPT_ENTRY + index,
    last: KEPT_ENTRY + index,
  }));
}
