/**
 * The segments that no topic has any more, but that their engine has not been asked to delete yet. This lasts while a
 * manifest lists them, and so for as long as their store is down.
 */
import { segmentCodec } from '../chain/chain.ts';
import { headsOf } from '../chain/read-chains.ts';
import { keptOnly, readReferences } from '../chain/references.ts';
import type { Meta } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { dropCodec } from '../shard/upkeep/drops.ts';
import { intentCodec } from '../shard/upkeep/rewrite.ts';
import { TOPICS, topicCodec } from './table.ts';

export interface DroppedSegment {
  /** Its row in Meta. */
  readonly key: string;
  /** 0 if the row has no size. */
  readonly bytes: number;
  /** The segment's id, if it is kept for backups. */
  readonly keptId?: string;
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
  for (const one of references) {
    const { id, bytes } = one.reference.row;
    found.push(kept.has(one) ? { key: one.key, bytes, keptId: id } : { key: one.key, bytes: 0 });
  }
  return found;
}

/**
 * Their size, with that of the segments that retention or a rewrite has dropped from existing topics. Call it before
 * asking the engine for its deleted bytes, so that a segment that is deleted in between is not missed.
 */
export async function droppedBytes(meta: Meta, instance: string): Promise<number> {
  const sizes = new Map<string, number>();
  /** By segment id: its shard as `<topic id>/<shard>`, and its end. */
  const chained = new Map<string, readonly [string, number]>();
  for await (const { key, value } of rowsOf(meta, 'chain/')) {
    const row = segmentCodec.decode(value, key);
    // a copy that is kept for `archive.keepLocal` counts as its topic's
    if (row.instance === instance && row.state === 'DELETING' && row.kept !== true) sizes.set(key, row.bytes);
    if (row.instance === instance && row.state === 'SEALED')
      chained.set(row.id, [key.split('/', 3).slice(1).join('/'), row.end]);
  }
  let logStarts: Map<string, number> | undefined;
  for (const { key, bytes, keptId = '' } of await droppedSegments(meta, instance)) {
    const [shard, end = 0] = chained.get(keptId) ?? [];
    if (shard !== undefined) logStarts ??= await countedFrom(meta);
    // after an undo or a trim within it, a segment that backups keep is also its topic's
    if (shard === undefined || end <= (logStarts?.get(shard) ?? 0)) sizes.set(key, bytes);
  }
  return [...sizes.values()].reduce((sum, bytes) => sum + bytes, 0);
}

/** By `<topic id>/<shard>`: the offset from which a shard's segments count as its topic's. */
async function countedFrom(meta: Meta): Promise<Map<string, number>> {
  const deleted = new Set<string | undefined>();
  for await (const { key, value } of rowsOf(meta, TOPICS)) {
    const { id, undo } = topicCodec.decode(value, key);
    if (undo?.deletedAt !== undefined) deleted.add(id);
  }
  const starts = [...(await headsOf(meta))].map(
    ([shard, { logStart }]) => [shard, deleted.has(shard.split('/')[0]) ? Number.POSITIVE_INFINITY : logStart] as const,
  );
  return new Map(starts);
}
