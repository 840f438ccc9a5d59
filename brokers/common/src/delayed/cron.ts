import { createRequire } from 'node:module';
import { StorageError } from '@robustmq/core';
import { lruCache } from '@robustmq/core/internal/runtime';
import { type CronFields, DAY_MS, nextLocalTime } from './cron-calendar.ts';
import { TimeZone } from './time-zone.ts';

/**
 * The croner library is used only for parsing: its own search has no limit on its steps, and differs from cron(8) when
 * the clocks change.
 */
interface Croner {
  readonly CronPattern: new (pattern: string, zone: undefined, options: object) => CronFields;
}

const MAX_LENGTH = 256;
const CACHED_EXPRESSIONS = 1000;
const FIELDS = /^[\w@*/,?#+ \t-]+$/;
/** The rarest date, 29 February on a given weekday, comes at least every 40 years. */
const MAX_SEARCH_DAYS = 15_000;
/** cron(8) treats a larger change as a clock correction, and does not run skipped jobs. */
const MAX_SHIFT_MS = 3 * 3_600_000;

const parsed = lruCache<string, CronFields>(CACHED_EXPRESSIONS);
let croner: Croner | undefined;

/**
 * Returns a function that gives the expression's first time after `afterMs`, or `undefined` when there is none.
 * @throws INVALID_ARGUMENT
 */
export function cronTimes(cron: string, timeZone?: string): (afterMs: number) => number | undefined {
  const fields = parsed.get(cron) ?? parse(cron);
  parsed.set(cron, fields);
  const zone = timeZone === undefined ? undefined : TimeZone.named(timeZone);
  return (afterMs) => {
    const fromMs = (Math.floor(afterMs / 1000) + 1) * 1000;
    const untilMs = fromMs + MAX_SEARCH_DAYS * DAY_MS;
    return zone === undefined ? nextLocalTime(fields, fromMs, untilMs) : nextInZone(fields, zone, fromMs, untilMs);
  };
}

function parse(cron: string): CronFields {
  // loaded on first use, and synchronously, because packet handlers do not await this
  croner ??= createRequire(import.meta.url)('croner') as Croner;
  if (cron.length > MAX_LENGTH || !FIELDS.test(cron)) throw invalid(cron, `up to ${MAX_LENGTH} characters of fields`);
  try {
    // drop croner's table of 10,000 years, which would take 80 KB for each expression
    return Object.assign(new croner.CronPattern(cron, undefined, { mode: '5-or-6-parts' }), { year: [] });
  } catch (cause) {
    const fields = cron.trim().split(/\s+/).length;
    if (!cron.includes('@') && fields !== 5 && fields !== 6)
      throw invalid(cron, `it needs 5 or 6 fields, not ${fields}`);
    throw invalid(cron, cause instanceof Error ? cause.message.replace(/^Cron\w*: |\.$/g, '') : String(cause));
  }
}

/**
 * The next matching time in a time zone. Daylight saving changes are handled as in cron(8): a fixed time that is
 * skipped fires right after the change, and one that occurs twice fires only the first time. Other expressions follow
 * the local clock.
 */
function nextInZone(fields: CronFields, zone: TimeZone, fromMs: number, untilMs: number): number | undefined {
  for (let from = fromMs; ;) {
    const horizon = from + 2 * DAY_MS;
    const { at, before, after } = zone.changeBetween(from - DAY_MS, horizon);
    if (from < at) {
      const local = nextLocalTime(fields, from + before, at + before);
      if (local !== undefined && local < at + before) return local - before;
      from = at;
    }
    let start = from + after;
    if (before !== after && Math.abs(after - before) <= MAX_SHIFT_MS && hasFixedTimes(fields))
      start = from === at ? at + before : Math.max(start, at + before);
    const local = nextLocalTime(fields, start, untilMs);
    if (local === undefined) return undefined;
    const due = Math.max(local - after, from);
    if (due <= horizon) return due;
    // the UTC offset may have changed by then
    from = due - DAY_MS;
  }
}

/** Neither minute nor hour begins with a wildcard. */
function hasFixedTimes({ pattern }: CronFields): boolean {
  const minuteAndHour = pattern.trim().split(/\s+/).slice(-5, -3);
  return minuteAndHour.every((field) => !/^[*?]/.test(field));
}

function invalid(cron: string, why: string): StorageError {
  return new StorageError(
    'INVALID_ARGUMENT',
    `${JSON.stringify(cron.slice(0, 60))} is not a valid cron expression: ${why}`,
    {
      hint: 'Write minute, hour, day, month and weekday, such as "30 8 * * MON-FRI"; an optional sixth field in front gives the seconds',
    },
  );
}
