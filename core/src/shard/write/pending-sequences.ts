import { StorageError } from '../../runtime/errors.ts';
import { SEQUENCE_MODULUS } from '../state/producer.ts';
import {
  checkStartsAtZero,
  lastSequence,
  NEW_BATCH,
  type Producers,
  producerFencedError,
  type Sequenced,
  type SequenceVerdict,
  sequenceGapError,
} from '../state/producers.ts';
import type { AppendEntry } from './append-entry.ts';

/** The maximum number of producers per shard that are tracked as having to retry a rejected batch. */
const MAX_EXPECTED = 1000;
const MAX_LISTED = 16;

/**
 * Batches of idempotent producers that are dispatched but not committed. They are not yet in the producer state, but
 * later batches are checked against them.
 */
export class PendingSequences {
  /**
   * Each producer's newest batch, which links to the earlier ones. With many shards, few producers are in flight on
   * each, and a Map would cost more than the rest of the check. So the first few are a list.
   */
  #listed: AppendEntry | undefined;
  #others: Map<number, AppendEntry> | undefined;
  /**
   * Batches that were definitely rejected and must be retried before any later batch. A producer that is new to this
   * shard may start at any sequence, but not after one of its own batches that was not stored.
   */
  #expected: Map<number, { readonly epoch: number; readonly sequence: number }> | undefined;

  /**
   * If the batch duplicates one that is still in flight, returns `pending` with the entry to wait for.
   * @throws SEQUENCE_GAP, PRODUCER_FENCED
   */
  check(
    header: Sequenced,
    committed: Producers,
  ): SequenceVerdict | { readonly kind: 'pending'; readonly entry: AppendEntry } {
    const newest = this.#newestOf(header.producerId);
    if (newest === undefined) return this.#checkExpected(header, committed);
    if (header.producerEpoch > newest.producerEpoch) return checkStartsAtZero(header);
    if (header.producerEpoch < newest.producerEpoch) throw producerFencedError(header, newest.producerEpoch);
    const expected = (lastSequence(newest) + 1) % SEQUENCE_MODULUS;
    if (header.baseSequence === expected) return NEW_BATCH;
    for (let entry: AppendEntry | undefined = newest; entry !== undefined; entry = entry.earlier)
      if (isSameBatch(header, entry)) return { kind: 'pending', entry };
    // it may duplicate a batch that is already committed
    const before = committed.check(header);
    if (before.kind === 'duplicate') return before;
    throw sequenceGapError(header, expected);
  }

  /** At least the number of producers with pending batches. */
  get maxProducers(): number {
    return MAX_LISTED + (this.#others?.size ?? 0);
  }

  isPending(producerId: number): boolean {
    return this.#newestOf(producerId) !== undefined;
  }

  add(entry: AppendEntry): void {
    entry.earlier = this.#newestOf(entry.producerId);
    this.#setNewest(entry.producerId, entry);
  }

  /** Records a batch that was not applied and whose caller got an error. */
  expectRetry(header: Sequenced): void {
    // a marker has no sequence
    if (header.producerId < 0 || header.baseSequence < 0) return;
    // keep the lowest rejected sequence, since a later batch may have been rejected first
    this.#expected ??= new Map();
    const known = this.#expected.get(header.producerId);
    if (known?.epoch === header.producerEpoch && !isBefore(header.baseSequence, known.sequence)) return;
    this.#expected.set(header.producerId, { epoch: header.producerEpoch, sequence: header.baseSequence });
    if (this.#expected.size <= MAX_EXPECTED) return;
    const oldest = this.#expected.keys().next().value;
    if (oldest !== undefined) this.#expected.delete(oldest);
  }

  /** Call when the entry has been committed, or will never be. */
  remove(entry: AppendEntry): void {
    const { producerId } = entry;
    let later = this.#newestOf(producerId);
    if (later !== entry) {
      while (later !== undefined && later.earlier !== entry) later = later.earlier;
      if (later !== undefined) later.earlier = entry.earlier;
    } else this.#setNewest(producerId, entry.earlier);
    entry.earlier = undefined;
  }

  #newestOf(producerId: number): AppendEntry | undefined {
    for (let entry = this.#listed; entry !== undefined; entry = entry.nextProducer)
      if (entry.producerId === producerId) return entry;
    return this.#others?.get(producerId);
  }

  #setNewest(producerId: number, newest: AppendEntry | undefined): void {
    let before: AppendEntry | undefined;
    let old = this.#listed;
    let count = 0;
    for (; old !== undefined && old.producerId !== producerId; old = old.nextProducer, count++) before = old;
    if (old === undefined && (count === MAX_LISTED || this.#others !== undefined)) {
      this.#others ??= new Map();
      if (newest !== undefined) this.#others.set(producerId, newest);
      else if (this.#others.delete(producerId) && this.#others.size === 0) this.#others = undefined;
      return;
    }
    const after = old?.nextProducer;
    if (old !== undefined) old.nextProducer = undefined;
    if (newest !== undefined) newest.nextProducer = after;
    if (before === undefined) this.#listed = newest ?? after;
    else before.nextProducer = newest ?? after;
  }

  #checkExpected(header: Sequenced, committed: Producers): SequenceVerdict {
    const verdict = committed.check(header);
    const expected = this.#expected?.get(header.producerId);
    if (expected === undefined || verdict.kind === 'duplicate') return verdict;
    // if the batch follows the stored ones, the rejected batch was a duplicate and will not be resent
    const [stored] = committed.describe(header.producerId);
    const follows = stored?.producerEpoch === header.producerEpoch && stored.lastSequence >= 0;
    // an earlier sequence is allowed: it is the retry of a batch whose outcome was unknown
    if (!follows && header.producerEpoch === expected.epoch && isBefore(expected.sequence, header.baseSequence))
      throw new StorageError(
        'SEQUENCE_GAP',
        `producer ${header.producerId} sent sequence ${header.baseSequence}, but ${expected.sequence} was refused and comes first`,
      );
    this.#expected?.delete(header.producerId);
    return verdict;
  }
}

function isSameBatch({ producerEpoch, baseSequence, lastOffsetDelta }: Sequenced, other: Sequenced): boolean {
  const isSameStart = other.producerEpoch === producerEpoch && other.baseSequence === baseSequence;
  return isSameStart && other.lastOffsetDelta === lastOffsetDelta;
}

/**
 * Compares sequences, which wrap to 0 after 2^31 - 1. The earlier one is the one from which the other is fewer steps
 * ahead.
 */
function isBefore(sequence: number, other: number): boolean {
  const steps = (other - sequence + SEQUENCE_MODULUS) % SEQUENCE_MODULUS;
  return steps > 0 && steps < SEQUENCE_MODULUS / 2;
}
