import { isDeepStrictEqual } from 'node:util';
import { nextOffset } from '../batch/header.ts';
import { type BegunTransaction, MAX_ABORTED } from '../batch/transactions/aborted.ts';
import type { MirrorPosition } from '../broker/mirrored.ts';
import type { HeadRow, MirrorHead } from '../chain/chain.ts';
import { checkOffset } from '../guard/arguments.ts';
import { timeToStore } from '../runtime/deletion-clock.ts';
import { StorageError } from '../runtime/errors.ts';
import { maxBatchBytesOf } from '../settings/tiers.ts';
import type { LogParts } from '../shard/log-parts.ts';
import { AppendEntry } from '../shard/write/append-entry.ts';
import { AppendPromise } from '../shard/write/append-listener.ts';
import type { CopyOptions } from '../shard.ts';
import { checkMirrorEngines } from '../topics/mirrored/refusal.ts';
import { CopyDates } from './ages.ts';
import { type CopiedBatch, checkCopies, epochsWith, isDense, piecesOf } from './copied-batches.ts';
import { LogEnd } from './log-end.ts';

const MAX_APPEND_BYTES = 1024 * 1024;
/** A segment is sealed by its committed aborts, so those in flight can take it past `MAX_ABORTED`. */
const MAX_ABORTS_IN_FLIGHT = 100;
const MAX_LISTED_ABORTS = 1000;
const MAX_GAPS = 64;

interface Copy {
  readonly batches: readonly CopiedBatch[];
  readonly from: number;
  readonly end: number;
}

/**
 * Writes a mirrored shard on its owner, in call order. Dense batches are appended, several calls at a time. A call with
 * holes becomes a sealed segment, together with the calls that wait behind it.
 */
export class Copier {
  readonly #parts: LogParts;
  readonly #logEnd: LogEnd;
  readonly #dates = new CopyDates();
  /** In call order. */
  readonly #waiting = new Set<Copy>();
  #heldBytes = 0;
  #lastStep: Promise<unknown> = Promise.resolve();
  /** The log's end once the queued appends have succeeded. */
  #queuedEnd = 0;
  #abortsInFlight = 0;

  constructor(parts: LogParts) {
    this.#parts = parts;
    this.#logEnd = new LogEnd(parts);
  }

  /** See `Shard.copy`. */
  async copy(raw: readonly Uint8Array[], { from, end = from, arrivals = [] }: CopyOptions): Promise<void> {
    const { topic, environment, where } = this.#parts.log;
    checkOffset(from, 'from');
    checkOffset(end, 'end');
    if (this.#heldBytes > 2 * environment.tuning.shardWindowBytes)
      throw new StorageError('BACKPRESSURE', 'too many copies are waiting for the shard', { where });
    const now = Math.floor(timeToStore(environment.clock));
    const batches = checkCopies(raw, maxBatchBytesOf(topic.settings, environment.engines), (header) =>
      this.#dates.next(topic, header, arrivals, now),
    );
    const copy = { batches, from, end: Math.max(from, end, endOf(batches)) };
    const bytes = raw.reduce((sum, { length }) => sum + length, 0);
    this.#waiting.add(copy);
    this.#heldBytes += bytes;
    const appends: Promise<unknown>[] = [];
    const step = this.#inOrder(() => this.#write(copy, appends));
    // the caller's bytes are in use until every append has settled
    const results = [...(await Promise.allSettled([step])), ...(await Promise.allSettled(appends))];
    this.#heldBytes -= bytes;
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  position(): Promise<MirrorPosition> {
    return this.#inOrder(async () => {
      await this.#logEnd.settle();
      this.#checkNotLost();
      const { logStart, committed } = this.#parts.log;
      const { epochs = [], end } = this.#head;
      const sourceEpoch = epochs.findLast(({ base }) => base < committed)?.epoch ?? -1;
      const hasStarted = committed > 0 || this.#head.epochs !== undefined;
      const open = this.#parts.state.derived.transactions.list();
      return { logStart, end: end ?? committed, sourceEpoch, hasStarted, isClosed: end !== undefined, open };
    });
  }

