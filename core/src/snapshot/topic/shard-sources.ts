/** Finds the records that a snapshot has left to a store: in the topic's own chain, or among the kept segments. */
import { locate, toArchivedSegment } from '../../archive/chains.ts';
import type { ArchivedSegment } from '../../archive/manifest.ts';
import { archivedBatches } from '../../archive/read-segments.ts';
import { toSealedRow } from '../../archive/restored-chain.ts';
import {
  chainPrefix,
  headCodec,
  headKey,
  liveKey,
  NEW_HEAD,
  type SegmentRow,
  segmentCodec,
} from '../../chain/chain.ts';
import { keptFrom } from '../../chain/removals.ts';
import type { Meta, MetaGuard } from '../../meta/port.ts';
import { rowsOf } from '../../meta/rows-of.ts';
import { openSealed, type ShardEnvironment } from '../../shard/environment.ts';
import { deletingKey, topicCodec } from '../../topics/table.ts';
import type { PartSources, PlannedShard } from '../restore-archives.ts';
import { isKeptFor, type Part, planShard, withKeptSegments } from '../restore-plan.ts';
import { batchesIn } from '../save-shard.ts';
import type { Source } from './source.ts';

export interface ShardSources {
  readonly plan: PlannedShard;
  readonly sources: PartSources;
  /** The segments that the restored shard uses in place. The guards hold for as long as nobody may delete one. */
  readonly shared: readonly { readonly row: SegmentRow; readonly guards: readonly MetaGuard[] }[];
}

export async function findSources(environment: ShardEnvironment, from: Source, shard: number): Promise<ShardSources> {
  const { meta, engines } = environment;
  const { id, settings, shards } = from.saved;
  const [cut = { logStart: 0, end: 0, epoch: 0 }, saved = []] = [shards[shard], from.segments.get(shard)];
  const [whileStored, head] = [await storedGuard(meta, id), await meta.get(headKey(id, shard))];
  const kept = from.kept.get(shard)?.filter(({ reference }) => isKeptFor(cut, from.takenAt, reference.kept)) ?? [];
  const found = new Map<string, ShardSources['shared'][number]>();
  for await (const { key, value, revision } of rowsOf(meta, chainPrefix(id, shard))) {
    const row = segmentCodec.decode(value, key);
    if (row.state === 'SEALED') found.set(row.id, { row, guards: [{ key, revision }, whileStored] });
  }
  for (const { key, revision, reference } of kept)
    found.set(reference.row.id, { row: reference.row, guards: [{ key, revision }] });
  const shelfOf = ({ instance, incarnation }: SegmentRow) => {
    const engine = engines.get(instance)?.engine;
    return engine?.incarnation === incarnation ? engine.shelf : undefined;
  };
  const segments = new Map<string, ArchivedSegment>();
  for (const { row } of found.values()) {
    if (!saved.some(({ archived, base, end }) => archived && row.base < end && row.end > base)) continue;
    const shelf = shelfOf(row);
    const [segment] = shelf
      ? await locate({ rows: [row], gaps: new Map() }, shelf, new Map())
      : [toArchivedSegment(row, {})];
    if (segment !== undefined) segments.set(row.id, segment);
  }
  const stored = ({ id: own }: ArchivedSegment) => found.get(own) as ShardSources['shared'][number]; // all come from there
  const logStart = head ? keptFrom(headCodec.decode(head.value, head.key)) : cut.end;
  const sorted = [...segments.values()].sort((a, b) => a.base - b.base);
  const nextSeq = sorted.reduce((next, { seq }) => Math.max(next, seq + 1), 1);
  const listed = withKeptSegments(
    { ...NEW_HEAD, shard, logStart, nextSeq, segments: sorted, replaced: [] },
    kept.flatMap(({ reference: { row } }) => {
      const segment = segments.get(row.id);
      return segment ? { segment, erasedTo: row.erasedTo ?? row.base } : [];
    }),
  );
  const instanceOf = (segment: ArchivedSegment): string => stored(segment).row.instance;
  const plan = planShard(cut, saved, listed, { adopts: true, extends: false, copiedTo: 0, instanceOf });
  // only a replay shows which transactions were open at the cut
  const mayShare = ({ source, end }: Part): boolean =>
    source !== undefined && shelfOf(stored(source).row) !== undefined && (end < cut.end || cut.openFrom === undefined);
  const parts = plan.parts.map((part) => (part.isAdopted && !mayShare(part) ? { ...part, isAdopted: false } : part));
  const sources: PartSources = {
    open: (segment) => openSealed(environment, stored(segment).row),
    rowOf(segment, engine) {
      const { row } = stored(segment);
      return {
        ...toSealedRow(segment, { engine, tierOf: () => row }),
        ...(row.endState && { endState: row.endState }),
      };
    },
    live: {
      report() {},
      async *read(_topic, { source, base, end }, aborted) {
        for await (const chunk of source
          ? archivedBatches({ openReader: () => sources.open(source) }, [source], base)
          : [])
          yield batchesIn(chunk, aborted).filter(({ next }) => next > base && next <= end);
      },
    },
  };
  const shared = parts.flatMap(({ source, isAdopted }) =>
    source && isAdopted ? { row: sources.rowOf(source, settings.engine), guards: stored(source).guards } : [],
  );
  return { plan: { ...plan, parts, listed }, sources, shared };
}

/** Holds until the topic's segments are deleted. If that has begun, they are about to get references instead. */
async function storedGuard(meta: Meta, id: string): Promise<MetaGuard> {
  const [live, deleted] = [await meta.get(liveKey(id)), await meta.get(deletingKey(id))];
  const stored = live ?? (deleted && topicCodec.decode(deleted.value, deleted.key).undo ? deleted : undefined);
  return stored
    ? { key: stored.key, revision: stored.revision }
    : { key: liveKey(id), revision: Number.MAX_SAFE_INTEGER };
}
