/** Parses the delivery time that clients specify in headers, user properties or JSON. */
import { type RecordHeader, type RecordToWrite, StorageError, type When } from '@robustmq/core';
import { parseUnit } from '@robustmq/core/internal/runtime';
import { cronTimes } from './cron.ts';
import { AUTHOR_HEADER } from './intake-author.ts';

/**
 * The names of the scheduling headers, also used as MQTT user properties. They are removed before the message is
 * delivered.
 */
export const DELAY_HEADERS = {
  to: 'robust.to',
  delay: 'robust.delay',
  at: 'robust.at',
  cron: 'robust.cron',
  timeZone: 'robust.timezone',
} as const;

/** A time further ahead is treated as a mistake, such as microseconds instead of milliseconds. */
const MAX_AHEAD_MS = 3660 * 86_400_000;

export interface WhenStrings {
  /** `90s`, `1h30m`, or milliseconds. */
  readonly delay?: string | undefined;
  /** ISO 8601, or milliseconds since 1970. */
  readonly at?: string | undefined;
  readonly cron?: string | undefined;
  readonly timeZone?: string | undefined;
}

/** @throws INVALID_ARGUMENT */
export function parseWhen({ delay, at, cron, timeZone }: WhenStrings): When {
  if ([delay, at, cron].filter((text) => text !== undefined).length !== 1)
    throw invalid(
      'a delayed message needs exactly one of delay, at and cron',
      'Specify the delivery time in exactly one way',
    );
  if (cron !== undefined) return { cron, ...(timeZone !== undefined && { timeZone }) };
  if (timeZone !== undefined)
    throw invalid('a time zone can be used only with cron', 'Put the offset into the time: 2030-01-31T08:00+01:00');
  if (at !== undefined) {
    // ten digits are probably seconds; read as milliseconds they would mean early 1970, and the message would be
    // delivered at once
    if (/^\d{10}$/.test(at))
      throw invalid(`${at} looks like seconds since 1970`, `Times are in milliseconds: write ${at}000`);
    const atMs = /^\d{1,19}$/.test(at) ? Number(at) : parseIsoTime(at);
    if (atMs !== undefined) return { atMs };
    throw invalid(`${quoted(at)} is not a valid time`, 'Write 2030-01-31T08:00Z, or milliseconds since 1970');
  }
  // programs write this header, in milliseconds like `robust.ttl`
  const delayMs = parseUnit('ms', delay ?? '', 'delayMs') ?? -1;
  if (delayMs >= 0) return { delayMs };
  throw invalid(
    `${quoted(delay ?? '')} is not a valid delay`,
    'Write 90s, 1h30m or 7d; a plain number is milliseconds',
  );
}

/** The first due time. @throws INVALID_ARGUMENT */
export function firstDue(when: When, nowMs: number): number {
  const dueAt =
    'cron' in when ? cronTimes(when.cron, when.timeZone)(nowMs) : 'atMs' in when ? when.atMs : nowMs + when.delayMs;
  if (dueAt === undefined) throw invalid('the cron expression matches no future time', 'Check its day and month');
  if (dueAt <= nowMs + MAX_AHEAD_MS) return Math.ceil(Math.max(dueAt, nowMs));
  throw invalid('a message can wait for ten years at most', 'Check the unit: times and delays are in milliseconds');
}

export interface IntakeRequest {
  /** The name of the target. */
  readonly to: string;
  readonly when: When;
  /** The record without the scheduling headers. */
  readonly record: Omit<RecordToWrite, 'timestamp'>;
}

const FIELD_OF: ReadonlyMap<string, string> = new Map(
  Object.entries(DELAY_HEADERS).map(([field, name]) => [name, field]),
);

/** Parses the scheduling request in a record of the intake topic. @throws INVALID_ARGUMENT */
export function parseIntakeRequest({ key, value, headers = [] }: Omit<RecordToWrite, 'timestamp'>): IntakeRequest {
  const texts: Record<string, string> = {};
  const kept: RecordHeader[] = [];
  for (const header of headers) {
    const field = FIELD_OF.get(header.key);
    if (header.key === AUTHOR_HEADER) continue;
    if (field === undefined) kept.push(header);
    else if (field in texts) throw invalid(`the header ${header.key} appears twice`, 'Send it once');
    else texts[field] = header.value === null ? '' : Buffer.from(header.value).toString();
  }
  const { to, ...times } = texts;
  if (to === undefined)
    throw invalid(`the header ${DELAY_HEADERS.to} is missing`, 'It names the topic that the record is delivered to');
  return { to, when: parseWhen(times), record: { key, value, headers: kept } };
}

/** Parses an ISO 8601 time to ms since 1970. Without a zone it is UTC. */
export function parseIsoTime(text: string): number | undefined {
  const match = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d{1,9})?)?)(Z|[+-]\d\d:?\d\d)?)?$/.exec(text);
  if (match === null) return undefined;
  const [, day, time = '00:00', zone = 'Z'] = match;
  const timestamp = Date.parse(`${day}T${time}${zone}`);
  // Date.parse accepts 31 February as a day in March
  return Number.isNaN(timestamp) || new Date(`${day}`).toJSON()?.slice(0, 10) !== day ? undefined : timestamp;
}

function quoted(text: string): string {
  return JSON.stringify(text.slice(0, 60));
}

function invalid(message: string, hint: string): StorageError {
  return new StorageError('INVALID_ARGUMENT', message, { hint });
}
