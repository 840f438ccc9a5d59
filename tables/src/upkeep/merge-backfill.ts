/**
 * Merges the files that a backfill has added to past days. They soon fill manifests, which compaction leaves alone. A
 * pass goes through those days in steps. While the backfill lasts, it merges only files of similar size, so that a row
 * is rewritten a few times at most.
 */
import type { TableContext } from '../context.ts';
import type { Bounds } from '../data-file.ts';
import { dayOf } from '../days.ts';
import { type Draft, FILES_PER_MANIFEST } from '../draft.ts';
import { type DataFile, decodeManifest } from '../iceberg/manifest.ts';
import type { Manifest } from '../iceberg/manifest-list.ts';
import type { Backfill, TableHead, TableRow } from '../table-row.ts';
import { MAX_MERGE_MS, merge, planMerges } from './compact.ts';

/** Ordinary traffic, even after an outage over a weekend, is less than this many days from today. */
const RECENT_DAYS = 4;
/** A backfill has ended after this long without a file, in addition to the commit interval. */
const QUIET_MS = 30_000;
const FILES_PER_DAY = 2;
const MANIFESTS_PER_STEP = 8;

/** `added` is in order of days. */
export function extendBackfill(
  known: Backfill | undefined,
  added: readonly DataFile[],
  now: number,
): Backfill | undefined {
  const late = added.filter(({ day }) => Math.abs(day - dayOf(now)) >= RECENT_DAYS);
  const [first, last] = [late[0], late.at(-1)];
  if (first === undefined || last === undefined) return known;
  // a backfill may continue into the recent days
  const days = [first.day, last.day + RECENT_DAYS, ...(known?.days ?? [])];
  return { days: [Math.min(...days), Math.max(...days)], files: (known?.files ?? 0) + late.length, at: now };
}

/** The members of the row while a pass runs. Undefined if none is running or due. */
export function duePass({ backfill, mergePass, totals }: TableHead, now: number, everyMs: number): DuePass | undefined {
  if (mergePass !== undefined) return { backfill, mergePass };
  if (backfill === undefined) return undefined;
  const { days, files, at } = backfill;
  // the previous writer's clock may have been ahead
  if (Math.abs(now - at) >= everyMs + QUIET_MS) return { backfill: undefined, mergePass: { days, isFinal: true } };
  // a pass may read all manifests, so it waits until the files have doubled
  if (files < Math.max(FILES_PER_MANIFEST, totals.files / 2)) return undefined;
  return { backfill: { ...backfill, files: 0 }, mergePass: { days, isFinal: false } };
}

interface DuePass {
  readonly backfill: Backfill | undefined;
  readonly mergePass: NonNullable<TableHead['mergePass']>;
}

/**
 * Takes one step. It may take as long as the copy before it, or merging would fall ever further behind.
 * @returns the row to commit
 */
export async function mergeBackfill(
  context: TableContext,
  draft: Draft,
  due: DuePass,
  copyMs: number,
): Promise<TableRow> {
  const { clock, chunkBytes } = context;
  const { days, isFinal } = due.mergePass;
  const { manifests, endDay } = nextManifests(draft, days);
  const filesOf = new Map<Manifest, DataFile[]>();
  for (const one of manifests) filesOf.set(one, decodeManifest(await draft.folder.get(one.path), one.path));
  const files = [...filesOf.values()].flat().filter(({ day }) => days[0] <= day && day < endDay);
  const [merged, replaced] = [new Set<DataFile>(), new Set<string>()];
  const until = clock.monotonic() + Math.max(MAX_MERGE_MS, copyMs);
  let nextDay = endDay;
  for (const [day, ofDay] of Map.groupBy(files.sort(byDay), ({ day }) => day)) {
    const merges = ofDay.length > FILES_PER_DAY ? planMerges(ofDay, () => isFinal, chunkBytes) : [];
    let done = 0;
    for (const inputs of merges) {
      if (merged.size > 0 && clock.monotonic() >= until) break;
      merged.add(await merge(context, draft, inputs));
      for (const { path } of inputs) replaced.add(path);
      done++;
    }
    // the results of several merges may be small enough for another
    if (done < merges.length || (isFinal && done > 1)) nextDay = Math.min(nextDay, day);
    if (done < merges.length) break;
  }
  const mergePass = nextDay > days[1] ? undefined : { days: [nextDay, days[1]] as const, isFinal };
  if (merged.size === 0) return { ...draft.base, ...due, mergePass };
  const kept = [...merged];
  for (const [manifest, entries] of filesOf)
    if (entries.some(({ path }) => replaced.has(path)))
      kept.push(...(await draft.take(manifest)).filter(({ path }) => !replaced.has(path)));
  await draft.add(kept.sort(byDay));
  return { ...(await draft.finish('replace')), ...due, mergePass };
}

export function byDay(a: DataFile, b: DataFile): number {
  return a.day - b.day;
}

/** The manifests with all files from the first of the days until before `endDay`. */
function nextManifests(draft: Draft, [first, last]: Bounds): { manifests: Manifest[]; endDay: number } {
  const overlapping = draft.manifests.filter(({ days }) => days[0] <= last && first <= days[1]);
  const laterStarts = overlapping.map(({ days }) => days[0]).filter((day) => day > first);
  const endDay = laterStarts.sort((a, b) => a - b)[MANIFESTS_PER_STEP] ?? last + 1;
  return { manifests: overlapping.filter(({ days }) => days[0] < endDay), endDay };
}
