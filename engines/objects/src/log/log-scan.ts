/** Finds the segments in write-ahead objects without Meta. */
import { createHash } from 'node:crypto';
import { type AppendedSegment, isStorageError } from '@robustmq/core';
import { sessionOfLog } from '../keys.ts';
import type { PointerRow } from '../meta/rows.ts';
import { type DecodedLog, decodeLogIndex, type RunFacts, type SegmentStart } from './log-object.ts';

export interface ListedLog {
  readonly name: string;
  readonly bytes: number;
  readonly putAt: number;
}

export interface LogScan {
  readonly segments: readonly AppendedSegment[];
  /** The acknowledged runs of segments whose first run is missing. */
  readonly unlabeled: readonly { readonly id: string; readonly bytes: number; readonly putAt: number }[];
  /** The objects whose index is missing or damaged. */
  readonly unread: readonly (ListedLog & { readonly isDamaged: boolean })[];
}

/** The location of a segment that has no image. */
export type RunsPlace = Pick<SegmentStart, 'state'> & { readonly uid: string; readonly runs: readonly PointerRow[] };

interface LogSource {
  readonly objects: AsyncIterable<ListedLog>;
  /** A failed append leaves part of its data at the end of a file. */
  readonly hasFiles: boolean;
  read(name: string, at: number, bytes: number): Promise<Uint8Array>;
}

interface FoundRun extends Pick<RunFacts, 'id' | 'committed' | 'start'> {
  readonly pointer: PointerRow;
  readonly putAt: number;
}

const UID_LENGTH = 32;
const OBJECTS_AT_ONCE = 16;
/** One request gets the index of about 200 runs, or many small appends to a file. */
const READ_BYTES = { object: 16 * 1024, file: 256 * 1024 };

export async function scanLogs(source: LogSource): Promise<LogScan> {
  const runs: FoundRun[] = [];
  const unread: LogScan['unread'][number][] = [];
  const work = async (): Promise<void> => {
    for await (const object of source.objects)
      try {
        const problem = await scanObject(source, object, runs);
        if (problem !== undefined) unread.push({ ...object, isDamaged: problem === 'damaged' });
      } catch (error) {
        // a running cluster has deleted it since the listing
        if (!isStorageError(error, 'SEGMENT_LOST')) throw error;
      }
  };
  await Promise.all(Array.from({ length: OBJECTS_AT_ONCE }, work));
  const segments = [...Map.groupBy(runs, ({ id }) => id)].map(([id, own]) => segmentOf(id, ofLastWriter(own)));
  const committed = new Map(segments.filter(({ label }) => !label).map((one) => [one.id, one.committed]));
  const unlabeled = runs.flatMap(({ id, putAt, pointer: { next, bytes } }) =>
    next <= (committed.get(id) ?? 0) ? { id, bytes, putAt } : [],
  );
  return { segments, unlabeled, unread };
}

async function scanObject(
  { read, hasFiles }: LogSource,
  { name: object, bytes: size, putAt }: ListedLog,
  found: FoundRun[],
): Promise<'old' | 'damaged' | undefined> {
  const minBytes = READ_BYTES[hasFiles ? 'file' : 'object'];
  let head: Uint8Array = new Uint8Array(0);
  for (let from = 0; from < size;) {
    const log: DecodedLog = decodeLogIndex(head);
    if (log.kind !== 'runs' && log.kind !== 'short') return log.kind;
    if (from + (log.kind === 'runs' ? log.bytes : log.needed) > size) return hasFiles ? undefined : 'damaged';
    if (log.kind === 'short') {
      head = await read(object, from, Math.min(size - from, Math.max(minBytes, log.needed)));
      continue;
    }
    for (const { id, committed, start, ...run } of log.runs) {
      const pointer = { ...run, object, objectBytes: log.bytes, minTs: -1, ...(hasFiles && { from }) };
      found.push({ id, committed, start, putAt, pointer });
    }
    from += log.bytes;
    head = head.subarray(log.bytes);
  }
  return undefined;
}

/** Two copies of a cluster may have used one id for different records, which must not be mixed. */
function ofLastWriter(runs: readonly FoundRun[]): readonly FoundRun[] {
  const writerOf = ({ pointer }: FoundRun): string => sessionOfLog(pointer.object);
  if (new Set(runs.map(writerOf)).size === 1) return runs;
  const orderOf = (a: FoundRun, b: FoundRun): number =>
    a.putAt - b.putAt || writerOf(a).localeCompare(writerOf(b), 'en', { numeric: true });
  const last = writerOf(runs.reduce((a, b) => (orderOf(a, b) >= 0 ? a : b)));
  return runs.filter((run) => writerOf(run) === last);
}

/** A segment has one writer, so runs with the same base are attempts with the same records. */
function segmentOf(id: string, all: readonly FoundRun[]): AppendedSegment {
  const byBase = new Map(all.map((run) => [run.pointer.base, run]));
  const committed = all.reduce((most, run) => Math.max(most, run.committed), 0);
  const sorted = [...byBase.values()].sort((a, b) => a.pointer.base - b.pointer.base);
  const ranges: { base: number; end: number }[] = [];
  for (const { pointer } of sorted) {
    const last = ranges.at(-1);
    if (last?.end === pointer.base) last.end = pointer.next;
    // appends are acknowledged in order, so those behind an upload that never arrived were not
    else if (last === undefined || last.end < committed) ranges.push({ base: pointer.base, end: pointer.next });
  }
  const placeOf: AppendedSegment['placeOf'] = ({ base, end }): RunsPlace => ({
    uid: createHash('sha256').update(`${id} ${base}`).digest('hex').slice(0, UID_LENGTH),
    state: byBase.get(base)?.start?.state ?? '',
    runs: sorted.flatMap(({ pointer }) => (base <= pointer.base && pointer.next <= end ? pointer : [])),
  });
  const label = sorted[0]?.start?.label;
  return { id, committed, ranges, appendedAt: sorted.at(-1)?.putAt ?? 0, placeOf, ...(label && { label }) };
}
