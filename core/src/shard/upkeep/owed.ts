/** Decides how much of what has expired may go, given what durable readers are still owed (`../readers/`). */
import type { SegmentRow } from '../../chain/chain.ts';
import { expiresSooner } from '../../chain/removals.ts';
import { retainedFrom } from '../../chain/retained-from.ts';
import { settlesWithin } from '../../runtime/async/timeout.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import { writtenRetention } from '../../settings/written-retention.ts';
import { isDamage } from '../failure.ts';
import type { LogView } from '../log-view.ts';
import { type Claim, lowestFloor, type Question, UNKNOWN_READERS } from '../readers/claims.ts';
import type { Asked, Kept, OwedState } from '../readers/owed-state.ts';
import { claimsAfterArrival } from './arrival.ts';
import { reportLosses } from './losses.ts';
import { expiredRows, rowsPastRetention } from './pinned.ts';
import { isCheckDue, keepOnlyWanted } from './thinning.ts';

/** A round waits this long for the readers' answer. A later round uses one that takes longer. */
const ANSWER_WAIT_MS = 500;
/** While readers keep the same records, the pause between questions doubles up to this many rounds. */
const MAX_PAUSE_ROUNDS = 120;
const MAX_PAUSE_MS = 600_000;
/** A round reads about this much of a shard, so that the others are not starved. */
const MAX_READ_BYTES = 512 * 1024 * 1024;

/** The offset up to which expired segments may be deleted now. Records between those that are owed go here. */
export async function unowedEnd(log: LogView, wall: number): Promise<number> {
  const { durableReaders } = log.environment;
  const expired = expiredRows(log, wall);
  const first = expired.find((row) => row.end > log.logStart && row.state !== 'LOST');
  const last = expired.at(-1);
  if (first === undefined || last === undefined || log.topic.internal) {
    if (log.owed !== undefined) durableReaders.held.set('retention', log.topic, log.index, []);
    log.owed = undefined;
    return Number.POSITIVE_INFINITY;
  }
  const written = log.origin.ownRetention?.(log.topic) ?? writtenRetention(log.topic, log.origin.retention(log.topic));
  const writtenEnd = Math.min(last.end, rowsPastRetention(log, written, wall).at(-1)?.end ?? 0);
  const isWritten = writtenEnd >= first.end;
  const { topic, index: shard } = log;
  const isUndoable = log.store.head.removals?.some(({ expiry }) => expiresSooner(expiry, topic.settings));
  const question: Question = isWritten
    ? { topic, shard, before: writtenEnd, purpose: 'written', ...(isUndoable && { isUndoable }) }
    : { topic, shard, before: last.end, purpose: 'built-in' };
  log.owed ??= { kept: new Map() };
  const state = log.owed;
  const asked = await answerTo(log, state, question);
  if (asked?.claims !== undefined && !isWritten)
    return await keepOwed(log, state, asked.question, [...asked.claims, ...claimsAfterArrival(log, wall)]);
  // the operator's limit frees a full disk even if its readers cannot be told
  const isUrgent = isWritten && log.environment.shortage.affects(first.instance);
  if (asked?.claims === undefined) return isUrgent ? writtenEnd : first.base;
  const { before } = asked.question;
  const rows = expired.filter(({ end }) => end <= before);
  await reportLosses(log, rows, asked.claims).catch((error: unknown) => {
    if (!isUrgent && !isDamage(error)) throw error;
  });
  return before;
}

/** The reader for which the expired segment stays, as of the last answer. */
export function readerOfRow(log: LogView, row: SegmentRow): string | undefined {
  const kept = log.owed?.kept.get(row.id);
  return kept && [...kept.bytesByReader].sort(([, a], [, b]) => b - a)[0]?.[0];
}

