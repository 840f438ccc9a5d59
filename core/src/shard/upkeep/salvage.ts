/**
 * Replaces a lost or damaged segment with what can be read from it and from its copies. Each readable range becomes a
 * segment, and each of the others an offset gap. One commit swaps them in, as in rewrite.ts.
 */
import { abortedIn, type BegunTransaction } from '../../batch/transactions/aborted.ts';
import { epochStarts, type SegmentRow } from '../../chain/chain.ts';
import { onInstance } from '../../chain/replacement.ts';
import type { EngineInstance } from '../../engine/instance.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import { StorageError } from '../../runtime/errors.ts';
import { instanceOf, isUnconfigured, openSealed, ownDisk } from '../environment.ts';
import { isDamage } from '../failure.ts';
import type { LogView } from '../log-view.ts';
import { type Range, readableChunks, readableRanges, type Source, unlessDamaged } from '../read/readable.ts';
import { useSegment } from '../read/reading.ts';
import { gapAfter } from '../write/recovery.ts';
import { isSpareCopy } from './moved-segments.ts';
import { storeCopy } from './rewrite.ts';

/** A commit has three rows for each range. */
const MAX_RANGES = 32;

export interface Remains {
  readonly sources: readonly Source[];
  readonly ranges: readonly Range[];
  readonly isWhole: boolean;
}

/** The sources of the moves that made this segment, unless they have records that were removed from it since. */
export function copiesOf({ deleting, topic }: LogView, row: SegmentRow): SegmentRow[] {
  const base = row.erasedTo ?? row.base;
  const all = deleting.filter(
    (copy) => isSpareCopy(copy) && (copy.erasedTo ?? copy.base) >= base && copy.end <= row.end,
  );
  if (topic.settings.cleanup === 'delete' && row.compacted !== true) return all;
  const byInstance = [...Map.groupBy(all, ({ instance }) => instance).values()];
  return byInstance.filter((copies) => copies.reduce((sum, { bytes }) => sum + bytes, 0) === row.bytes).flat();
}

export function sourceOf(log: LogView, row: SegmentRow): Source {
  const read: Source['read'] = (from, options) => useSegment(log, row, (reader) => reader.read(from, options));
  return { base: row.base, end: row.end, read };
}

/**
 * Makes the next reads of the segment see what its store had at most `maxAgeMs` ago.
 * @throws SEGMENT_LOST if that is 0 and only a cache has the segment, which {@link withRemains} can then read
 */
export async function bypassCaches({ environment }: LogView, row: SegmentRow, maxAgeMs = 0): Promise<void> {
  await environment.engines.get(row.instance)?.engine.shelf?.evict?.(row.id, { maxAgeMs });
  // the open reader may still reach cached records that a new one cannot
  if (maxAgeMs === 0) await (await openSealed(environment, row)).close();
  environment.readers.drop(row.id);
}

/** The readers stay open during `use`, because a new one may reach less, as in a truncated file. */
export function withRemains<T>(log: LogView, row: SegmentRow, use: (remains: Remains) => Promise<T>): Promise<T> {
  const openRest = async ([one, ...rest]: readonly SegmentRow[], sources: readonly Source[]): Promise<T> => {
    if (one === undefined) {
      const ranges = await readableRanges(sources, row);
      return await use({ sources, ranges, isWhole: ranges[0]?.base === row.base && ranges[0].end === row.end });
    }
    let isOpen = false;
    return await useSegment(log, one, (reader) => {
      isOpen = true;
      return openRest(rest, [...sources, { base: one.base, end: one.end, read: reader.read.bind(reader) }]);
    }).catch((error: unknown) => (isOpen || !isDamage(error) ? Promise.reject(error) : openRest(rest, sources)));
  };
  return openRest(configuredCopies(log, row), []);
}

/**
 * @param instance where the parts are stored, if it is configured
 * @returns false if the segment has been replaced or dropped meanwhile
 */
export async function salvage(
  log: LogView,
  row: SegmentRow,
  { sources, ranges }: Remains,
  instance: string = row.instance,
): Promise<boolean> {
  const { clock, tuning, counters, engines } = log.environment;
  const to = engines.get(instance) ?? instanceOf(log.environment, log.topic.settings.engine);
  await log.own();
  const largest = ranges.toSorted((a, b) => sizeOf(b) - sizeOf(a)).slice(0, MAX_RANGES);
  const kept = ranges.filter((range) => largest.includes(range));
  const swap = (stored: readonly StoredPart[]): Promise<boolean> =>
    log.change(() => {
      if (!log.rows.includes(row)) return undefined;
      const deleteAfter = Math.floor(deletionTime(clock) + tuning.deleteGraceMs);
      const parts = stored.map(({ part }) => part);
      const isConfigured = engines.has(row.instance);
      return {
        puts: [
          ...withGaps(log, row, parts),
          ...(isConfigured ? [{ ...row, state: 'DELETING' as const, deleteAfter }] : []),
        ],
        deletes: isConfigured ? [] : [row.seq],
        head: log.recorder.takeSeq().head,
        otherDeletes: stored.map(({ intentKey }) => intentKey),
      };
    });
  // nested, so that each part is safe from the sweep until the swap, and is deleted if a later step fails
  const storeRest = (stored: readonly StoredPart[]): Promise<boolean> => {
    const range = kept[stored.length];
    return range ? storePart(log, row, range, { sources, to }, (part) => storeRest([...stored, part])) : swap(stored);
  };
  const isSwapped = await storeRest([]);
  if (isSwapped) counters.lostOffsets.value += largest.reduce((left, range) => left - sizeOf(range), sizeOf(row));
  return isSwapped;
}

