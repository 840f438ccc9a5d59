/** Loads a shard's state from its log. This node owns the shard, and its machine appends nothing meanwhile. */
import { type Clock, forEachBatch, type Shard, type ShardRead, StorageError } from '@robustmq/core';
import { isControl, isTransactional, RecordCursor } from '@robustmq/core/internal/batch';
import { Pace } from '@robustmq/core/internal/runtime';
import { isVisibleToReaders } from '@robustmq/core/internal/shard';
import { whereOf } from './errors.ts';
import type { Machine, StateRecord } from './machine.ts';

const READ_BYTES = 1_048_576;
/** Records between checks of the clock. */
const RECORDS_PER_CLOCK_CHECK = 256;

export interface LoadOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** Called for each record read. */
  counted(): void;
  /** Called with the last stable offset that the state is based on. */
  reached?(end: number): void;
}

/** @throws any error from reading the shard or from `apply` */
export async function load<State>(
  shard: Shard,
  machine: Pick<Machine<State, never, unknown>, 'create' | 'apply'>,
  options: LoadOptions,
): Promise<State> {
  const { clock, counted } = options;
  for (;;) {
    const since = clock.monotonic();
    const segments = await segmentsOf(shard);
    const state = machine.create();
    await replay(shard, options, (record) => {
      machine.apply(state, record);
      counted();
    });
    // Compaction may remove a tombstone after we have read the record that it deletes, but before we reach the
    // tombstone. That can happen only if the load outlasts the tombstone's retention and segments were rewritten, so in
    // that case load again. Nothing is deleted during the load, so the next attempt finds the segments stable.
    const isWithinRetention = clock.monotonic() - since < shard.topic.settings.deleteRetentionMs;
    if (isWithinRetention) return state;
    const now = new Set(await segmentsOf(shard));
    if (segments.every((id) => now.has(id))) return state;
  }
}

async function segmentsOf(shard: Shard): Promise<string[]> {
  const segments = await shard.segments();
  return segments.flatMap(({ id, state }) => (state === 'DELETING' ? [] : [id]));
}

/** Applies every record in order, yielding to the event loop periodically. */
async function replay(shard: Shard, options: LoadOptions, apply: (record: StateRecord) => void): Promise<void> {
  const { clock, signal } = options;
  const pace = new Pace(clock);
  const { logStart, committed, lastStable } = await shard.offsets();
  options.reached?.(lastStable);
  let untilClockCheck = RECORDS_PER_CLOCK_CHECK;
  for (let at = logStart; at < committed;) {
    const isolation = at < lastStable ? 'stable' : 'committed';
    const read = await shard.read(at, { maxBytes: READ_BYTES, isolation, signal });
    const { next } = read;
    for (const cursor of cursorsOf(read, lastStable)) {
      while (cursor.next()) {
        if (cursor.offset >= at) applyTo(apply, cursor);
        if (--untilClockCheck > 0) continue;
        untilClockCheck = RECORDS_PER_CLOCK_CHECK;
        await pace.turn();
        signal.throwIfAborted();
      }
    }
    if (next <= at) throw new StorageError('CORRUPT', `cannot read at offset ${at}`, { where: whereOf(shard) });
    at = next;
  }
}

/**
 * Yields a cursor for each batch to replay. The machine's own records are not transactional, so they are replayed even
 * beyond the start of an open transaction.
 */
function* cursorsOf(read: ShardRead, lastStable: number): Generator<RecordCursor> {
  for (const chunk of read.chunks) {
    const batches: number[] = [];
    forEachBatch(chunk, (header, at) => {
      if (
        header.baseOffset < lastStable
          ? isVisibleToReaders(header, read)
          : !isTransactional(header) && !isControl(header)
      )
        batches.push(at);
    });
    for (const at of batches) yield new RecordCursor(chunk, at);
  }
}

/** Copies the value: a machine may keep it, and a view would retain the whole read buffer. */
function applyTo(apply: (record: StateRecord) => void, cursor: RecordCursor): void {
  const { key, value, offset } = cursor;
  if (key === null) return;
  apply({
    key: Buffer.from(key.buffer, key.byteOffset, key.length).toString(),
    value: value === null ? null : Buffer.from(value),
    headers: cursor.headers(),
    offset,
  });
}
