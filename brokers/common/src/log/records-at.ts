import { type Clock, nextOffset, type Shard, type StoredRecord } from '@robustmq/core';
import { checkShape } from '@robustmq/core/internal/batch';
import { Pace } from '@robustmq/core/internal/runtime';
import { retryUntil } from '../retry-until.ts';
import { readSkippingTrimmed } from './read-shard.ts';
import { openBatch, recordOf } from './records-in.ts';

/** Size of one read where the wanted records are dense. */
const READ_BYTES = 65_536;
/** Records are dense if `DENSE_RECORDS` of them are within `DENSE_SPAN` offsets. */
const DENSE_RECORDS = 4;
const DENSE_SPAN = 1000;
/** A batch that decompresses to more than this is not read back. */
export const MAX_DECOMPRESSED_BYTES: number = 64 * 1024 * 1024;

export interface ReadBackOptions {
  readonly clock: Clock;
  readonly signal?: AbortSignal;
  /** How long to wait for a temporarily unreadable shard. Defaults to 0. */
  readonly timeoutMs?: number;
  /** Called for each offset whose record was removed by compaction or retention. */
  gone(offset: number): void;
}

/** Reads the records at the given ascending offsets of a shard, in pieces. */
export async function* recordsAt(
  shard: Shard,
  offsets: ArrayLike<number>,
  { clock, signal, gone, timeoutMs = 0 }: ReadBackOptions,
): AsyncGenerator<readonly StoredRecord[]> {
  const pace = new Pace(clock);
  const wanted = (at: number): number => offsets[at] ?? Number.POSITIVE_INFINITY;
  let at = 0;
  const skipTo = (offset: number): void => {
    for (; wanted(at) < offset; at++) gone(wanted(at));
  };
  while (at < offsets.length) {
    const from = wanted(at);
    const isDense = wanted(at + DENSE_RECORDS - 1) - from < DENSE_SPAN;
    const options = { maxBytes: isDense ? READ_BYTES : 1, ...(signal && { signal }) };
    const read = await retryUntil(clock, clock.monotonic() + timeoutMs, () =>
      readSkippingTrimmed(shard, from, options),
    );
    const found: StoredRecord[] = [];
    for (const chunk of read.chunks)
      for (let position = 0; position < chunk.length;) {
        const header = checkShape(chunk, position);
        const begin = position;
        position += header.bytes;
        skipTo(header.baseOffset);
        if (wanted(at) >= nextOffset(header)) continue;
        const cursor = await openBatch(chunk, begin, header);
        while (wanted(at) < nextOffset(header) && cursor.next()) {
          const turn = pace.step(cursor.steps);
          if (turn !== undefined) await turn;
          skipTo(cursor.offset);
          if (wanted(at) !== cursor.offset) continue;
          found.push(recordOf(cursor));
          at++;
        }
        skipTo(nextOffset(header));
        await pace.turn();
      }
    skipTo(Math.max(read.next, from + 1));
    if (found.length > 0) yield found;
  }
}
