import { checkCrc, MAX_OFFSET, peekShape } from '../../batch/check.ts';
import { MAX_DECOMPRESSED_BYTES } from '../../batch/codec/codec.ts';
import { int32At, int64At } from '../../batch/fields.ts';
import { BATCH_HEADER_BYTES, type BatchHeader, codecOf, patchOffsetAndEpoch, peekHeader } from '../../batch/header.ts';
import type { AppendLink } from '../../broker/pipelining.ts';
import { StorageError } from '../../runtime/errors.ts';
import type { TransactionEnd } from '../../shard.ts';
import type { Sequenced } from '../state/producers.ts';
import type { AppendListener } from './append-listener.ts';

/** The smallest record: a length, attributes, two deltas, two lengths of -1 and a header count, one byte each. */
const MIN_RECORD_BYTES = 7;
/**
 * Maximum total size of an append with several batches. Every engine accepts this much (its `maxBatchBytes` is at least
 * half of it).
 */
const MAX_APPEND_BYTES = 2 * 1024 * 1024;
const LAST_OFFSET_DELTA_AT = 23;
const NO_BYTES = new Uint8Array(0);

/** What an ordinary append does not have. */
export interface AppendExtras {
  /** Set for a transaction marker, whose content is decided at dispatch. */
  readonly end?: TransactionEnd | undefined;
  /** The number of the transaction that the batch belongs to. */
  readonly transaction?: number | undefined;
  /** Set for copied batches: for each, the time that stands for its append. */
  readonly dates?: readonly number[];
  readonly link?: AppendLink | undefined;
  readonly signal?: AbortSignal | undefined;
  onAbort?: () => void;
}

/** One pending append. Its offsets are written into the batches each time it is dispatched. */
export class AppendEntry implements Sequenced {
  batches: readonly Uint8Array[];
  /** These are the first batch's. An idempotent producer appends one at a time. */
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly baseSequence: number;
  readonly attributes: number;
  readonly extras: AppendExtras | undefined;
  readonly bytes: number = 0;
  /** The number of offsets that the append takes. */
  readonly count: number = 0;
  /** Whole monotonic ms: a fraction would take an object of its own. */
  readonly since: number;
  base = -1;
  /** Position in call order, so that a requeued append keeps its place. */
  order = 0;
  attempts = 0;
  /** In flight to the writer. */
  launched = false;
  /** The caller was told that the outcome is unknown, so the append is not dispatched again. */
  abandoned = false;
  /** The previous batch of the same producer, while both are in flight. */
  earlier: AppendEntry | undefined;
  /** The newest batch in flight of another producer. */
  nextProducer: AppendEntry | undefined;
  /** Undefined once the caller has been told. */
  #listener: AppendListener | undefined;
  /** The duplicates that wait for the outcome, or after a rejection the error for later ones. */
  #shared: AppendEntry[] | { readonly error: unknown } | undefined;

  /** @throws BATCH_INVALID, BATCH_TOO_LARGE, INVALID_ARGUMENT */
  constructor(
    batches: readonly Uint8Array[],
    listener: AppendListener,
    maxBatchBytes: number,
    since: number,
    extras: AppendExtras | undefined,
    hasValidCrcs = false,
  ) {
    this.extras = extras;
    const { end, isCopy } = this;
    if (batches.length === 0) throw new StorageError('INVALID_ARGUMENT', 'an append of no batches');
    let header: BatchHeader | undefined;
    for (const batch of batches) {
      header = isCopy ? peekHeader(batch) : checkAppended(batch, batches.length, maxBatchBytes, hasValidCrcs, end);
      this.bytes += header.bytes;
      this.count += header.lastOffsetDelta + 1;
    }
    if (batches.length > 1 && this.bytes > Math.max(MAX_APPEND_BYTES, maxBatchBytes))
      throw new StorageError('BATCH_TOO_LARGE', `${batches.length} batches of ${this.bytes} bytes in one append`, {
        hint: 'Append them one by one',
      });
    if (header === undefined || batches.length > 1) header = peekHeader(batches[0] ?? NO_BYTES);
    this.producerId = header.producerId;
    this.producerEpoch = header.producerEpoch;
    this.baseSequence = header.baseSequence;
    this.attributes = header.attributes;
    this.batches = batches;
    this.since = Math.floor(since);
    this.#listener = listener;
  }

  /** @param copies checked and dense */
  static ofCopies(
    copies: readonly { bytes: Uint8Array; date: number }[],
    listener: AppendListener,
    since: number,
  ): AppendEntry {
    const batches = copies.map(({ bytes }) => bytes);
    const dates = copies.map(({ date }) => date);
    return new AppendEntry(batches, listener, Number.POSITIVE_INFINITY, since, { dates });
  }

