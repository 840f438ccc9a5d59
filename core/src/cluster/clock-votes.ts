/** How the clocks of a cluster's permanent members are counted. Times are relative to this node's monotonic time. */

/** Tolerated clock skew. A heartbeat may be a few seconds old when it arrives. */
export const MAX_SKEW_MS = 10_000;
/** Fewer members cannot outvote one of them. */
const MIN_VOTERS = 3;

export interface ClockVote {
  /** The member's clock shows at least this time: its heartbeat may have been old when it arrived. */
  readonly wall: number;
  /** Its `trustedTime`, which differs from `wall` after a jump. */
  readonly trusted: number;
  /** How late the heartbeat may have been. `undefined` if that is unknown, as for one that was found at startup. */
  readonly delayMs: number | undefined;
  readonly isUp: boolean;
  /** It has kept the time that the members last agreed on. */
  readonly isSteady: boolean;
}

/** A majority of the clocks has reached `from`, and a majority has not passed `to`. */
export interface TimeRange {
  readonly from: number;
  readonly to: number;
}

export interface ClockTally {
  readonly wall: TimeRange;
  readonly trusted: TimeRange;
  /** A majority would delete by this time. */
  readonly deletion: number;
  /** At least half of the clocks have reached this time. */
  readonly dated: number;
}

/**
 * Where no majority agrees, the steady clocks decide, so one that has jumped or started wrong expires nothing.
 * @param lastAgreed the time that the members last agreed on, without any downtime since
 * @returns also the time that a majority of current votes agrees on, if there is one
 */
export function tallyVotes(
  votes: readonly ClockVote[],
  lastAgreed: number | undefined,
): ClockTally & { readonly agreed?: number } {
  const all = countVotes(votes);
  const current = votes.filter(({ delayMs }) => delayMs !== undefined);
  if ([all.wall, all.trusted].every(({ from, to }) => isNear(from, to)))
    return current.length * 2 > votes.length ? { ...all, agreed: all.wall.from } : all;
  const steady = current.filter(({ isSteady }) => isSteady);
  const deciding = steady.length > 0 ? steady : earliestSince(current, lastAgreed);
  if (deciding.length === 0) return all;
  const { wall, trusted } = countVotes(deciding);
  return { ...all, wall: clampRange(wall, all.wall), trusted: clampRange(trusted, all.trusted) };
}

export function isNear(time: number, other: number): boolean {
  return Math.abs(time - other) <= MAX_SKEW_MS;
}

/**
 * Members that are down keep their vote, so that failures do not leave the decision to a wrong clock. They cannot
 * overrule the running members either, because they may be former nodes of one machine: both counts must agree.
 */
function countVotes(votes: readonly ClockVote[]): ClockTally {
  const up = votes.filter(({ isUp }) => isUp);
  const groups = up.length >= MIN_VOTERS ? [votes, up] : [votes];
  const reached = (timeOf: (vote: ClockVote) => number): number =>
    Math.min(...groups.map((group) => median(group.map(timeOf), Math.floor)));
  const notPassed = (timeOf: (vote: ClockVote) => number | []): number =>
    Math.max(...groups.map((group) => median(group.flatMap(timeOf), Math.ceil)));
  const range = (kind: 'wall' | 'trusted'): TimeRange => {
    const from = reached((vote) => vote[kind]);
    const to = notPassed((vote) => (vote.delayMs === undefined ? [] : vote[kind] + vote.delayMs));
    return { from, to: Math.max(from, to) };
  };
  return {
    wall: range('wall'),
    trusted: range('trusted'),
    deletion: reached(({ wall, trusted }) => Math.min(wall, trusted)),
    dated: notPassed(({ wall }) => wall),
  };
}

/**
 * After a restart of all members, a clock that is before the last agreed time is wrong. The earliest of the others is
 * either right, or behind by less than the downtime. A single vote proves nothing.
 */
function earliestSince(votes: readonly ClockVote[], lastAgreed = Number.POSITIVE_INFINITY): ClockVote[] {
  if (votes.length < 2) return [];
  const possible = votes.filter(({ wall, delayMs = 0 }) => wall + delayMs >= lastAgreed - MAX_SKEW_MS);
  return possible.sort((a, b) => a.wall - b.wall).slice(0, 1);
}

function clampRange({ from, to }: TimeRange, bounds: TimeRange): TimeRange {
  const clamp = (time: number): number => Math.min(Math.max(time, bounds.from), bounds.to);
  return { from: clamp(from), to: clamp(to) };
}

/** `round` chooses between the two middle values of an even count. */
function median(times: readonly number[], round: (index: number) => number): number {
  return times.toSorted((a, b) => a - b)[round((times.length - 1) / 2)] ?? Number.POSITIVE_INFINITY;
}
