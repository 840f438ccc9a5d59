/**
 * Appends and reads without promises, for brokers that handle many shards in one request. They accept any `Shard`: one
 * that a program has implemented or wrapped gets its own methods called.
 */

import type { Allocate } from '../engine/built-in-writer.ts';
import type { Isolation, Shard } from '../shard.ts';
import { type RecentRead, readRecentOf } from './read/reading.ts';
import { LogShard } from './shard.ts';
import type { AppendListener } from './write/append-listener.ts';

const NO_OPTIONS = {};

/** Like `shard.append([batch], { transaction })`. */
export function submit(
  shard: Shard,
  batch: Uint8Array,
  transaction: number | undefined,
  listener: AppendListener,
): void {
  const options = transaction === undefined ? NO_OPTIONS : { transaction };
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
): RecentRead | undefined {
  if (!LogShard.isUnwrapped(shard) || !shard.isLocal) return undefined;
  return readRecentOf(shard.log, from, maxBytes, isolation, allocate);
}

function forward(append: ReturnType<Shard['append']>, listener: AppendListener): void {
  append.then(
    ({ base, next, duplicate }) => listener.appended(base, next, duplicate),
    (error: unknown) => listener.failed(error),
  );
}