  skipTo(offset: number): Promise<void> {
    return this.#inOrder(async () => {
      checkOffset(offset, 'offset');
      await this.#admit();
      await this.#logEnd.settle();
      if (offset === 0 && this.#head.epochs === undefined) await this.#store({ epochs: [] });
      if (offset <= this.#parts.log.committed) return;
      // the last copied epoch may end in the gap, which would look like a truncation
      await this.#storeEpochs([]);
      await this.#logEnd.skipTo(offset);
    });
  }

  abort(producerIds: ReadonlySet<number>): Promise<void> {
    const isAborted = ({ producerId }: BegunTransaction): boolean => producerIds.has(producerId);
    return this.#inOrder(async () => {
      await this.#admit();
      await this.#logEnd.settle();
      if (this.#parts.state.derived.transactions.list().some(isAborted)) await this.#logEnd.reset(isAborted);
    });
  }

  storeSourceStart(sourceStart: number): Promise<void> {
    return this.#inOrder(async () => {
      if (sourceStart === (this.#head.sourceStart ?? 0)) return;
      await this.#admit();
      await this.#store({ sourceStart });
    });
  }

  storeGaps(gaps: NonNullable<HeadRow['copiedGaps']>): Promise<void> {
    return this.#inOrder(async () => {
      await this.#admit();
      const { store } = this.#parts.log;
      const known = store.head.copiedGaps ?? [];
      const added = gaps.filter(({ base }) => base >= (known.at(-1)?.end ?? 0));
      await store.commit({ head: { copiedGaps: [...known, ...added].slice(-MAX_GAPS) } });
    });
  }

  promote(): Promise<void> {
    const { log, state } = this.#parts;
    return this.#inOrder(async () => {
      await log.ownAndRecover();
      if (this.#head.isPromoted) return;
      if (log.topic.mirror?.state !== 'promoting') throw this.#wrongState('the topic is not being promoted');
      await this.#logEnd.settle();
      const { transactions, producers } = state.derived;
      // stored first, because the markers take offsets that the source may use for records
      if (this.#head.end === undefined)
        await this.#store({ end: log.committed, aborted: transactions.list().slice(0, MAX_LISTED_ABORTS) });
      for (const { producerId } of transactions.list())
        await log.endTransaction({ producerId, producerEpoch: producers.epochOf(producerId) ?? 0, outcome: 'abort' });
      await this.#logEnd.reset(() => false);
      await this.#store({ isPromoted: true, epochs: [] });
    });
  }

  /** See `Mirrors.copyLate`. */
  copyLate(append: (head: MirrorHead) => Promise<number>): Promise<void> {
    return this.#inOrder(async () => {
      await this.#parts.log.ownAndRecover();
      await this.#store({ lateEnd: await append(this.#head) });
    });
  }

  async #write(copy: Copy, appends: Promise<unknown>[]): Promise<void> {
    const { log, dispatcher } = this.#parts;
    const wasGathered = !this.#waiting.delete(copy);
    if (wasGathered && copy.end <= log.committed) return;
    await this.#admit();
    if (copy.from !== this.#queuedEnd || copy.from === copy.end) await this.#logEnd.settle();
    const base = dispatcher.queue.isEmpty ? log.committed : this.#queuedEnd;
    const batches = this.#batchesFrom(copy, base);
    if (copy.end <= base) return;
    if (!isDense(batches, base, copy.end)) return this.#ingest(copy);
    await this.#storeEpochs(epochsWith(this.#head.epochs ?? [], base, batches));
    for (const piece of piecesOf(batches, MAX_APPEND_BYTES, MAX_ABORTS_IN_FLIGHT)) {
      if (piece[0]?.startsSegment) await this.#logEnd.seal();
      if (this.#abortsInFlight >= MAX_ABORTS_IN_FLIGHT) await this.#logEnd.settle();
      await dispatcher.queue.waitForCapacity();
      appends.push(this.#append(piece));
    }
  }

  #append(piece: readonly CopiedBatch[]): Promise<unknown> {
    const { log } = this.#parts;
    log.checkAdmission();
    const result = new AppendPromise();
    log.enqueue(AppendEntry.ofCopies(piece, result, log.environment.clock.monotonic()));
    this.#queuedEnd = endOf(piece);
    const aborts = piece.filter(({ isAbort }) => isAbort).length;
    this.#abortsInFlight += aborts;
    const settled = (): void => {
      this.#abortsInFlight -= aborts;
      // the dispatcher does not report an append that times out or is refused before it is sent
      this.#parts.state.notifyChange();
    };
    result.promise.then(settled, settled);
    return result.promise;
  }

  async #ingest(copy: Copy): Promise<void> {
    const { log } = this.#parts;
    await this.#logEnd.seal();
    const gathered = [this.#batchesFrom(copy, log.committed)];
    let { end } = copy;
    for (const next of this.#waiting) {
      if (next.from !== end || (next.batches[0]?.header.baseOffset ?? end) < end) break;
      this.#waiting.delete(next);
      gathered.push(next.batches);
      end = next.end;
    }
    const pieces = piecesOf(gathered.flat(), log.topic.settings.segment.bytes, MAX_ABORTED);
    for (const piece of pieces) {
      await this.#storeEpochs(epochsWith(this.#head.epochs ?? [], log.committed, piece));
      await this.#logEnd.ingest(piece, piece === pieces.at(-1) ? end : endOf(piece));
    }
  }

  /** @throws OFFSET_MISMATCH, since the records of a failed copy must not be taken for a hole */
  #batchesFrom({ batches, from }: Copy, end: number): readonly CopiedBatch[] {
    const { where } = this.#parts.log;
    if (from > end) throw new StorageError('OFFSET_MISMATCH', `a copy from ${from}, but ${end} is next`, { where });
    return batches.filter(({ header }) => nextOffset(header) > end);
  }

  async #admit(): Promise<void> {
    const { log } = this.#parts;
    log.checkAdmission();
    await log.ownAndRecover();
    const { topic, environment } = log;
    if (topic.mirror === undefined || this.#head.end !== undefined) throw this.#wrongState('the shard is not a mirror');
    this.#checkNotLost();
    if (topic.mirror.stop !== undefined) throw this.#wrongState('the mirror is stopped');
    checkMirrorEngines(topic, environment.engines);
    const fenced = environment.fences.refusal(topic.id);
    if (fenced) throw fenced;
  }

  #checkNotLost(): void {
    if (!this.#head.isLost) return;
    const message = 'the mirror has lost records here. Delete the topic to copy it again, or promote it by force';
    throw new StorageError('SEGMENT_LOST', message, { where: this.#parts.log.where });
  }

  #wrongState(message: string): StorageError {
    return new StorageError('TOPIC_INVALID', message, { where: this.#parts.log.where });
  }

  get #head(): MirrorHead {
    return this.#parts.log.store.head.mirror ?? {};
  }

  async #storeEpochs(epochs: NonNullable<MirrorHead['epochs']>): Promise<void> {
    if (!isDeepStrictEqual(epochs, this.#head.epochs ?? [])) await this.#store({ epochs });
  }

  #store(change: MirrorHead): Promise<void> {
    return this.#parts.log.store.commit({ head: { mirror: { ...this.#head, ...change } } });
  }

  #inOrder<T>(step: () => Promise<T>): Promise<T> {
    const result = this.#lastStep.then(step);
    this.#lastStep = result.catch(() => {});
    return result;
  }
}

function endOf(batches: readonly CopiedBatch[]): number {
  const last = batches.at(-1);
  return last === undefined ? 0 : nextOffset(last.header);
}
