/** Offsets committed inside a transaction. They take effect when it commits. */
import type { EndOffsetsCommand } from './commands.ts';
import { afterCommit } from './copied-offsets.ts';
import type { Group } from './members.ts';
import type { Position } from './records.ts';
import { type EndedTransaction, endedRecord, offsetRecord, type PendingOffset, pendingRecord } from './records.ts';
import type { StepContext } from './step-context.ts';
import { MAX_TOMBSTONES } from './step-context.ts';

/**
 * How long the end of a transaction is remembered. This is much longer than an offset commit of that transaction can be
 * in flight.
 */
const ENDED_RETENTION_MS = 3_600_000;
/** The maximum size of the records that one step writes. */
const STEP_BYTES = 256 * 1024;

interface Partition extends Position {
  /** The pending offsets by producer id, in the order in which they were sent. */
  readonly byProducer: Map<number, PendingOffset>;
}

/** The pending offsets of all groups in a shard. */
export class PendingOffsets {
  readonly #byGroup = new Map<string, Map<string, Partition>>();
  /** The last ended transaction of each producer in each group, oldest first. */
  readonly #ended = new Map<string, EndedTransaction & { readonly group: string; readonly producerId: number }>();

  positions(group: string): Position[] {
    return [...(this.#byGroup.get(group)?.values() ?? [])].map(({ topicId, partition }) => ({ topicId, partition }));
  }

  has(group: string, position: Position): boolean {
    return this.#byGroup.get(group)?.has(keyOf(position)) === true;
  }

  hasEnded(group: string, producerId: number, transaction: number): boolean {
    return transaction <= (this.#ended.get(`${producerId} ${group}`)?.transaction ?? 0);
  }

  /** A non-transactional commit or delete overrides pending offsets, no matter when their transactions end. */
  supersede(group: string, position: Position, { records }: StepContext): void {
    for (const producerId of this.#byGroup.get(group)?.get(keyOf(position))?.byProducer.keys() ?? [])
      records.push(pendingRecord(group, position, producerId, null));
  }

  /** Drops the pending offsets of a deleted group. @returns false if more remain than fit in one step */
  forget(group: string, step: StepContext): boolean {
    for (const position of this.#byGroup.get(group)?.values() ?? []) {
      if (step.records.length >= MAX_TOMBSTONES) return false;
      this.supersede(group, position, step);
    }
    return true;
  }

  end(
    { group, producerId, transaction, isCommit, to }: EndOffsetsCommand,
    offsets: Group['offsets'] | undefined,
    step: StepContext,
  ): void {
    if (!this.hasEnded(group, producerId, transaction))
      step.records.push(endedRecord(group, producerId, { transaction, at: step.now }));
    let bytes = 0;
    for (const { byProducer, ...position } of this.#byGroup.get(group)?.values() ?? []) {
      const pending = byProducer.get(producerId);
      if (pending?.transaction !== transaction) continue;
      const committed = afterCommit(offsets?.get(position.topicId)?.get(position.partition), pending.committed);
      const offset = offsetRecord(group, position.topicId, position.partition, committed);
      const producers = [...byProducer.keys()];
      // also drop offsets sent earlier, so that they cannot overwrite this one by committing later
      const superseded = isCommit ? producers.slice(0, producers.indexOf(producerId) + 1) : [producerId];
      for (const id of superseded) step.records.push(pendingRecord(group, position, id, null));
      if (isCommit) step.records.push(offset);
      bytes += (1 + superseded.length) * Buffer.byteLength(offset.key) + (offset.value?.length ?? 0);
      if (bytes >= STEP_BYTES) break;
    }
    step.answer(to, bytes < STEP_BYTES);
  }

  tidy(step: StepContext): void {
    for (const { group, producerId, at } of this.#ended.values()) {
      if (at + ENDED_RETENTION_MS > step.now || step.records.length >= MAX_TOMBSTONES) return;
      step.records.push(endedRecord(group, producerId, null));
    }
  }

  applyPending(group: string, position: Position, producerId: number, pending: PendingOffset | null): void {
    const partitions = this.#byGroup.get(group) ?? new Map<string, Partition>();
    const key = keyOf(position);
    const partition = partitions.get(key) ?? { ...position, byProducer: new Map() };
    partition.byProducer.delete(producerId);
    if (pending !== null) partition.byProducer.set(producerId, pending);
    if (partition.byProducer.size === 0) partitions.delete(key);
    else partitions.set(key, partition);
    if (partitions.size === 0) this.#byGroup.delete(group);
    else this.#byGroup.set(group, partitions);
  }

  applyEnded(group: string, producerId: number, ended: EndedTransaction | null): void {
    const key = `${producerId} ${group}`;
    this.#ended.delete(key);
    if (ended !== null) this.#ended.set(key, { ...ended, group, producerId });
  }
}

function keyOf({ topicId, partition }: Position): string {
  return `${topicId} ${partition}`;
}
