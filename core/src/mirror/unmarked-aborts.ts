/** The source's side: the aborts that a mirror can find neither by a marker nor by a hole in the log. */

import { type BatchHeader, isControl } from '../batch/header.ts';
import { AbortedIndex, abortedIn } from '../batch/transactions/aborted.ts';
import { endingOf } from '../batch/transactions/control-batch.ts';
import { LogShard } from '../shard/shard.ts';
import type { Shard } from '../shard.ts';

export interface UnmarkedAborts {
  /** In offset order. The producer's open transaction is aborted just before `offset`. */
  readonly ends: readonly { readonly producerId: number; readonly offset: number }[];
  /** Whether the batch is the commit marker of a transaction that a restore has hidden. Absent if none can be. */
  readonly isVoidCommit?: (header: BatchHeader, bytes: Uint8Array, at: number) => boolean;
}

/** For the offsets in `[from, to)`. Undefined if the shard is not open on this node. */
export function unmarkedAborts(shard: Shard, from: number, to: number): UnmarkedAborts | undefined {
  if (!(shard instanceof LogShard)) return { ends: [] };
  if (!shard.log.isOpen) return undefined;
  const { rows } = shard.log;
  // both kinds of abort are in sealed segments
  if (from > (rows.at(-1)?.end ?? -1)) return { ends: [] };
  const ends = rows.flatMap(({ end: offset, reset = [] }) =>
    offset < from || offset >= to ? [] : reset.map((producerId) => ({ producerId, offset })),
  );
  const aborted = abortedIn(rows, [], { from, to });
  if (aborted.length === 0) return { ends };
  const index = new AbortedIndex(aborted);
  return {
    ends,
    isVoidCommit: (header, bytes, at) => isControl(header) && index.has(header) && endingOf(bytes, at) === 'commit',
  };
}
