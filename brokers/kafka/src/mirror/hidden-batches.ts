import { nextOffset, readHeader } from '@robustmq/core';
import { endingOf, isControl, isTransactional } from '@robustmq/core/internal/batch';
import type { SourceRead } from './read-source.ts';

/** The aborted batches of a `read_committed` response and their markers, found as Kafka's consumer does. */
export function hiddenBatches({ batches, aborted = [] }: SourceRead): Set<Uint8Array> {
  const coming = aborted.toSorted((a, b) => a.firstOffset - b.firstOffset);
  const skipped = new Set<number>();
  const hidden = new Set<Uint8Array>();
  for (const batch of batches) {
    const header = readHeader(batch);
    for (; coming[0] !== undefined && coming[0].firstOffset < nextOffset(header); coming.shift())
      skipped.add(coming[0].producerId);
    if (!isTransactional(header)) continue;
    const isAbort = isControl(header) && endingOf(batch, 0) === 'abort';
    if (isAbort || skipped.has(header.producerId)) hidden.add(batch);
    if (isAbort) skipped.delete(header.producerId);
  }
  return hidden;
}
