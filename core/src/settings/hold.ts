import type { StorageAdapter } from '../adapter.ts';
import type { Shard } from '../shard.ts';
import type { Topic, TopicSettings } from '../topic.ts';
import { TABLE_HOLD, tableSettingsOf } from './tables/settings.ts';

const ANNOTATION = 'robust.hold';
/** Followed by a reader's id. Any number of readers can have such a hold, since it gives no claim on the topic. */
const READER_PREFIX = 'robust.reader-hold.';

/**
 * Protects the records that a reader still needs. Retention, compaction and expiry do not remove them, whatever the
 * topic's settings are. A hold follows from the topic's row, so it applies on every node and before its owner starts.
 */
export interface TopicHold {
  /** The id of the reader. */
  readonly id: string;
  /** The reader's display name, such as `AMQP queue 'orders'`. */
  readonly name: string;
  /** For each shard, the first offset that is held. A shard without an entry is held from its start. */
  readonly from?: readonly number[];
  /** If set, `from` is ignored and records are held for as long as this retention would keep them. */
  readonly retention?: TopicSettings['retention'];
  /** The names of the topic's other annotations that an archive keeps with the hold. */
  readonly keeps?: readonly string[];
  /** The reader was lost with its cluster. The reader that replaces it starts at the first held offset. */
  readonly isRestored?: true;
  /** The id of a reader that the restored snapshot has, although it was deleted with its topic after the cut. */
  readonly replaces?: string;
}

/** A running reader that keeps its position outside the topic's row. */
export interface HoldOwner {
  /** The first offset that it still needs. */
  from(topic: Topic, shard: number): number;
  /** Runs before any topic is created, since the reader may still use the name for an earlier topic. */
  beforeCreate(name: string): Promise<void>;
  /** Calls `remove`, which deletes a topic, once the reader has caught up. Rejects if it cannot. */
  deleteWhenRead(topic: Topic, remove: () => Promise<void>): Promise<void>;
}

/**
 * With `erase`, no segment is kept for backups. With `isFinal`, the topic is not kept for an undo. With `ifUnchanged`,
 * a change during the call makes it fail.
 */
export type DeleteOptions =
  | (NonNullable<Parameters<StorageAdapter['deleteTopic']>[1]> & {
      readonly erase?: boolean;
      readonly isFinal?: boolean;
      readonly ifUnchanged?: boolean;
    })
  | undefined;

/** The holds on all topics, and their owners on this node. */
export class Holds {
  readonly #owners = new Map<string, HoldOwner>();

  /** Replaces the hold's previous owner. @returns a getter for the owner that has replaced this one, if any */
  register({ id }: TopicHold, owner: HoldOwner): () => HoldOwner | undefined {
    this.#owners.set(id, owner);
    return () => (this.#owners.get(id) === owner ? undefined : this.#owners.get(id));
  }

  on(topic: Topic): TopicHold[] {
    return [getTopicHold(topic), tableSettingsOf(topic.settings) && TABLE_HOLD, ...readerHoldsOn(topic)].filter(
      (hold) => hold !== undefined,
    );
  }

  /** The first offset that is held. 0 for a hold with a retention, whose extent only the shard's log knows. */
  from(hold: TopicHold, topic: Topic, shard: number): number {
    if (hold.retention !== undefined) return 0;
    return this.#owners.get(hold.id)?.from(topic, shard) ?? hold.from?.[shard] ?? 0;
  }

  /** Trims what a reader has finished, as far as the other readers allow. `Shard.trim` ignores all holds. */
  async trim(topic: Topic, shard: Shard, before: number, readerId: string): Promise<void> {
    const others = this.on(topic).filter(({ id }) => id !== readerId);
    const allowed = Math.min(before, ...others.map((hold) => this.from(hold, topic, shard.index)));
    if (allowed > 0) await shard.trim(allowed);
  }

  owners(): Iterable<HoldOwner> {
    return this.#owners.values();
  }

  /** Calls `remove` once all owners agree. Those that no longer hold the topic may have to record what they missed. */
  deleteWhenRead(topic: Topic, remove: () => Promise<void>, options: DeleteOptions): Promise<void> {
    const owners = options?.waitForTable === false ? [] : [...this.owners()];
    return owners.reduce((next, owner) => () => owner.deleteWhenRead(topic, next), remove)();
  }
}

/** The hold that is stored in the topic's annotations. */
export function getTopicHold({ annotations }: Pick<Topic, 'annotations'>): TopicHold | undefined {
  const text = annotations?.[ANNOTATION];
  return text === undefined ? undefined : JSON.parse(text);
}

/** An AMQP stream holds records by a retention, and not by its readers' positions. */
export function isStreamTopic(topic: Pick<Topic, 'annotations'>): boolean {
  return getTopicHold(topic)?.retention !== undefined;
}

/** Returns the annotations that set a hold, or that release it if `hold` is undefined. */
export function holdAnnotations(hold: TopicHold | undefined): Readonly<Record<string, string | null>> {
  return { [ANNOTATION]: hold === undefined ? null : JSON.stringify(hold) };
}

/** The holds of queues and bridges. */
export function readerHoldsOn({ annotations = {} }: Pick<Topic, 'annotations'>): TopicHold[] {
  return Object.entries(annotations).flatMap(([name, text]) =>
    name.startsWith(READER_PREFIX) ? JSON.parse(text) : [],
  );
}

export function readerHoldAnnotation(readerId: string): string {
  return READER_PREFIX + readerId;
}

/** Whether a queue reads the topic and releases each record that it has finished, which a stream does not. */
export function isHeldByQueue(topic: Pick<Topic, 'annotations'>): boolean {
  const hold = getTopicHold(topic);
  return hold !== undefined && hold.retention === undefined;
}
