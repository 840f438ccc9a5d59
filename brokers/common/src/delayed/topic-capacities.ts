import { type AppendCapacity, type RecordToWrite, type StorageAdapter, StorageError, type Topic } from '@robustmq/core';

/**
 * Tracks the remaining capacity of size-limited topics while due messages are delivered. A batch that does not fit
 * would be refused as a whole.
 */
export class TopicCapacities {
  readonly #storage: Pick<StorageAdapter, 'appendCapacity'>;
  readonly #capacities = new Map<string, Promise<{ -readonly [Key in keyof AppendCapacity]: number }>>();

  constructor(storage: Pick<StorageAdapter, 'appendCapacity'>) {
    this.#storage = storage;
  }

  /** Reserves space for one record. Returns undefined if the topic has no limit. @throws QUEUE_FULL, lookup errors */
  reserve(topic: Topic, { value }: Pick<RecordToWrite, 'value'>): Promise<void> | undefined {
    const pending =
      this.#capacities.get(topic.id) ?? this.#storage.appendCapacity(topic)?.then((capacity) => ({ ...capacity }));
    if (pending === undefined) return undefined;
    this.#capacities.set(topic.id, pending);
    return pending.then((capacity) => {
      const bytes = value?.length ?? 0;
      if (capacity.records < 1 || capacity.bytes < bytes)
        throw new StorageError('QUEUE_FULL', `the queue on the topic ${topic.name} is full`);
      capacity.records--;
      capacity.bytes -= bytes;
    });
  }
}
