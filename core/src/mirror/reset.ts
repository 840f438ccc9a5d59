import { MAX_ABORTED } from '../batch/transactions/aborted.ts';
import type { SegmentRow } from '../chain/chain.ts';
import { ShardState } from '../shard/state/shard-state.ts';

/** The state without any producer, and without the open transactions of `aborted`. */
export function resetState(state: ShardState, aborted: readonly number[]): ShardState {
  return new ShardState(undefined, state.transactions.without(aborted));
}

/** Records {@link resetState} at the end of a sealed segment. See {@link SegmentRow.reset}. */
export function resetRow(row: SegmentRow, before: ShardState, aborted: readonly number[]): SegmentRow {
  const { openFrom: _, uncommitted: __, ...kept } = row;
  const after = resetState(before, aborted);
  const { oldest } = after.transactions;
  const ended = before.transactions
    .list()
    .filter(({ producerId }) => aborted.includes(producerId))
    .map((one) => ({ ...one, last: row.end - 1 }));
  return {
    ...kept,
    reset: [...(row.reset ?? []), ...aborted],
    // stored whatever its size, because a replay of the segment would not give it
    endState: Buffer.from(after.encode(0)).toString('base64'),
    ...(ended.length > 0 && { aborted: [...(row.aborted ?? []), ...ended] }),
    ...(oldest !== undefined && { openFrom: oldest, uncommitted: after.transactions.list().slice(0, MAX_ABORTED) }),
  };
}
