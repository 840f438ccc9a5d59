/**
 * The rules for a member whose directory was restored from a backup (a "copy"). It may have forgotten terms, votes and
 * entries that the others count on, so it goes through two phases:
 *
 * 1. Comparing. It takes no part in Raft until it has reports from all voters, or from a majority of voters that are
 *    not copies.
 * 2. Catching up. It moves to a term above all reported ones, which rejects deposed leaders and makes the next leader
 *    forget what this member once acknowledged. It follows that leader, does not campaign, and votes only for a
 *    candidate whose log reaches `target`. Once its own log does, it is trusted again.
 */
import type { LogEnd, Report } from './peer-reports.ts';
import { isVoteRequest, MESSAGE_TYPES, type RaftMessage } from './raft-message.ts';

export interface Comparison {
  /** The term that the copy must move to. */
  readonly term: number;
  /** A log that reaches this far has every committed entry. */
  readonly target: LogEnd;
  /** The members that can supply these entries. */
  readonly sources: readonly number[];
}

export class Quarantine {
  readonly #id: number;
  readonly #reports: ReadonlyMap<number, Report>;
  /** Members that have sent Raft messages. The copy's own list of members may be out of date. */
  readonly #senders = new Set<number>();
  #comparison: Comparison | undefined;

  /** @param reports of the other members, all received since this one was opened */
  constructor(id: number, reports: ReadonlyMap<number, Report>) {
    this.#id = id;
    this.#reports = reports;
  }

  get isComparing(): boolean {
    return this.#comparison === undefined;
  }

  /** The members to request reports from. */
  peers(own: Report): number[] {
    return [...new Set([...this.#membersToCompare(own), ...this.#senders])].filter((id) => id !== this.#id);
  }

  /** The members without which the current phase cannot end. */
  waitingFor(own: Report): readonly number[] {
    return (
      this.#comparison?.sources ?? this.#membersToCompare(own).filter((id) => this.#logEndOf(id, own) === undefined)
    );
  }

  /**
   * Determines the term and log position that this member must reach. Returns `undefined` if too few members have
   * reported.
   */
  compare(own: Report): Comparison | undefined {
    const witnesses = this.#membersToCompare(own);
    if (witnesses.length === 0) return undefined;
    const term = 1 + Math.max(own.term, ...[...this.#reports.values()].map((report) => report.term));
    const ends = witnesses.flatMap((id) => this.#logEndOf(id, own) ?? []);
    if (ends.length === witnesses.length) {
      const target = ends.reduce((best, end) => (reaches(best, end) ? best : end));
      return { term, target, sources: witnesses.filter((_, at) => reaches(ends[at] ?? EMPTY_LOG, target)) };
    }
    // A majority of voters that are not copies overlaps every quorum that this copy was part of, and can elect a leader
    // without it.
    const { voters } = this.#newestReport(own).members;
    const intact = voters.filter((id) => this.#reports.has(id) && this.#reports.get(id)?.isCopy !== true);
    return 2 * intact.length > voters.length ? { term, target: { term, index: 0 }, sources: intact } : undefined;
  }

  /** Call it once the core is in the comparison's term. */
  startCatchingUp(comparison: Comparison): void {
    this.#comparison = comparison;
  }

  hasCaughtUp(logEnd: LogEnd): boolean {
    return this.#comparison !== undefined && reaches(logEnd, this.#comparison.target);
  }

  /** Whether the core may see this message. */
  admits(from: number, message: RaftMessage): boolean {
    if (this.#comparison === undefined) {
      this.#senders.add(from);
      return false;
    }
    if (isVoteRequest(message))
      return reaches({ term: message.logTerm, index: message.index }, this.#comparison.target);
    return message.type !== MESSAGE_TYPES.timeoutNow;
  }

  /**
   * The members to compare logs with: normally the voters. A sole voter also uses its learners, since they may have
   * been promoted since the backup.
   */
  #membersToCompare(own: Report): readonly number[] {
    const { voters, learners } = this.#newestReport(own).members;
    return voters.length === 1 && voters[0] === this.#id ? [...voters, ...learners] : voters;
  }

  #newestReport(own: Report): Report {
    return [...this.#reports.values()].reduce(
      (newest, report) => (report.commit > newest.commit ? report : newest),
      own,
    );
  }

  #logEndOf(id: number, own: Report): LogEnd | undefined {
    return (id === this.#id ? own : this.#reports.get(id))?.logEnd;
  }
}

const EMPTY_LOG: LogEnd = { term: 0, index: 0 };

/** Whether a log that ends at `end` is, in Raft's terms, at least as up to date as `target`. */
function reaches(end: LogEnd, target: LogEnd): boolean {
  return end.term > target.term || (end.term === target.term && end.index >= target.index);
}
