import { type AppendRoom, type RecordToWrite, type StorageAdapter, StorageError, type Topic } from '@robustmq/core';

/** The room that limited topics have for one round of due messages. A batch that is too large would be refused whole. */
export class TopicRooms {
  readonly #storage: Pick<StorageAdapter, 'roomIn'>;
  readonly #rooms = new Map<string, Promise<{ -readonly [Key in keyof AppendRoom]: number }>>();

  constructor(storage: Pick<StorageAdapter, 'roomIn'>) {
    this.#storage = storage;
  }

  /** Undefined if the topic has no limit. @throws QUEUE_FULL, or why the room is unknown */
  reserve(topic: Topic, { value }: Pick<RecordToWrite, 'value'>): Promise<void> | undefined {
    const asked = this.#rooms.get(topic.id) ?? this.#storage.roomIn?.(topic)?.then((room) => ({ ...room }));
    if (asked === undefined) return undefined;
    this.#rooms.set(topic.id, asked);
    return asked.then((room) => {
      const bytes = value?.length ?? 0;
      if (room.records < 1 || room.bytes < bytes)
        throw new StorageError('QUEUE_FULL', `the queue on the topic ${topic.name} is full`);
      room.records--;
      room.bytes -= bytes;
    });
  }
}
