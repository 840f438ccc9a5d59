import { dayOf, isUndated } from '../days.ts';
import type { Draft } from '../draft.ts';
import type { TableHead, TableRow } from '../table-row.ts';

export function isExpiryDue({ firstDay = Infinity, expiredBefore }: TableHead, firstKeptDay: number): boolean {
  return firstDay < firstKeptDay && expiredBefore !== firstKeptDay;
}

/** Rewrites manifests and no data. Undated rows age from `undatedUntil`. @returns the row to commit */
export async function dropDaysBefore(draft: Draft, firstKeptDay: number): Promise<TableRow> {
  const copyDay = dayOf(draft.base.undatedUntil ?? draft.base.committedAt ?? 0);
  const isKept = (day: number): boolean => (isUndated(day) ? copyDay : day) >= firstKeptDay;
  for (const manifest of draft.manifests.filter(({ days }) => days[0] < firstKeptDay))
    await draft.add((await draft.take(manifest)).filter(({ day }) => isKept(day)));
  const row = await draft.finish('delete');
  return { ...row, expiredBefore: (row.firstDay ?? Infinity) < firstKeptDay ? firstKeptDay : undefined };
}