/** @returns undefined while the answer is outstanding, or it is too soon to ask again */
async function answerTo(log: LogView, state: OwedState, question: Question): Promise<Asked | undefined> {
  const { durableReaders, clock, logger } = log.environment;
  if (state.asked?.question.purpose !== question.purpose) {
    const { pause } = state;
    if (pause !== undefined && isSame(pause.question, question) && clock.monotonic() < pause.until) return undefined;
    const asked: Asked = { question };
    state.asked = asked;
    const isIdle = durableReaders.isIdle(question);
    const answer = durableReaders.claims(question).then(
      (claims) => Object.assign(asked, { claims }),
      (error: unknown) => Object.assign(asked, { error }),
    );
    if (isIdle) await settlesWithin(clock, ANSWER_WAIT_MS, answer);
  }
  const { asked } = state;
  if (asked.claims === undefined && asked.error === undefined) return undefined;
  state.asked = undefined;
  if (asked.error !== undefined) {
    logger.debug({ shard: log.where, err: asked.error }, 'retention waits until all readers have answered');
    const bytes = log.rows.reduce((sum, row) => sum + (row.end <= question.before ? row.bytes : 0), 0);
    durableReaders.held.set('retention', log.topic, log.index, [[UNKNOWN_READERS, bytes]]);
  }
  return asked;
}

async function keepOwed(log: LogView, state: OwedState, question: Question, claims: readonly Claim[]): Promise<number> {
  const { clock, tuning, durableReaders } = log.environment;
  const floor = lowestFloor(claims, question.before);
  const from = claims.reduce((min, claim) => Math.min(min, claim.from), question.before);
  const rows = expiredRows(log, deletionTime(clock)).filter(({ end }) => end <= question.before);
  const expiredTo = rows.findLast(({ end }) => end <= (floor?.from ?? end))?.end ?? 0;
  if (expiredTo > Math.max(from, retainedFrom(log.store.head))) {
    await log.own();
    await log.store.commit({ head: { expiredTo } });
  }
  const kept = new Map<string, Kept>();
  let end = log.logStart;
  let readBytes = 0;
  try {
    for (const row of rows) {
      let found: Kept | undefined;
      if (floor !== undefined && row.end > Math.max(floor.from, log.logStart))
        found = { id: row.id, bytesByReader: new Map([[floor.reader, row.bytes]]) };
      else if (row.end > Math.max(from, log.logStart) && row.state === 'SEALED' && row.bytes > 0) {
        found = state.kept.get(row.id);
        if (found === undefined || isCheckDue(log, found, claims, kept.size === 0)) {
          if (readBytes > MAX_READ_BYTES) return end;
          readBytes += row.bytes;
          found = await keepOnlyWanted(log, row, claims, kept.size === 0);
        }
      }
      if (found !== undefined) kept.set(found.id, found);
      else if (kept.size === 0) end = row.end;
    }
  } finally {
    const ids = new Set(log.rows.flatMap((row) => (row.end > end ? row.id : [])));
    state.kept = new Map([...state.kept, ...kept].filter(([id]) => ids.has(id)));
  }
  state.kept = kept;
  const bytes = new Map<string, number>();
  for (const { bytesByReader } of kept.values())
    for (const [reader, some] of bytesByReader) bytes.set(reader, some + (bytes.get(reader) ?? 0));
  durableReaders.held.set('retention', log.topic, log.index, bytes);
  const { maintenanceIntervalMs: roundMs } = tuning;
  const earlierMs = state.pause && end === log.logStart && isSame(state.pause.question, question) ? state.pause.ms : 0;
  const ms = log.environment.shortage.affectsAny
    ? 0
    : Math.min(2 * earlierMs + roundMs / 2, MAX_PAUSE_ROUNDS * roundMs, MAX_PAUSE_MS);
  state.pause = kept.size === 0 ? undefined : { question, ms, until: clock.monotonic() + ms };
  return end;
}

function isSame(a: Question, b: Question): boolean {
  return a.purpose === b.purpose && a.before === b.before;
}
