/** Segments that are kept for scheduled snapshots, as a manifest lists them. */
import { type Reference, readReferences, referencePut } from '../chain/references.ts';
import type { ArchivePlace, ArchiveReader, ArchiveShelf } from '../engine.ts';
import { metaOfInstance } from '../guard/scoped-meta.ts';
import type { Meta } from '../meta/port.ts';
import { type MetaWriter, putAll } from '../meta/put-all.ts';
import { locate } from './chains.ts';
import type { ArchiveManifest, KeptSegment } from './manifest.ts';
import { toSealedRow } from './restored-chain.ts';

/** @param before an earlier result, whose locations are reused */
export async function listKept(
  { meta, instance, shelf }: { readonly meta: Meta; readonly instance: string; readonly shelf: ArchiveShelf },
  before: readonly KeptSegment[],
): Promise<KeptSegment[]> {
  const known = new Map<string, ArchivePlace>(before.map(({ segment }) => [segment.id, segment.place]));
  const found: KeptSegment[] = [];
  for (const { reference } of await readReferences(meta)) {
    const { topicId, shard, row, kept, isReleased } = reference;
    if (kept === undefined || isReleased || row.instance !== instance) continue;
    for (const segment of await locate({ rows: [row], gaps: new Map() }, shelf, known))
      found.push({ topicId, shard, kept, erasedTo: row.erasedTo ?? row.base, segment });
  }
  return found;
}

/** The cluster that takes a store over keeps them for as long as the old one would have, and then deletes them. */
export async function adoptKept(
  target: MetaWriter,
  { reader, manifest, instance }: { reader: ArchiveReader; manifest: ArchiveManifest; instance: string },
): Promise<void> {
  const { kept = [] } = manifest;
  if (kept.length === 0) return;
  const segments = kept.map(({ segment }) => segment);
  const { incarnation } = await reader.adopt(metaOfInstance(target.meta, instance), segments);
  const references = kept.map(({ segment, erasedTo, ...fields }): Reference => {
    const row = toSealedRow(segment, { engine: instance, tierOf: () => ({ instance, incarnation }) });
    return { ...fields, row: { ...row, erasedTo } };
  });
  await putAll(target, references.map(referencePut));
}
