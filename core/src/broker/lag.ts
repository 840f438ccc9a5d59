import type { ShardOffsets } from '../shard.ts';

/**
 * The lag of a reader at `offset`: the number of committed offsets from there on, excluding gaps. 0 if the reader is
 * ahead of the log, which can happen on a non-durable engine.
 */
export function lagFrom(offset: number, { logStart, committed, gaps = [] }: ShardOffsets): number {
  const from = Math.max(offset, logStart);
  const within = (base: number, end: number): number => Math.max(0, Math.min(end, committed) - Math.max(base, from));
  return gaps.reduce((lag, { base, end }) => lag - within(base, end), within(from, committed));
}
