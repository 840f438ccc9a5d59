import type { Core, Members, Status } from '@robustmq/raft-core';
import type { Configuration } from './configuration.ts';
import type { DiskWatch } from './disk-watch.ts';
import type { MemberOptions } from './member-options.ts';
import { type MemberChange, type MemberRows, nextChange } from './member-rows.ts';
import type { PeerReports } from './peer-reports.ts';
import { tryPropose } from './unless-dropped.ts';
import { overlap } from './voter-spread.ts';
import { VoterWatch } from './voter-watch.ts';

/** A new member counts as caught up when it lags by at most this many entries. */
const MAX_CAUGHT_UP_LAG = 1000;
const RESEND_MS = 2000;
/** Minimum interval between leadership transfers caused by a slow disk. */
const HANDOVER_MS = 5000;
/**
 * Delay before a voter is demoted. An even number of voters is normal for a moment, while two learners are promoted one
 * after the other.
 */
const DEMOTE_MS = 3000;

/** The parts of a member that its duties as leader use. */
interface Leader {
  readonly core: Core;
  readonly config: Configuration;
  readonly rows: MemberRows;
  readonly reports: PeerReports;
  readonly disk: DiskWatch;
  status(): Status;
  isUp(id: number): boolean;
  resign(to?: number): Promise<void>;
  /** Ends the sessions of nodes that were removed. */
  endRemovedSessions(): void;
}

/** What a member checks on every tick while it is the leader. */
export class LeaderDuties {
  readonly #options: MemberOptions;
  readonly #member: Leader;
  readonly #voters: VoterWatch;
  #proposedChange = { members: undefined as Members | undefined, at: 0 };
  #handoverAt = Number.NEGATIVE_INFINITY;

  constructor(options: MemberOptions, member: Leader) {
    this.#options = options;
    this.#member = member;
    this.#voters = new VoterWatch(options.clock);
  }

  /** Every commit waits for the leader's disk, so a leader hands over to a voter with a clearly better one. */
  watchDisk(): void {
    const { clock, logger } = this.#options;
    if (this.#member.status().role !== 'leader' || clock.monotonic() - this.#handoverAt < HANDOVER_MS) return;
    const to = this.#votersByHealth().find((id) => {
      const report = this.#member.reports.fresh(id);
      return report !== undefined && this.#member.disk.isWorseThan(report);
    });
    if (to === undefined) return;
    this.#handoverAt = clock.monotonic();
    const { syncMs, isStalled } = this.#member.disk;
    logger.warn({ to, syncMs, isStalled }, 'the disk of this node is slow or hangs: handing over leadership of Meta');
    void this.#member.resign(to);
  }

  /** On the leader, reconciles Raft's configuration with the membership rows, one change at a time. */
  changeMembers(): void {
    const { role, leader, progress, commit } = this.#member.status();
    const silent = this.#member.config.others.filter((id) => !this.#member.isUp(id));
    this.#voters.observe(silent, leader !== 0);
    if (role !== 'leader') return;
    const now = this.#options.clock.monotonic();
    const asked = this.#proposedChange;
    if (asked.members === this.#member.config.members && now - asked.at < RESEND_MS) return;
    const hasCaughtUp = (id: number): boolean =>
      progress.some((one) => one.id === id && one.isActive && one.match > 0 && one.match + MAX_CAUGHT_UP_LAG >= commit);
    const { config, rows } = this.#member;
    const isSettled = now - config.changedAt >= DEMOTE_MS;
    const spare = isSettled ? this.#leastNeededVoter() : undefined;
    const dead = this.#deadVoter(hasCaughtUp);
    const learners = config.members.learners.toSorted((a, b) => this.#overlap(a) - this.#overlap(b));
    const change =
      nextChange(rows.all, { ...config.members, learners }, hasCaughtUp, spare, dead) ??
      (isSettled && silent.length === 0 ? this.#spreadVoters(learners.filter(hasCaughtUp)) : undefined);
    if (change === undefined) {
      this.#member.endRemovedSessions();
      return;
    }
    this.#proposedChange = { members: this.#member.config.members, at: now };
    const [kind, id] = change;
    if (kind === 'remove' && id === this.#options.id) {
      void this.#member.resign(); // the next leader removes this member
      return;
    }
    if (kind === 'learner' && id === dead)
      this.#options.logger.warn({ node: id }, 'a voter has been down for meta.replaceAfterMs: it becomes a learner');
    tryPropose(() => this.#member.core.change(kind, id));
  }

  /** A voter that has been silent for too long, provided that a majority of the voters is healthy. */
  #deadVoter(hasCaughtUp: (id: number) => boolean): number | undefined {
    const { config, reports } = this.#member;
    const dead = this.#voters.silentFor(this.#options.replaceAfterMs ?? Number.POSITIVE_INFINITY);
    if (dead === undefined || hasCaughtUp(dead)) return undefined;
    const healthy = config.others.filter((id) => {
      const report = reports.fresh(id);
      return report !== undefined && report.isCopy !== true && report.isStalled !== true && hasCaughtUp(id);
    });
    return 2 * (healthy.length + 1) > config.members.voters.length ? dead : undefined;
  }

  /**
   * Promotes a learner that is better placed than some voter, which the even number of voters then gets demoted.
   * Otherwise the replacement of a voter could leave the majority in one zone for good.
   */
  #spreadVoters(ready: readonly number[]): MemberChange | undefined {
    const { config, rows } = this.#member;
    if (config.members.voters.length % 2 === 0) return undefined;
    const better = ready.find(
      (id) => rows.locations.has(id) && config.others.some((voter) => this.#overlap(voter, id) > this.#overlap(id)),
    );
    return better === undefined ? undefined : ['add', better];
  }

  /** A voter that is down, or else the one that shares the most with the others. */
  #leastNeededVoter(): number | undefined {
    const voters = this.#votersByHealth();
    const down = voters.findLast((id) => !this.#member.isUp(id));
    return down ?? voters.sort((a, b) => this.#overlap(a) - this.#overlap(b)).at(-1);
  }

  #overlap(id: number, ...promoted: number[]): number {
    return overlap(this.#member.rows.locations, id, [...this.#member.config.members.voters, ...promoted]);
  }

  /** The other voters: those that are up first, then by the length of their logs. */
  #votersByHealth(): number[] {
    const matchOf = (id: number): number => this.#member.status().progress.find((one) => one.id === id)?.match ?? 0;
    return this.#member.config.others.sort(
      (a, b) => Number(this.#member.isUp(b)) - Number(this.#member.isUp(a)) || matchOf(b) - matchOf(a),
    );
  }
}
