import type { RegisteredNode } from '../broker/roles.ts';
import type { TimeReport } from '../membership/rows.ts';
import { deletionTime, timeToStore, trustedTime } from '../runtime/deletion-clock.ts';
import type { Clock, Timer } from '../runtime/world.ts';
import { type ClockTally, type ClockVote, isNear, MAX_SKEW_MS, type TimeRange, tallyVotes } from './clock-votes.ts';

/** How much the delays of two punctual heartbeats may differ. */
const MAX_JITTER_MS = 1000;

export type ClockNode = Pick<RegisteredNode, 'id' | 'isUp' | 'isDisposable' | 'machine'>;

/** The time in a node's last heartbeat. While that node is down, its time is extrapolated from it. */
interface ReportedTime extends Pick<ClockVote, 'wall' | 'trusted' | 'isSteady'> {
  /** This node's monotonic time when the heartbeat arrived. */
  readonly receivedAt: number;
  /** `wall` of the last heartbeat that is known to have arrived without delay. */
  readonly punctual: number | undefined;
}

/**
 * The time that a node's storage, engines and brokers use: that of its own clock, unless a majority of the cluster's
 * permanent members outvotes it. Where there is no majority, segments get the later time and deletion uses the earlier
 * one, so that a wrong clock at worst keeps records for too long. Outside a cluster it equals the node's own clock.
 */
