/**
 * Appends and reads without promises or new buffers, for brokers that handle many shards in one request. They accept
 * any `Shard`: one that a program has implemented or wrapped gets its own methods called.
 */

import type { Allocate } from '../engine/built-in-reader.ts';
import type { Isolation, ReadOptions, Shard, ShardRead } from '../shard.ts';
import { readRecentOf } from './read/reading.ts';
import { LogShard } from './shard.ts';
import type { AppendListener } from './write/append-listener.ts';

const NO_OPTIONS = {};
const VALID_CRCS = { hasValidCrcs: true };

/** Like `shard.append([batch], { transaction, hasValidCrcs })`. */
export function submit(
  shard: Shard,
  batch: Uint8Array,
  transaction: number | undefined,
  hasValidCrcs: boolean,
  listener: AppendListener,
): void {
  const options = transaction !== undefined ? { transaction, hasValidCrcs } : hasValidCrcs ? VALID_CRCS : NO_OPTIONS;
  if (LogShard.isUnwrapped(shard) && shard.appendsDirectly) shard.log.submit([batch], options, listener);
  else forward(shard.append([batch], options), listener);
}

/** Like `shard.read`, if the shard has records at `from` in memory on this node. CRCs are not verified again. */
export function readRecent(
  shard: Shard,
  from: number,
  maxBytes: number,
  isolation: Isolation,
  allocate: Allocate,
): ShardRead | undefined {
  if (!LogShard.isUnwrapped(shard) || !shard.isLocal) return undefined;
  return readRecentOf(shard.log, from, maxBytes, isolation, allocate);
}

/**
 * Like `shard.read`, but a chunk may be in memory from `allocate`. No program has seen such a chunk, and nothing else
 * refers to its memory. Memory that is not in the result must not be reused, since a read may still be filling it.
 */
export function readInto(
  shard: Shard,
  from: number,
  options: ReadOptions,
  allocate: Allocate | undefined,
): Promise<ShardRead> {
  return LogShard.isUnwrapped(shard) ? shard.read(from, options, allocate) : shard.read(from, options);
}

function forward(append: ReturnType<Shard['append']>, listener: AppendListener): void {
  append.then(
    ({ base, next, duplicate }) => listener.appended(base, next, duplicate),
    (error: unknown) => listener.failed(error),
  );
}
