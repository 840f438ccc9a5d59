import type { Configuration } from './configuration.ts';
import type { MemberOptions } from './member-options.ts';
import type { Progress } from './peer-progress.ts';
import type { LogEnd, PeerReports, Report } from './peer-reports.ts';
import { type Comparison, Quarantine } from './quarantine.ts';
import { enterTerm } from './raft-message.ts';

/** The parts of a member that the check uses. */
interface CheckedMember {
  readonly reports: PeerReports;
  readonly tickMs: number;
  report(): Report;
  logEnd(): LogEnd;
  /** Runs an action that gives Raft work, unless the member is inactive. */
  run(action: () => void): void;
  /** Passes a message to Raft. */
  step(message: Uint8Array): void;
}

/** Takes a member that may be restored from a backup through its quarantine. quarantine.ts has the rules. */
export class BackupCheck {
  /** `undefined` if the member is trusted. */
  quarantine: Quarantine | undefined;
  readonly #options: MemberOptions;
  readonly #member: CheckedMember;
  #isChangingTerm = false;
  #hasCompared = false;
  #savingMarker: Promise<void> | undefined;

  constructor(options: MemberOptions, member: CheckedMember) {
    this.#options = options;
    this.#member = member;
    if (options.marker?.isCopy === true) this.quarantine = new Quarantine(options.id, member.reports.latest);
  }

  announceCopy(config: Configuration): void {
    const { logger } = this.#options;
    if (config.isSoleVoter && config.members.learners.length === 0) {
      logger.warn({}, 'the metadata may be restored from a backup, and there is no other member to compare it with');
      this.endQuarantine();
    } else logger.warn({}, 'the metadata may be restored from a backup: comparing it with the other members');
  }

  /** Starts the quarantine if another member has seen this one further ahead, as before a block-level restore. */
  checkProgress(from: number, seen: Progress): void {
    const { id, log, marker, logger } = this.#options;
    if (this.quarantine !== undefined || this.#hasCompared) return;
    if (seen.commit <= log.last() && seen.term <= (log.hardState?.term ?? 0)) return;
    this.#savingMarker = marker?.distrust();
    if (marker?.isCopy !== true) return;
    this.quarantine = new Quarantine(id, this.#member.reports.latest);
    logger.warn({ from, seen }, 'the metadata is older than another member remembers: comparing it with the others');
  }

  compare(quarantine: Quarantine): void {
    const own = this.#member.report();
    this.#member.reports.poll(quarantine.peers(own), 2 * this.#member.tickMs);
    const comparison = this.#isChangingTerm ? undefined : quarantine.compare(own);
    if (comparison !== undefined) void this.#changeTerm(quarantine, comparison);
  }

  endQuarantine(): void {
    this.quarantine = undefined;
    this.#hasCompared = true;
    this.#options.logger.info(this.#member.logEnd(), 'the metadata of this node is trusted again');
    void this.#options.marker?.trust();
  }

  /**
   * Moves to the comparison's term, which deposes the leader. A leadership transfer reaches that term without an
   * election timeout, so it is tried first.
   */
  async #changeTerm(quarantine: Quarantine, comparison: Comparison): Promise<void> {
    this.#isChangingTerm = true;
    // once the log grows, only the marker shows that it is incomplete
    await this.#savingMarker;
    const reports = [...this.#member.reports.latest];
    const [leader, led] = reports.find(([, { isLeader, term }]) => isLeader && term + 1 === comparison.term) ?? [];
    const successor = led?.members.voters.find(
      (id) => id !== leader && this.#member.reports.fresh(id)?.isCopy !== true && this.#member.reports.latest.has(id),
    );
    if (leader !== undefined && successor !== undefined)
      await this.#options.peers.transfer(leader, successor).catch(() => {}); // if this fails, an election follows
    this.#member.run(() => {
      this.#member.step(enterTerm(comparison.term));
      quarantine.startCatchingUp(comparison);
    });
    this.#isChangingTerm = false;
  }
}
