/** Reads the parts of one shard that a restore copies from the archives. */
import { writeCrc } from '../batch/check.ts';
import { isControl, isTransactional, NO_PRODUCER, writeHeader } from '../batch/header.ts';
import { AbortedIndex, abortedInArchive } from '../transactions/aborted.ts';
import { endingOf, transactionOf } from '../transactions/control-batch.ts';
import type { PlannedShard, RestoreArchives } from './restore-archives.ts';
import type { Part } from './restore-plan.ts';
import type { Batch } from './save-shard.ts';

const TRANSACTIONAL = 0x10;

export class ArchivedParts {
  readonly #plan: PlannedShard;
  readonly #archives: RestoreArchives;
  readonly #signal: AbortSignal;
  readonly #aborted: AbortedIndex;
  /** A stale shard ends before the cut, and nobody would redo the transactions in between either. */
  readonly #keepsBefore: number;
  #ownCommits: Map<number, number> | undefined;

  constructor(plan: PlannedShard, archives: RestoreArchives, signal: AbortSignal, takenAt: number) {
    this.#keepsBefore = plan.bounds.staleSince === undefined ? 0 : takenAt;
    this.#plan = plan;
    this.#archives = archives;
    this.#signal = signal;
    this.#aborted = new AbortedIndex(abortedInArchive(plan.listed.segments));
  }

  /**
   * Drops clients' transactions after the cut. Nobody would redo the brokers' own, such as that of a QoS 2 message, so
   * their committed records stay as plain ones.
   */
  async *chunks(part: Part): AsyncGenerator<Uint8Array> {
    for await (const batches of this.#batches(part)) {
      const kept: Uint8Array[] = [];
      for (const one of batches) {
        const { header } = one;
        if (!part.isAfterCut || !isTransactional(header)) kept.push(one.batch);
        else if (!isControl(header) && !this.#aborted.has(header)) {
          this.#ownCommits ??= await this.#findOwnCommits();
          if (header.baseOffset < (this.#ownCommits.get(header.producerId) ?? 0)) kept.push(withoutProducer(one));
        }
      }
      if (kept.length > 0) yield Buffer.concat(kept);
    }
  }

  /** By producer, the offset of its last commit marker. The brokers' own have no transaction number. */
  async #findOwnCommits(): Promise<Map<number, number>> {
    const commits = new Map<number, number>();
    for (const part of this.#plan.parts.filter(({ isAfterCut }) => isAfterCut))
      for await (const batches of this.#batches(part))
        for (const { header, batch } of batches)
          if (
            isControl(header) &&
            endingOf(batch, 0) === 'commit' &&
            (transactionOf(batch, 0) === 0 || header.maxTimestamp < this.#keepsBefore)
          )
            commits.set(header.producerId, header.baseOffset);
    return commits;
  }

  async *#batches(part: Part): AsyncGenerator<Batch[]> {
    for await (const batches of this.#archives.live.read(part, this.#aborted)) {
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
