import type { UserProperty } from '@robustmq/broker-common/internal/mqtt';
import type { HistoryStart } from '../fanout/subscription.ts';

/** The SUBSCRIBE user property that requests earlier messages. */
const FROM_PROPERTY = 'from';
export const HISTORY_HELP =
  'from must be a duration such as 24h (s, m, h, d), a date such as 2026-01-31, beginning, or an offset';
const MS_PER_UNIT: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/**
 * The start of the history that a client requested: `24h` (s, m, h, d) before `now`, a date such as
 * `2026-01-31T12:00:00Z`, `beginning`, or a shard offset. `undefined` if it requested none.
 */
export function historyStart(
  user: readonly UserProperty[] | undefined,
  now: number,
): HistoryStart | 'unclear' | undefined {
  const text = user?.find(([name]) => name === FROM_PROPERTY)?.[1];
  if (text === undefined) return undefined;
  if (text === 'beginning' || text === 'earliest' || text === 'start') return { offset: 0 };
  if (/^\d{1,15}$/.test(text)) return { offset: Number(text) };
  const [, count, unit = ''] = /^(\d{1,9})([smhd])(?: ago)?$/.exec(text) ?? [];
  const span = MS_PER_UNIT[unit];
  if (count !== undefined && span !== undefined) return { timestamp: Math.max(0, now - Number(count) * span) };
  const date = /^\d{4}-\d\d-\d\d/.test(text) ? Date.parse(text) : Number.NaN;
  // Date.parse treats 31 February as a day in March
  const isDay = new Date(text.slice(0, 10)).getUTCDate() === Number(text.slice(8, 10));
  return Number.isNaN(date) || !isDay ? 'unclear' : { timestamp: Math.max(0, date) };
}
