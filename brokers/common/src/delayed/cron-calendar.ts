/**
 * The dates and times of day that match a cron expression. Local times are given as if they were UTC, in ms since 1970.
 */

/**
 * The used fields of croner's `CronPattern`. Each list has a non-zero entry for a matching value; days and months count
 * from 0.
 */
export interface CronFields {
  /** The expression, with any alias such as `@daily` expanded. */
  readonly pattern: string;
  readonly second: readonly number[];
  readonly minute: readonly number[];
  readonly hour: readonly number[];
  readonly day: readonly number[];
  readonly month: readonly number[];
  /** From Sunday. Bits 0 to 4 stand for the first to fifth such day of a month, bit 5 for the last. */
  readonly dayOfWeek: readonly number[];
  /** Days marked with `W`, as in `15W`: the weekday nearest to that date. */
  readonly nearestWeekdays: readonly number[];
  /** `L`: the last day of the month. */
  readonly lastDayOfMonth: boolean;
  /** `LW`: the last weekday of the month. */
  readonly lastWeekday: boolean;
  /** The day of the month is `*`. */
  readonly starDOM: boolean;
  /** The weekday is `*`. */
  readonly starDOW: boolean;
  /** `+MON`: both day and weekday must match. */
  readonly useAndLogic: boolean;
}

export const DAY_MS = 86_400_000;
const [SUNDAY, MONDAY, FRIDAY, SATURDAY] = [0, 1, 5, 6];
const LAST_OF_MONTH = 1 << 5;

/**
 * The first matching local time at or after `fromMs`, which must be a whole second. The search takes one step per day
 * and ends at `untilMs`.
 */
export function nextLocalTime(fields: CronFields, fromMs: number, untilMs: number): number | undefined {
  const from = new Date(fromMs);
  for (let months = from.getUTCMonth(); ; months++) {
    const start = Date.UTC(from.getUTCFullYear(), months);
    if (start >= untilMs) return undefined;
    if (!fields.month[months % 12]) continue;
    const days = (Date.UTC(from.getUTCFullYear(), months + 1) - start) / DAY_MS;
    const firstWeekday = new Date(start).getUTCDay();
    for (let day = Math.max(0, Math.floor((fromMs - start) / DAY_MS)); day < days; day++) {
      if (!matchesDay(fields, day, (firstWeekday + day) % 7, days)) continue;
      const midnight = start + day * DAY_MS;
      const second = nextSecondOfDay(fields, (fromMs - midnight) / 1000);
      if (second !== undefined) return midnight + second * 1000;
    }
  }
}

/** Whether the expression matches a date. `day` counts from 0, and `days` is the length of the month. */
function matchesDay(fields: CronFields, day: number, weekday: number, days: number): boolean {
  const isDate =
    Boolean(fields.day[day]) ||
    (fields.lastDayOfMonth && day === days - 1) ||
    isNearestWeekday(fields, day, weekday, days);
  if (fields.starDOW) return isDate;
  const occurrence = (1 << Math.floor(day / 7)) | (day + 7 >= days ? LAST_OF_MONTH : 0);
  const isWeekday = ((fields.dayOfWeek[weekday] ?? 0) & occurrence) !== 0;
  return fields.useAndLogic || fields.starDOM ? isDate && isWeekday : isDate || isWeekday;
}

/** A `W` date on a weekend moves to the nearest Friday or Monday of the same month. */
function isNearestWeekday(fields: CronFields, day: number, weekday: number, days: number): boolean {
  const isSelected = (date: number): boolean =>
    date >= 0 && date < days && (Boolean(fields.nearestWeekdays[date]) || (fields.lastWeekday && date === days - 1));
  if (weekday === SATURDAY || weekday === SUNDAY) return false;
  if (weekday === FRIDAY && (isSelected(day + 1) || (day + 2 === days - 1 && isSelected(day + 2)))) return true;
  if (weekday === MONDAY && (isSelected(day - 1) || (day === 2 && isSelected(0)))) return true;
  return isSelected(day);
}

function nextSecondOfDay(fields: CronFields, from: number): number | undefined {
  for (let hour = Math.max(0, Math.floor(from / 3600)); hour < 24; hour++) {
    if (!fields.hour[hour]) continue;
    for (let minute = 0; minute < 60; minute++) {
      const start = hour * 3600 + minute * 60;
      if (!fields.minute[minute] || start + 60 <= from) continue;
      const second = fields.second.findIndex((isSelected, at) => isSelected && start + at >= from);
      if (second >= 0) return start + second;
    }
  }
  return undefined;
}
