/**
 * The segments that no topic has any more, but that their engine has not been asked to delete yet. This lasts while a
 * manifest lists them, and so for as long as their store is down.
 */
import { segmentCodec } from '../chain/chain.ts';
import { keptOnly, readReferences } from '../chain/references.ts';
import type { Meta } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { dropCodec } from '../shard/upkeep/drops.ts';
import { intentCodec } from '../shard/upkeep/rewrite.ts';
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
    if ('instance' in drop && drop.instance === instance) found.push({ key, bytes: drop.bytes ?? 0 });
  }
  const references = (await readReferences(meta)).filter(({ reference }) => reference.row.instance === instance);
  const kept = keptOnly(references);
  for (const one of references) found.push({ key: one.key, bytes: kept.has(one) ? one.reference.row.bytes : 0 });
  return found;
}

/**
 * Their size, with that of the segments that retention or a rewrite has dropped from existing topics. Call it before
 * asking the engine for its deleted bytes, so that a segment that is deleted in between is not missed.
 */
export async function droppedBytes(meta: Meta, instance: string): Promise<number> {
  const sizes = new Map<string, number>();
  for await (const { key, value } of rowsOf(meta, 'chain/')) {
    const row = segmentCodec.decode(value, key);
    // a copy that is kept for `archive.keepLocal` counts as its topic's
    if (row.instance === instance && row.state === 'DELETING' && row.kept !== true) sizes.set(key, row.bytes);
  }
  for (const { key, bytes } of await droppedSegments(meta, instance)) sizes.set(key, bytes);
  return [...sizes.values()].reduce((sum, bytes) => sum + bytes, 0);
}
