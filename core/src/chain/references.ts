/**
 * A segment in a store can have other users than the chain that created it. While any of these rows exists, a chain
 * that drops the segment leaves it in its engine, and `topics/kept-segments.ts` deletes it after its last user.
 *
 *     cluster/references/<segment id>/<topic id>         the chain of a restored topic has borrowed it
 *     cluster/references/<segment id>/<topic id>/kept    the topic has lost its records, and backups still need them
 */
import type { Meta } from '../meta/port.ts';
import type { Put } from '../meta/put-all.ts';
import { type RowCodec, rowCodec } from '../meta/row.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { type SegmentRow, segmentIdPrefix, segmentKey } from './chain.ts';
import { readTopicSegments } from './read-chains.ts';

export const REFERENCES = 'cluster/references/';

export interface Reference {
  readonly topicId: string;
  readonly shard: number;
  readonly row: SegmentRow;
  /** The topic's name, and the wall time at which it lost the records. `until` applies if Meta has no `Keep`. */
  readonly kept?: { readonly name: string; readonly since: number; readonly until: number };
  /** An earlier removal had taken the segment's records below this offset. They are erased when that one ends. */
  readonly removedTo?: number;
  /** It no longer needs the segment. The row stays until the segment is deleted. */
  readonly isReleased?: true;
}

export interface StoredReference {
  readonly key: string;
  readonly revision: number;
  readonly reference: Reference;
}

// only `referencePut` writes it
const codec: RowCodec<Reference> = rowCodec('K', 1, (json) => json as unknown as Reference);

export function referencePut(reference: Reference): Put {
  const { row, topicId, kept } = reference;
  return { key: `${REFERENCES}${row.id}/${topicId}${kept ? '/kept' : ''}`, value: codec.encode(reference) };
}

/** Those of one segment, or all. */
export async function readReferences(meta: Meta, id?: string): Promise<StoredReference[]> {
  const found: StoredReference[] = [];
  for await (const { key, value, revision } of rowsOf(meta, REFERENCES + (id === undefined ? '' : `${id}/`)))
    found.push({ key, revision, reference: codec.decode(value, key) });
  return found;
}

/** The references that a chain needs for the segments that another topic has created. */
export function borrowed(topicId: string, shard: number, rows: readonly SegmentRow[]): Reference[] {
  const isForeign = ({ id, state }: SegmentRow): boolean =>
    state !== 'LOST' && !id.startsWith(segmentIdPrefix(topicId));
  return rows.filter(isForeign).map((row) => ({ topicId, shard, row }));
}

/** The key of a segment's row in the chain that created it. */
export function creatorKey(id: string): string {
  const [topic = '', shard, seq] = id.split('-');
  return segmentKey(topic.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-'), Number(shard), Number(seq));
}

/** The ids of those segments that are still in the chain that created them. */
export async function inCreatorsChains(meta: Meta, references: readonly StoredReference[]): Promise<Set<string>> {
  const ids = new Set<string>();
  for (const topicId of new Set(references.map(({ reference }) => creatorKey(reference.row.id).split('/')[1] ?? '')))
    for (const { id, state } of (await readTopicSegments(meta, topicId)).keys()) if (state === 'SEALED') ids.add(id);
  return ids;
}

/** One reference for each segment that is kept for backups, and that no restored topic uses. */
export function keptOnly(all: readonly StoredReference[]): Set<StoredReference> {
  const inUse = Map.groupBy(
    all.filter(({ reference }) => !reference.isReleased),
    ({ reference }) => reference.row.id,
  );
  return new Set([...inUse.values()].flatMap((some) => (some.every((one) => one.reference.kept) && some[0]) || []));
}
