/**
 * A note is a record that a coordinator stores, beside its machine's records, for each target shard that its steps
 * publish to. The note is written before the first batch goes to that shard.
 *
 *     p topic id, shard    the batches' producer, and the first offset of its latest committed transaction
 *
 * The step that commits a transaction also updates the notes of its shards, so the notes determine the outcome of every
 * transaction left open.
 */

import { type RowCodec, rowCodec } from '@robustmq/core/internal/meta';
import type { Machine, StateRecord } from './machine.ts';
import { SEPARATOR } from './record-format.ts';

export interface TargetNote {
  readonly topicId: string;
  readonly shard: number;
  readonly producerId: number;
  /** Absent if the producer has committed no transaction. */
  readonly committedFrom?: number;
}

const PREFIX = `p${SEPARATOR}`;

const codec: RowCodec<TargetNote> = rowCodec('p', 1, (json) => {
  const { topicId, shard, producerId, committedFrom = 0 } = json;
  if (typeof topicId !== 'string') throw new Error('topicId is not a string');
  if (![shard, producerId, committedFrom].every(Number.isSafeInteger))
    throw new Error('a numeric field is not an integer');
  return json as unknown as TargetNote; // every field was checked
});

export function noteRecord(note: TargetNote): StateRecord {
  return { key: keyOf(note), value: codec.encode(note) };
}

export function noteDeletion(note: TargetNote): StateRecord {
  return { key: keyOf(note), value: null };
}

function keyOf({ topicId, shard }: TargetNote): string {
  return `${PREFIX}${topicId}${SEPARATOR}${shard}`;
}

export interface StateWithNotes<State> {
  readonly state: State;
  readonly notes: Map<string, TargetNote>;
}

/** Wraps a machine for loading, so that notes are collected separately and the machine never sees them. */
export function withNotes<State>(
  machine: Pick<Machine<State, never, unknown>, 'create' | 'apply'>,
): Pick<Machine<StateWithNotes<State>, never, unknown>, 'create' | 'apply'> {
  return {
    create: () => ({ state: machine.create(), notes: new Map() }),
    apply: ({ state, notes }, record) => {
      if (!record.key.startsWith(PREFIX)) machine.apply(state, record);
      else if (record.value === null) notes.delete(record.key);
      else notes.set(record.key, codec.decode(record.value, record.key));
    },
  };
}
