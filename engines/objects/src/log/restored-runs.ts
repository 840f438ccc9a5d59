/** Reads and adopts a segment that a restore has found in write-ahead objects. */
import type { ArchivePlace, Meta, Random, SegmentReader, ShelvedSegment } from '@robustmq/core';
import { type ObjectNames, stateObject } from '../keys.ts';
import {
  ADOPTED_SESSION_NAME as life,
  objectCodec,
  objectKey,
  pointerCodec,
  pointerKey,
  type SegmentRow,
  segmentCodec,
  segmentKey,
} from '../meta/rows.ts';
import { appendedKey } from '../read/appended.ts';
import type { PieceCache } from '../read/piece-cache.ts';
import { joinViews } from '../read/run.ts';
import { PointerLog } from '../segment/pointers.ts';
import { INLINE_STATE_BYTES } from '../segment/segments.ts';
import { type Content, SegmentView, ViewReader } from '../segment/view.ts';
import type { RetryingStore } from '../store/retrying.ts';
import type { RunsPlace } from './log-scan.ts';

const ROWS_PER_COMMIT = 100;
const READ_AHEAD = { runs: 16, bytes: 2 * 1024 * 1024 };

export function isRunsPlace(place: ArchivePlace): place is RunsPlace {
  return Array.isArray(place.runs);
}

export function openRuns({ uid, state, runs }: RunsPlace, pieces: PieceCache, names: ObjectNames): SegmentReader {
  const base = runs[0]?.base ?? 0;
  const log = new PointerLog(uid, base, runs, async ({ name, bytes: objectBytes, from }, at, bytes) => {
    const object = { key: appendedKey(names.keyOf(name), from), objectBytes };
    return joinViews(await pieces.range(object, at, bytes, { for: [], priority: 'hot' }));
  });
  const largest = runs.reduce((most, { objectBytes }) => Math.max(most, objectBytes), 1);
  log.readAheadRuns = Math.min(READ_AHEAD.runs, Math.floor(READ_AHEAD.bytes / largest));
  const content: Content = { kind: 'runs', log, state: async () => Buffer.from(state, 'base64') };
  return new ViewReader({ base, end: log.end }, new SegmentView(content, async () => content));
}

/** Writes the rows of a sealed segment that is not compacted yet. */
export async function adoptRuns(
  { meta, store, names, random }: { meta: Meta; store: RetryingStore; names: ObjectNames; random: Random },
  { id, base, end, epoch }: ShelvedSegment,
  { uid, state, runs }: RunsPlace,
): Promise<void> {
  const rows = new Map<string, Uint8Array>();
  for (const run of runs) {
    rows.set(objectKey(run.object), objectCodec.encode({ kind: 'log', state: 'stored', life }));
    rows.set(pointerKey(uid, run.base), pointerCodec.encode(run));
  }
  let stateFields: Pick<SegmentRow, 'state' | 'stateObject'> = { state };
  const bytes = Buffer.from(state, 'base64');
  if (bytes.length > INLINE_STATE_BYTES) {
    const object = stateObject(id, uid);
    await store.put(names.keyOf(object), [bytes], uid);
    rows.set(objectKey(object), objectCodec.encode({ kind: 'state', state: 'stored', life }));
    stateFields = { stateObject: { object, bytes: bytes.length } };
  }
  rows.set(segmentKey(id), segmentCodec.encode({ uid, life, base, end, epoch, hasLabel: true, ...stateFields }));
  const puts = [...rows].map(([key, value]) => ({ key, value }));
  for (let at = 0; at < puts.length; at += ROWS_PER_COMMIT)
    await meta.commit({ id: random.uuid(), puts: puts.slice(at, at + ROWS_PER_COMMIT) });
}
