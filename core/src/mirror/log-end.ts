import { patchOffsetAndEpoch } from '../batch/header.ts';
import type { BegunTransaction } from '../batch/transactions/aborted.ts';
import type { SegmentRow } from '../chain/chain.ts';
import { deletionTime, timeToStore } from '../runtime/deletion-clock.ts';
import { StorageError } from '../runtime/errors.ts';
import type { ChainChange } from '../shard/chain-store.ts';
import { instanceOf } from '../shard/environment.ts';
import type { LogParts } from '../shard/log-parts.ts';
import { ShardState } from '../shard/state/shard-state.ts';
import { storeCopy } from '../shard/upkeep/rewrite.ts';
import { gapAfter, sealedRow } from '../shard/write/recovery.ts';
import { type CopiedBatch, piecesOf } from './copied-batches.ts';
import { resetRow, resetState } from './reset.ts';

const CHUNK_BYTES = 1024 * 1024;

/**
 * The changes to the end of a mirror's log that an append cannot make. Each takes effect in one commit to Meta. The
 * caller runs them one at a time, and appends nothing meanwhile.
 */
export class LogEnd {
  readonly #parts: LogParts;

  constructor(parts: LogParts) {
    this.#parts = parts;
  }

  /** Waits until this node owns the shard and the outcome of every append is known. */
  async settle(): Promise<void> {
    const { log, state, dispatcher } = this.#parts;
    for (;;) {
      await log.ownAndRecover();
      if (state.is('ready') && dispatcher.queue.isEmpty) return;
      if (!state.is('stopped')) await state.changed();
    }
  }

  async seal(): Promise<void> {
    const { log, state } = this.#parts;
    // an archive round may open the next segment
    do {
      await this.settle();
      await log.rollNow();
    } while (log.open !== undefined || !state.is('ready'));
    await log.recorder.record();
  }

  /** Adds a sealed segment that ends at `end`. Call {@link seal} first. */
  async ingest(batches: readonly CopiedBatch[], end: number): Promise<void> {
    const { log, dispatcher } = this.#parts;
    const { environment, epoch } = log;
    const base = Math.min(log.committed, batches[0]?.header.baseOffset ?? end);
    this.#shrinkGap(base);
    await this.#reserve(end);
    const to = instanceOf(environment, log.topic.settings.engine);
    const now = Math.floor(timeToStore(environment.clock));
    const before = this.#parts.state.derived.encode(deletionTime(environment.clock));
    const state = ShardState.decode(before, log.where);
    for (const { header, bytes } of batches) patchOffsetAndEpoch(bytes, header.baseOffset, epoch);
    const bytes = batches.reduce((sum, { header }) => sum + header.bytes, 0);
    const { seq, id, head } = log.recorder.takeSeq();
    const prepared = log.recorder.newRow(to, epoch, { seq, id });
    const content = async () => ({ base, end, epoch, bytes, state: before, chunks: chunksOf(batches) });
    await storeCopy(log, { seq, id, head }, { to }, content, async (stats, intentKey) => {
      for (const one of batches) stats.addAborted(state.apply(one.header, one.bytes, 0, now));
      const row: SegmentRow = {
        ...sealedRow({ ...prepared, base }, end, stats, state, deletionTime(environment.clock)),
        appendMaxTs:
          batches.reduce((newest, { date }) => Math.max(newest, date), 0) || (log.rows.at(-1)?.appendMaxTs ?? now),
        ...(log.topic.settings.archive.within !== undefined && { firstAppendTs: now }),
      };
      await this.#commit(end, state, () => {
        const gap = this.#shrinkGap(base);
        return { ...gap, puts: [...(gap.puts ?? []), row], otherDeletes: [intentKey] };
      });
      return true;
    });
    const records = batches.reduce((sum, { header }) => sum + header.recordCount, 0);
    dispatcher.count(records, bytes, batches.length);
  }

  /** Aborts the chosen transactions without a marker, and forgets all producers. */
  async reset(isAborted: (open: BegunTransaction) => boolean): Promise<void> {
    await this.seal();
    const { log, dispatcher } = this.#parts;
    const state = this.#parts.state.derived;
    const aborted = state.transactions.list().flatMap((open) => (isAborted(open) ? open.producerId : []));
    await this.#commit(log.committed, resetState(state, aborted), () => {
      const last = log.rows.at(-1);
      return last?.state === 'SEALED' ? { puts: [resetRow(last, state, aborted)] } : undefined;
    });
    dispatcher.queue.forgetProducers();
  }

  async skipTo(end: number): Promise<void> {
    const { log } = this.#parts;
    await this.reset(() => true);
    await this.#reserve(end);
    await this.#commit(end, new ShardState(), () => {
      const last = log.rows.at(-1);
      if (last === undefined) return { head: { logStart: end } };
      if (last.state === 'LOST') return { puts: [{ ...last, end }] };
      const { seq, id, head } = log.recorder.takeSeq();
      return { head, puts: [{ ...gapAfter(last, { seq, id }), end }] };
    });
  }

  /** After {@link skipTo}, the first batch may begin below the log's end. @throws BATCH_INVALID at any other time */
  #shrinkGap(base: number): ChainChange {
    const { rows, committed, where } = this.#parts.log;
    const last = rows.at(-1);
    if (last === undefined || base >= last.end) return {};
    if (last.state !== 'LOST' || base < last.base) {
      const message = `the source's batch at offset ${base} overlaps the copy, which ends at ${committed}`;
      throw new StorageError('BATCH_INVALID', message, { where });
    }
    return base === last.base ? { deletes: [last.seq] } : { puts: [{ ...last, end: base }] };
  }

  async #reserve(end: number): Promise<void> {
    const { recorder } = this.#parts.log;
    if (end >= this.#parts.state.reserved)
      await new Promise<void>((resolve, reject) => recorder.reserve(end, resolve, reject));
  }

  async #commit(end: number, state: ShardState, plan: () => ChainChange | undefined): Promise<void> {
    const { log, dispatcher } = this.#parts;
    await log.change(plan);
    this.#parts.state.derived = state;
    dispatcher.startFrom(end);
    log.waiters.wake();
    log.requestRound();
  }
}

async function* chunksOf(batches: readonly CopiedBatch[]): AsyncGenerator<Uint8Array> {
  for (const piece of piecesOf(batches, CHUNK_BYTES, Number.POSITIVE_INFINITY))
    yield Buffer.concat(piece.map(({ bytes }) => bytes));
}