  /** Copied batches keep their offsets, and their producers are not checked. */
  get isCopy(): boolean {
    return this.extras?.dates !== undefined;
  }

  get end(): TransactionEnd | undefined {
    return this.extras?.end;
  }

  get link(): AppendLink | undefined {
    return this.extras?.link;
  }

  get lastOffsetDelta(): number {
    return this.count - 1;
  }

  get next(): number {
    return this.base + this.count;
  }

  /** Only the first call of this or {@link reject} has an effect. */
  resolve(base: number, next: number, duplicate: boolean): void {
    const listener = this.#listener;
    if (listener === undefined) return;
    this.#listener = undefined;
    listener.appended(base, next, duplicate);
    if (Array.isArray(this.#shared)) for (const entry of this.#shared) entry.resolve(base, next, true);
  }

  reject(error: unknown): void {
    if (this.link !== undefined) this.link.queue = undefined;
    const listener = this.#listener;
    if (listener === undefined) return;
    this.#listener = undefined;
    const duplicates = this.#shared;
    this.#shared = { error };
    listener.failed(error);
    if (Array.isArray(duplicates)) for (const entry of duplicates) entry.reject(error);
  }

  /** Gives a duplicate the outcome of this entry, which is in flight. Its caller may have stopped waiting. */
  shareWith(duplicate: AppendEntry): void {
    this.#shared ??= [];
    if (Array.isArray(this.#shared)) this.#shared.push(duplicate);
    else duplicate.reject(this.#shared.error);
  }

  /** Replaces a transaction marker's placeholder batch with the final one, which has the same length. */
  replace(batch: Uint8Array): void {
    this.batches = [batch];
  }

  /** @throws INVALID_ARGUMENT if the offsets would exceed `MAX_OFFSET`; OFFSET_MISMATCH */
  assign(base: number, epoch: number): void {
    if (base + this.count > MAX_OFFSET) throw new StorageError('INVALID_ARGUMENT', `offset ${base} is out of bounds`);
    if (this.isCopy && base !== int64At(this.batches[0] ?? NO_BYTES, 0))
      throw new StorageError('OFFSET_MISMATCH', `an earlier copy has failed, so ${base} is next`);
    let at = base;
    for (const batch of this.batches) {
      patchOffsetAndEpoch(batch, at, epoch);
      at += int32At(batch, LAST_OFFSET_DELTA_AT) + 1;
    }
    this.base = base;
  }
}

/** @returns the reused result of `peekShape` */
function checkAppended(
  batch: Uint8Array,
  batches: number,
  maxBatchBytes: number,
  hasValidCrc: boolean,
  end?: TransactionEnd,
): BatchHeader {
  const header = peekShape(batch);
  if (!hasValidCrc) checkCrc(batch, 0, header);
  checkCount(header);
  if (header.bytes !== batch.length)
    throw new StorageError(
      'BATCH_INVALID',
      `the batch is ${batch.length} bytes long, but its header says ${header.bytes}`,
    );
  if (header.bytes > maxBatchBytes && end === undefined)
    throw new StorageError('BATCH_TOO_LARGE', `a batch of ${header.bytes} bytes, the limit is ${maxBatchBytes}`);
  if (header.producerId >= 0 && batches > 1)
    throw new StorageError('BATCH_INVALID', 'an idempotent producer appends one batch at a time');
  if (end === undefined && header.producerId >= 0 && (header.baseSequence < 0 || header.producerEpoch < 0))
    throw new StorageError('BATCH_INVALID', 'a producer id without a sequence');
  return header;
}

/**
 * A batch takes as many offsets as it claims to have records, so a few bytes must not be able to claim millions.
 * @throws BATCH_INVALID
 */
function checkCount(header: BatchHeader): void {
  const { recordCount, lastOffsetDelta } = header;
  if (recordCount === 0) throw new StorageError('BATCH_INVALID', 'a batch without records');
  if (lastOffsetDelta !== recordCount - 1)
    throw new StorageError('BATCH_INVALID', `${recordCount} records but a last offset delta of ${lastOffsetDelta}`);
  const bytes = codecOf(header) === 'none' ? header.bytes - BATCH_HEADER_BYTES : MAX_DECOMPRESSED_BYTES;
  if (recordCount * MIN_RECORD_BYTES > bytes)
    throw new StorageError('BATCH_INVALID', `${recordCount} records can't be in a batch of ${header.bytes} bytes`);
}
