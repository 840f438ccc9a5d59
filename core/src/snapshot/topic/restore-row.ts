/** The row in Meta of a topic's restore. Each commit of the restore rewrites it, so only one node can run it. */
import type { MetaEntry, MetaMutation } from '../../meta/port.ts';
import type { MetaWriter } from '../../meta/put-all.ts';
import { rowCodec } from '../../meta/row.ts';
import { Semaphore } from '../../runtime/async/semaphore.ts';
import { type ErrorJson, StorageError } from '../../runtime/errors.ts';
import { restoringKey } from '../../topics/table.ts';

export const RESTORES = 'cluster/topic-restores/';

export interface TopicRestore {
  /** The name and id of the new topic. */
  readonly name: string;
  readonly id: string;
  readonly from: {
    readonly name: string;
    readonly id: string;
    /** Absent unless it is copied from a snapshot. */
    readonly cluster?: string;
    readonly snapshot?: string;
    /** The wall time of the snapshot, of the deletion, or of the oldest removal that is undone. */
    readonly takenAt: number;
  };
  /** The topic continues with its id and at its offsets. */
  readonly isUndo?: true;
  /** `planned` is the result of a dry run. */
  readonly state: 'planned' | 'running' | 'done' | 'failed';
  readonly shards: number;
  /** A count of offsets, so it includes transaction markers and records that compaction has removed. */
  readonly records: number;
  /** The bytes that stay where they are in their store, those to copy, and those copied so far. */
  readonly sharedBytes: number;
  readonly bytes: number;
  readonly copiedBytes: number;
  /** Sentences about what else is restored, and what is not. */
  readonly notes: readonly string[];
  /** Why it failed, or why it is being tried again. */
  readonly error?: ErrorJson | undefined;
  readonly node: number;
  readonly tries: number;
  /** The attempts that have failed since a shard was last finished. */
  readonly failures: number;
  readonly endedAt?: number;
}

// only `RestoreRow` writes it
const codec = rowCodec<TopicRestore>('t', 1, (json) => json as unknown as TopicRestore);

export function endedKey(name: string): string {
  return `${RESTORES}ended/${name}`;
}

export class RestoreRow {
  value: TopicRestore;
  isTakenOver = false;
  readonly #writer: MetaWriter;
  readonly #lock = new Semaphore(1);
  #revision: number;

  constructor(writer: MetaWriter, value: TopicRestore, revision = 0) {
    this.#writer = writer;
    this.value = value;
    this.#revision = revision;
  }

  static of(writer: MetaWriter, { key, value, revision }: MetaEntry): RestoreRow {
    return new RestoreRow(writer, codec.decode(value, key), revision);
  }

  /** @throws FENCED if another node has taken the restore over; META_GUARD_FAILED if a guard of `together` fails */
  change(changes: Partial<TopicRestore>, together: Omit<MetaMutation, 'id'> = {}): Promise<void> {
    return this.#lock.run(async () => {
      const value = { ...this.value, ...changes };
      const [key, hasEnded] = [restoringKey(value.name), value.state !== 'running'];
      const result = await this.#writer.meta.commit({
        id: this.#writer.random.uuid(),
        guards: [{ key, revision: this.#revision }, ...(together.guards ?? [])],
        puts: [{ key: hasEnded ? endedKey(value.name) : key, value: codec.encode(value) }, ...(together.puts ?? [])],
        deletes: [...(hasEnded ? [key] : []), ...(together.deletes ?? [])],
      });
      this.isTakenOver ||= !result.ok && result.key === key;
      if (this.isTakenOver) throw new StorageError('FENCED', 'another node runs this restore');
      if (!result.ok)
        throw new StorageError('META_GUARD_FAILED', `${result.key} has changed during the restore`, {
          retryable: true,
        });
      [this.value, this.#revision] = [value, result.revision];
    });
  }
}
