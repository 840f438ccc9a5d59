import { type AbortedTransaction, forEachBatch } from '@robustmq/core';

/**
 * The aborted transactions of a response, in the order in which it reaches them. kafkajs takes only one from the list
 * for each record, so those that began before the response's `start` cannot all come first.
 */
export function listAborted(
  aborted: readonly AbortedTransaction[],
  start: number,
  chunks: readonly Uint8Array[],
): { producerId: number; firstOffset: number }[] {
  const reachedAt = new Map<number, number>();
  if (aborted.length > 1 && aborted.some(({ first }) => first < start))
    for (const chunk of chunks)
      forEachBatch(chunk, ({ producerId, baseOffset }) => {
        if (!reachedAt.has(producerId)) reachedAt.set(producerId, baseOffset);
      });
  const orderOf = ({ producerId, first }: AbortedTransaction): number =>
    first < start ? (reachedAt.get(producerId) ?? Number.MAX_SAFE_INTEGER) : first;
  return aborted
    .toSorted((a, b) => orderOf(a) - orderOf(b) || a.first - b.first)
    .map(({ producerId, first }) => ({ producerId, firstOffset: first }));
}
