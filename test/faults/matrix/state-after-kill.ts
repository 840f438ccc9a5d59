/**
 * The state that a killed node left in Meta: where each segment was stored at that moment, regardless of earlier
 * observations.
 */
import { join } from 'node:path';
import { openLevelMeta } from '@robustmq/meta';
import {
  chainPrefix,
  copyPrefix,
  headCodec,
  headKey,
  isUnsealed,
  liveSegments,
  type SegmentRow,
  segmentCodec,
} from '../../../core/src/chain/chain.ts';
import { rowsOf } from '../../../core/src/meta/rows-of.ts';
import type { OffsetRange } from '../crash/history.ts';

export interface ShardAfterKill {
  /** No offset at or above this one had been assigned. */
  readonly reserved: number;
  /** The segments, without those already replaced. */
  readonly rows: readonly SegmentRow[];
  /** The number of segment copies in progress. */
  readonly copies: number;
}

/** Reads the state of each topic's only shard. The node must not be running. */
export async function readShardsAfterKill(data: string, topicIds: readonly string[]): Promise<ShardAfterKill[]> {
  const meta = await openLevelMeta({ dir: join(data, 'meta') });
  try {
    const left: ShardAfterKill[] = [];
    for (const id of topicIds) {
      const head = await meta.get(headKey(id, 0));
      const chain = await Array.fromAsync(rowsOf(meta, chainPrefix(id, 0)));
      const copies = await meta.list({ prefix: copyPrefix(id, 0) });
      left.push({
        reserved: head === undefined ? 0 : headCodec.decode(head.value, head.key).reserved,
        rows: liveSegments(chain.map(({ key, value }) => segmentCodec.decode(value, key))),
        copies: copies.entries.length,
      });
    }
    return left;
  } finally {
    await meta.close();
  }
}

/** The offset ranges stored on instances that lose their data with the process. */
export function lostRanges(
  { rows, reserved }: ShardAfterKill,
  isVolatile: (instance: string) => boolean,
): OffsetRange[] {
  const bySeq = rows.toSorted((a, b) => a.seq - b.seq);
  const sealed = rows.filter((row) => !isUnsealed(row));
  const sealedEnd = sealed.reduce((end, row) => Math.max(end, row.end), 0);
  const unsealed = bySeq.filter(isUnsealed);
  const ranges: OffsetRange[] = sealed
    .filter((row) => row.state === 'SEALED' && isVolatile(row.instance))
    .map(({ base, end }) => ({ base, end }));
  for (const [index, row] of unsealed.entries()) {
    if (!isVolatile(row.instance)) continue;
    const before = unsealed[index - 1];
    // only the process knows where a prepared segment begins: after all sealed segments, or after an open one
    const followsDurable = row.base < 0 && before !== undefined && !isVolatile(before.instance);
    const base = row.base >= 0 ? row.base : Math.max(sealedEnd, before?.base ?? 0);
    const next = unsealed.slice(index + 1).find((other) => other.base >= 0);
    if (!followsDurable) ranges.push({ base, end: next?.base ?? reserved });
  }
  return ranges;
}
