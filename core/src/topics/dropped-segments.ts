/**
 * The segments that no topic has any more, but that their engine has not been asked to delete yet. This lasts while a
 * manifest lists them, and so for as long as their store is down.
 */
import { dropCodec } from '../cluster/drops.ts';
import type { Meta } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { segmentCodec } from '../shard/chain.ts';
import { intentCodec } from '../shard/rewrite.ts';
import { topicCodec } from './table.ts';

export interface DroppedSegment {
  /** Its row in Meta. */
  readonly key: string;
  /** 0 if the row has no size. */
  readonly bytes: number;
}

export async function droppedSegments(meta: Meta, instance: string): Promise<DroppedSegment[]> {
  const found: DroppedSegment[] = [];
  for await (const topic of rowsOf(meta, 'deleting/')) {
    const { id } = topicCodec.decode(topic.value, topic.key);
    for await (const { key, value } of rowsOf(meta, `copy/${id}/`))
      if (intentCodec.decode(value, key).instance === instance) found.push({ key, bytes: 0 });
    for await (const { key, value } of rowsOf(meta, `chain/${id}/`)) {
      const row = segmentCodec.decode(value, key);
      if (row.instance === instance) found.push({ key, bytes: row.state === 'LOST' ? 0 : row.bytes });
    }
  }
  for await (const { key, value } of rowsOf(meta, 'drop/')) {
    const drop = dropCodec.decode(value, key);
    if ('instance' in drop && drop.instance === instance) found.push({ key, bytes: 0 });
  }
  return found;
}