export class ClusterClock implements Clock {
  readonly #clock: Clock;
  readonly #reports = new Map<number, ReportedTime>();
  #self: ClockNode | undefined;
  #voters: readonly ClockNode[] = [];
  /** Counted at most once per heartbeat, because brokers read the time for every message. */
  #counted: ClockTally | undefined;
  #hasChanged = false;
  /** The time that the members last agreed on while this process ran, relative to its monotonic time. */
  #agreed: number | undefined;
  /** The latest time that a heartbeat has reported as agreed, which may be from before a downtime. */
  #reportedAsAgreed: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Disposable brokers have no vote: one machine can start any number of them. */
  setNodes(self: Omit<ClockNode, 'isUp'>, registered: readonly ClockNode[]): void {
    this.#self = { ...self, isUp: true };
    const nodes = [...registered.filter(({ id }) => id !== self.id), this.#self];
    this.#voters = nodes.filter(({ isDisposable }) => isDisposable !== true);
    this.#hasChanged = true;
  }

  /** Call this for each heartbeat of any node, and with `undefined` when its row is deleted. */
  recordTime(node: number, report: TimeReport | undefined): void {
    this.#hasChanged = true;
    if (report?.isSteady === true)
      this.#reportedAsAgreed = Math.max(
        report.at - this.#clock.monotonic(),
        this.#reportedAsAgreed ?? Number.NEGATIVE_INFINITY,
      );
    if (report === undefined || node === this.#self?.id) this.#reports.delete(node);
    else this.#reports.set(node, received(report, this.#clock.monotonic(), this.#reports.get(node)));
  }

  /** This node's vote, for its heartbeats. */
  report(): TimeReport {
    this.#tally();
    return this.#ownTime();
  }

  #ownTime(): TimeReport {
    const [at, trustedAt] = [Math.floor(this.#clock.wall()), Math.floor(trustedTime(this.#clock))];
    if (!isNear(trustedAt, at)) return { at, trustedAt };
    const isSteady = this.#agreed !== undefined && isNear(at, this.#agreed + this.#clock.monotonic());
    return { at, ...(isSteady && { isSteady }) };
  }

  /** The share of the votes that are current or agree with this node. The rest may date from before a downtime. */
  knownShare(): number {
    const own = trustedTime(this.#clock) - this.#clock.monotonic();
    const votes = this.#votes();
    const known = votes.filter(({ delayMs, trusted }) => delayMs !== undefined || isNear(trusted, own));
    return known.length / Math.max(1, votes.length);
  }

  /**
   * How far each node is ahead of this one. If this node is the one that is off, how far each is ahead of the majority.
   */
  aheadOfMajority(): Map<string, number> {
    const skewMs = this.skewMs();
    const majority = this.#clock.wall() - this.#clock.monotonic() - (skewMs ?? 0);
    const ahead = new Map([...this.#reports].map(([node, { wall }]) => [String(node), wall - majority]));
    return skewMs === undefined ? ahead : ahead.set(String(this.#self?.id), skewMs);
  }

  /** How far this node is ahead of most other members, or `undefined` if the skew is tolerable. */
  skewMs(): number | undefined {
    const own = this.#clock.wall() - this.#clock.monotonic();
    const known = this.#voters.flatMap(({ id }) => this.#reports.get(id)?.punctual ?? []);
    const far = known.filter((time) => !isNear(time, own)).sort((a, b) => a - b);
    const middle = far[Math.floor(far.length / 2)];
    return middle !== undefined && far.length * 2 > known.length ? own - middle : undefined;
  }

  monotonic(): number {
    return this.#clock.monotonic();
  }

  machine(): number {
    return this.#clock.wall();
  }

  wall(): number {
    const own = this.#clock.wall();
    return this.#correction(own, this.#tally()?.wall) ?? own;
  }

  trusted(): number {
    const own = trustedTime(this.#clock);
    return this.#correction(own, this.#tally()?.trusted) ?? own;
  }

  dated(): number {
    const tally = this.#tally();
    if (tally === undefined) return timeToStore(this.#clock);
    return Math.max(this.wall(), this.trusted(), Math.floor(tally.dated + this.#clock.monotonic()));
  }

  deletion(): number {
    const own = deletionTime(this.#clock);
    const tally = this.#tally();
    if (tally === undefined) return own;
    const majority = Math.ceil(tally.deletion + this.#clock.monotonic());
    if (own > majority - MAX_SKEW_MS) return Math.min(own, majority);
    // Grace periods start at this time, so a clock that is behind is corrected too. A suspension of deletion stays.
    return this.#correction(this.#clock.wall(), tally.wall) === undefined ? own : majority;
  }

  timer(delayMs: number, run: () => void): Timer {
    return this.#clock.timer(delayMs, run);
  }

  /** The majority's time, if `own` is too far from it. */
  #correction(own: number, range: TimeRange | undefined): number | undefined {
    if (range === undefined) return undefined;
    const now = this.#clock.monotonic();
    const nearest = Math.min(Math.max(own, range.from + now), range.to + now);
    return isNear(nearest, own) ? undefined : Math.floor(nearest);
  }

  #tally(): ClockTally | undefined {
    if (!this.#hasChanged) return this.#counted;
    this.#hasChanged = false;
    const hasVotes = this.#voters.some(({ id }) => this.#reports.has(id));
    const tally = hasVotes ? tallyVotes(this.#votes(), this.#agreed ?? this.#reportedAsAgreed) : undefined;
    const isOnlyMember = this.#voters.length === 1 && this.#voters[0] === this.#self;
    this.#agreed = isOnlyMember ? this.#clock.wall() - this.#clock.monotonic() : (tally?.agreed ?? this.#agreed);
    this.#counted = tally;
    return tally;
  }

  /** The members of one machine share a clock, and so a vote. */
  #votes(): ClockVote[] {
    const own = received(this.#ownTime(), this.#clock.monotonic(), undefined);
    const byMachine = new Map<string | number, ClockVote>();
    for (const { id, machine = id, isUp } of this.#voters) {
      const report = id === this.#self?.id ? { ...own, punctual: own.wall } : this.#reports.get(id);
      if (report === undefined || (!isUp && byMachine.has(machine))) continue;
      const { wall, trusted, punctual, isSteady } = report;
      const delayMs = punctual === undefined ? undefined : Math.max(0, punctual - wall);
      byMachine.set(machine, { wall, trusted, delayMs, isUp, isSteady });
    }
    return [...byMachine.values()];
  }
}

/**
 * A heartbeat is punctual if it follows the previous one at the interval at which they were sent. That excludes the
 * rows found at startup and the backlog after a pause or a partition, which would look like clocks that are behind.
 */
function received(report: TimeReport, now: number, before: ReportedTime | undefined): ReportedTime {
  const { at, trustedAt = at, isSteady = false } = report;
  const wall = at - now;
  const isPunctual =
    before !== undefined && Math.abs(wall - before.wall) < Math.min(MAX_JITTER_MS, (now - before.receivedAt) / 2);
  return { wall, trusted: trustedAt - now, isSteady, receivedAt: now, punctual: isPunctual ? wall : before?.punctual };
}
