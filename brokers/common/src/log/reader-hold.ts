import type { StorageAdapter } from '@robustmq/core';
import { readerHoldAnnotation } from '@robustmq/core/internal/settings';

export interface Reader {
  readonly id: string;
  /** Such as `queue "workers"`. */
  readonly name: string;
}

/**
 * Holds these topics for a reader, and releases all others. `floors` has the first needed offset of each shard, by
 * topic id.
 * @throws META_UNAVAILABLE, after it has tried every topic
 */
export async function setReaderHolds(
  storage: StorageAdapter,
  reader: Reader,
  floors: ReadonlyMap<string, readonly number[]>,
): Promise<void> {
  const key = readerHoldAnnotation(reader.id);
  const errors: unknown[] = [];
  for (const { id, name, annotations } of [...storage.topics()]) {
    const from = floors.get(id);
    const wanted = from === undefined ? null : JSON.stringify({ ...reader, from });
    const stored = annotations?.[key] ?? null;
    if (wanted === stored || storage.topicById(id) === undefined) continue;
    try {
      await storage.alterTopic(name, { annotations: { [key]: wanted } });
    } catch (error) {
      errors.push(error);
    }
  }
  if (errors.length > 0) throw errors[0];
}
