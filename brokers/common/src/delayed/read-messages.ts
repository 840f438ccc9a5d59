import type { Clock, Shard } from '@robustmq/core';
import { recordsAt } from '../log/records-at.ts';
import { bufferOf, decodeMessage, isMessageKey, type StoredMessage } from './delayed-records.ts';

export interface ReadMessage extends StoredMessage {
  readonly offset: number;
  /** The key of its record in `__later`. */
  readonly key: string;
  readonly bytes: number;
  /** Wall time. */
  readonly storedAt: number;
}

/**
 * The messages at these offsets of a shard of `__later`, in offset order. Offsets without a message are skipped.
 * @throws CORRUPT, or any error from reading the shard
 */
export async function* messagesAt(
  shard: Shard,
  offsets: readonly number[],
  options: { readonly clock: Clock; readonly signal?: AbortSignal; readonly timeoutMs?: number },
): AsyncGenerator<ReadMessage> {
  const ascending = [...offsets].sort((a, b) => a - b);
  for await (const records of recordsAt(shard, ascending, { ...options, gone: () => {} }))
    for (const { offset, key, value, timestamp: storedAt } of records)
      if (value !== null && isMessageKey(key))
        // copy, because a view would retain the whole read buffer
        yield {
          ...decodeMessage(Buffer.from(value)),
          offset,
          key: bufferOf(key).toString(),
          bytes: value.length,
          storedAt,
        };
}