interface StoredPart {
  readonly part: SegmentRow;
  readonly intentKey: string;
}

/** Includes the segment itself, last. */
function configuredCopies(log: LogView, row: SegmentRow): SegmentRow[] {
  const copies = copiesOf(log, row).sort((a, b) => a.base - b.base);
  return [...copies, row].filter(({ instance }) => !isUnconfigured(log.environment, instance));
}

function sizeOf({ base, end }: Range): number {
  return end - base;
}

function storePart(
  log: LogView,
  row: SegmentRow,
  range: Range,
  { sources, to }: { readonly sources: readonly Source[]; readonly to: EngineInstance },
  swap: (stored: StoredPart) => Promise<boolean>,
): Promise<boolean> {
  const { environment, recorder } = log;
  const { node: _, ...slice } = onInstance(sliceOf(row, range), to.name);
  const { seq, id, head } = recorder.takeSeq();
  const content = async () => ({
    ...range,
    epoch: slice.epoch,
    bytes: Math.ceil((row.bytes * sizeOf(range)) / sizeOf(row)),
    state: await stateAt(log, row, range.base),
    chunks: wholeRange(sources, range, row.id),
  });
  // a shared file may be the one that is damaged
  return storeCopy(log, { seq, id, head }, { to, isolated: true }, content, (stats, intentKey) => {
    const part: SegmentRow = {
      ...slice,
      ...stats.fields(),
      ...ownDisk(environment, to),
      seq,
      id,
      incarnation: to.engine.incarnation,
      appendMaxTs: row.appendMaxTs,
      appendMinTs: row.appendMinTs ?? row.appendMaxTs,
    };
    return swap({ part, intentKey });
  });
}

/** The row's epochs, transactions and producer state, as far as they concern the range. */
function sliceOf(row: SegmentRow, { base, end }: Range): SegmentRow {
  const { epochs: _, aborted: allAborted = [], erasedTo = 0, ...ending } = row;
  const { endState: _state, reset: _reset, openFrom: _open, uncommitted: _uncommitted, ...inner } = ending;
  const aborted = allAborted.filter(({ last }) => base <= last && last < end);
  const epochs = epochStarts([row])
    .filter((start, index, all) => start.base < end && (all[index + 1]?.base ?? end) > base)
    .map((start) => ({ ...start, base: Math.max(start.base, base) }));
  return {
    ...(end === row.end ? ending : inner),
    base,
    end,
    epoch: epochs.at(-1)?.epoch ?? row.epoch,
    ...(epochs.length > 1 && { epochs }),
    ...(aborted.length > 0 && { aborted }),
    ...(erasedTo > base && { erasedTo: Math.min(erasedTo, end) }),
  };
}

/** The state is empty if no stored state at this offset is left, as after any gap. */
async function stateAt(log: LogView, row: SegmentRow, offset: number): Promise<Uint8Array> {
  for (const one of configuredCopies(log, row).filter(({ base }) => base === offset)) {
    const state = await unlessDamaged(useSegment(log, one, (reader) => reader.state()));
    if (state !== undefined) return state;
  }
  return Buffer.from(log.rows.find(({ end }) => end === offset)?.endState ?? '', 'base64');
}

async function* wholeRange(sources: readonly Source[], range: Range, where: string): AsyncGenerator<Uint8Array> {
  let at = range.base;
  for await (const { base, end, bytes } of readableChunks(sources, range)) {
    if (base > at) break;
    if (bytes.length > 0) yield bytes;
    at = end;
  }
  if (at !== range.end) throw new StorageError('CORRUPT', `offset ${at} became unreadable during a repair`, { where });
}

/** The segment before a gap lists the transactions to hide in a manifest, which has no rows for gaps. */
function withGaps(log: LogView, row: SegmentRow, parts: readonly SegmentRow[]): SegmentRow[] {
  const rows: SegmentRow[] = [];
  for (const [index, before] of [log.rows.find(({ end }) => end === row.base), ...parts].entries()) {
    const [base, end] = [before?.end ?? row.base, parts[index]?.base ?? row.end];
    if (before?.state === 'SEALED' && base < end) rows.push({ ...before, uncommitted: uncommittedAt(log, row, base) });
    else if (before !== undefined && index > 0) rows.push(before);
    if (base === end) continue;
    const slice = sliceOf(row, { base, end });
    const open = end < row.end && { uncommitted: uncommittedAt(log, row, end) };
    rows.push({ ...slice, ...open, ...gapAfter(slice, log.recorder.takeSeq()), base, end, hasOutcomes: true });
  }
  return rows;
}

/** The transactions that are open at the offset, without those known to be committed. */
function uncommittedAt(log: LogView, row: SegmentRow, offset: number): BegunTransaction[] {
  const aborted = abortedIn(log.rows, log.open?.stats.aborted ?? [], { from: offset, to: offset });
  const undecided = row.uncommitted?.filter(({ first }) => first < offset && row.end > log.lastStable) ?? [];
  const byFirst = new Map([...aborted, ...undecided].map(({ producerId, first }) => [first, { producerId, first }]));
  return [...byFirst.values()].sort((a, b) => a.first - b.first);
}
