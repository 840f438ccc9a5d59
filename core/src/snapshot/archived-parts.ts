/** Reads the parts of one shard that a restore copies from the archives. */

import { writeCrc } from '../batch/check.ts';
import { isControl, isTransactional, NO_PRODUCER, writeHeader } from '../batch/header.ts';
import { AbortedIndex, abortedInArchive } from '../batch/transactions/aborted.ts';
import { endingOf, transactionOf } from '../batch/transactions/control-batch.ts';
import type { Range } from '../shard/read/readable.ts';
import type { Topic } from '../topic.ts';
import type { Trim } from './live-archives.ts';
import type { PartSources, PlannedShard } from './restore-archives.ts';
import type { Part } from './restore-plan.ts';
import type { Batch } from './save-shard.ts';

const TRANSACTIONAL = 0x10;

/** Their offsets, by producer. */
type LastMarkers = Readonly<Record<'beforeCut' | 'ownCommits', Map<number, number>>>;

export class ArchivedParts {
  readonly #plan: PlannedShard;
  readonly #topic: Topic;
  readonly #archives: PartSources;
  readonly #signal: AbortSignal;
  readonly #aborted: AbortedIndex;
  /** A stale shard ends before the cut, and nobody would redo the transactions in between either. */
  readonly #keepsBefore: number;
  #markers: LastMarkers | undefined;
  /** Covers the records after the cut that compaction has removed, and that are not reported yet. */
  #removed: Range | undefined;

  constructor(plan: PlannedShard, topic: Topic, archives: PartSources, signal: AbortSignal, takenAt: number) {
    this.#keepsBefore = plan.bounds.staleSince === undefined ? 0 : takenAt;
    this.#topic = topic;
    this.#plan = plan;
    this.#archives = archives;
    this.#signal = signal;
    this.#aborted = new AbortedIndex(abortedInArchive(plan.listed.segments));
  }

  /**
   * Drops clients' transactions after the cut. Nobody would redo the brokers' own, such as that of a QoS 2 message, so
   * their committed records stay as plain ones.
   */
  async *chunks(part: Part, trim: Trim): AsyncGenerator<Uint8Array> {
    let next = part.base;
    let replaced: Range | undefined;
    const noteRemoved = (end: number): void => {
      if (part.isAfterCut && next < end) this.#removed = { base: this.#removed?.base ?? next, end };
    };
    for await (const batches of this.#batches(part, trim)) {
      const kept: Uint8Array[] = [];
      for (const one of batches) {
        const batch = part.isAfterCut && isTransactional(one.header) ? await this.#afterCut(one, trim) : one.batch;
        const { baseOffset, recordCount } = one.header;
        noteRemoved(batch !== undefined && baseOffset + recordCount < one.next ? one.next : baseOffset);
        next = one.next;
        if (batch !== undefined) kept.push(batch);
        else if (!isControl(one.header) && this.#removed !== undefined) {
          replaced = { base: replaced?.base ?? this.#removed.base, end: this.#removed.end };
          this.#removed = undefined;
        }
      }
      if (kept.length > 0) yield Buffer.concat(kept);
    }
    noteRemoved(part.end);
    if (replaced !== undefined) this.#archives.live.report(this.#topic, part, { ...replaced, cause: 'replaced' });
  }

  async #afterCut(one: Batch, trim: Trim): Promise<Uint8Array | undefined> {
    const { header } = one;
    this.#markers ??= await this.#findMarkers(trim);
    if (header.baseOffset <= (this.#markers.beforeCut.get(header.producerId) ?? -1)) return one.batch;
    const isOwn = header.baseOffset < (this.#markers.ownCommits.get(header.producerId) ?? 0);
    return isOwn && !isControl(header) && !this.#aborted.has(header) ? withoutProducer(one) : undefined;
  }

  async #findMarkers(trim: Trim): Promise<LastMarkers> {
    const markers: LastMarkers = { beforeCut: new Map(), ownCommits: new Map() };
    for (const part of this.#plan.parts.filter(({ isAfterCut }) => isAfterCut))
      for await (const batches of this.#batches(part, trim))
        for (const { header, batch } of batches.filter((one) => isControl(one.header))) {
          const { producerId, baseOffset, maxTimestamp } = header;
          if (maxTimestamp < this.#keepsBefore) markers.beforeCut.set(producerId, baseOffset);
          // the brokers' own transactions have no number
          if (endingOf(batch, 0) === 'commit' && transactionOf(batch, 0) === 0)
            markers.ownCommits.set(producerId, baseOffset);
        }
    return markers;
  }

  async *#batches(part: Part, trim: Trim): AsyncGenerator<Batch[]> {
    for await (const batches of this.#archives.live.read(this.#topic, part, this.#aborted, trim)) {
      this.#signal.throwIfAborted();
      yield batches;
    }
  }
}

function withoutProducer({ header, batch }: Batch): Uint8Array {
  const copy = Buffer.from(batch);
  const attributes = header.attributes & ~TRANSACTIONAL;
  writeHeader(copy, { ...header, attributes, producerId: NO_PRODUCER, producerEpoch: -1, baseSequence: -1 });
  writeCrc(copy);
  return copy;
}
