import type { Meta, MetaEntry } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { headCodec } from './chain.ts';

/** The epoch in the head row of every shard that has one, by topic id and shard index. @throws META_UNAVAILABLE */
export async function readStoredEpochs(meta: Meta): Promise<Map<string, number[]>> {
  const topics = new Map<string, number[]>();
  for await (const row of rowsOf(meta, 'shard/')) {
    const [, topicId = '', index = ''] = row.key.split('/');
    const epochs = topics.get(topicId) ?? [];
    epochs[Number(index)] = epochOfHead(row);
    topics.set(topicId, epochs);
  }
  return topics;
}

/**
 * 0 for a missing or unreadable row. An unreadable row must affect only its own shard, which reports the error when it
 * is opened.
 */
export function epochOfHead(row: MetaEntry | undefined): number {
  if (row === undefined) return 0;
  try {
    return headCodec.decode(row.value, row.key).epoch;
  } catch {
    return 0;
  }
}
