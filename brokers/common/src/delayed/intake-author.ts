/** Carries the author of a Kafka producer's delayed messages through the intake topic. */

import { type Principal, readHeader, type StoredRecord } from '@robustmq/core';
import { codecOf, encodeBatchPaced, isTransactional } from '@robustmq/core/internal/batch';
import type { Pace } from '@robustmq/core/internal/runtime';
import { type StoredPrincipal, storedPrincipal } from '../access/stored-principal.ts';
import { bufferOf } from './delayed-records.ts';

/** The header that holds the author as JSON. It is the last header of a batch's first record. */
export const AUTHOR_HEADER = 'robust.later.author';

/** Re-encodes a batch from its decoded `records`, adding the author. Producer id, sequence and codec stay the same. */
export function withAuthor(
  batch: Uint8Array,
  records: readonly StoredRecord[],
  author: Principal,
  pace: Pace,
): Promise<Uint8Array> {
  const header = readHeader(batch);
  const stamp = { key: AUTHOR_HEADER, value: Buffer.from(JSON.stringify(storedPrincipal(author))) };
  return encodeBatchPaced(
    records.map((record, at) => (at === 0 ? { ...record, headers: [...record.headers, stamp] } : record)),
    pace,
    {
      codec: codecOf(header) ?? 'none',
      producer: { id: header.producerId, epoch: header.producerEpoch, sequence: header.baseSequence },
      transactional: isTransactional(header),
    },
  );
}

/** The author of one batch's records. Undefined if the batch names none. */
export function authorOf([first]: readonly StoredRecord[]): StoredPrincipal | undefined {
  const last = first?.headers.at(-1);
  if (last?.key !== AUTHOR_HEADER || last.value === null) return undefined;
  try {
    const author = JSON.parse(bufferOf(last.value).toString());
    return typeof author?.name === 'string' ? author : undefined;
  } catch {
    // in a batch without an author, this is a producer's own header
    return undefined;
  }
}
