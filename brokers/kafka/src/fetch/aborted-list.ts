import { type AbortedTransaction, forEachBatch } from '@robustmq/core';
import { AbortedIndex, isControl } from '@robustmq/core/internal/batch';

/**
 * The aborted transactions that have records in a response, in the order in which it reaches them. kafkajs takes only
 * one from the list for each record. With others in between, it would show aborted records, or miss an abort marker and
 * skip committed ones.
 */
export function abortedInResponse(
  aborted: readonly AbortedTransaction[],
  chunks: readonly Uint8Array[],
): AbortedTransaction[] {
  const index = new AbortedIndex(aborted.toSorted((a, b) => a.first - b.first || a.last - b.last));
  const reached = new Set<AbortedTransaction>();
  for (const chunk of chunks)
    forEachBatch(chunk, (header) => {
      const found = header.recordCount > 0 && !isControl(header) ? index.find(header) : undefined;
      if (found !== undefined) reached.add(found);
    });
  return [...reached];
}
