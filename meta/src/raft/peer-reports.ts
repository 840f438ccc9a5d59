import type { Clock } from '@robustmq/core';
import type { Members } from './replica.ts';

/** A member whose last report is older than this counts as down. */
const FRESH_MS = 3000;

export interface LogEnd {
  readonly term: number;
  readonly index: number;
}

/** What a member tells the others about itself. */
export interface Report {
  readonly term: number;
  readonly commit: number;
  /** As of `commit`. */
  readonly members: Members;
  readonly isLeader: boolean;
  readonly logEnd: LogEnd;
  /** The member was restored from a backup, and has not caught up yet. */
  readonly isCopy: boolean;
  /** Median duration of its recent log writes. */
  readonly syncMs?: number | undefined;
  readonly isStalled: boolean;
  /** Identifies its process. */
  readonly session: string;
}

/** Polls the other members. Raft itself tells only the leader who is up, and tells nobody about logs and disks. */
export class PeerReports {
  readonly #request: (id: number) => Promise<Report>;
  readonly #clock: Clock;
  readonly #latest = new Map<number, Report>();
  readonly #answeredAt = new Map<number, number>();
  /** When each member was last polled; infinite while a request is in flight. */
  readonly #requestedAt = new Map<number, number>();
  /** Members that have disconnected or failed to answer since their last report. */
  readonly #lost = new Set<number>();

  constructor(ask: (id: number) => Promise<Report>, clock: Clock) {
    this.#request = ask;
    this.#clock = clock;
  }

  /** The last report of every member that has ever answered. */
  get latest(): ReadonlyMap<number, Report> {
    return this.#latest;
  }

  /** `undefined`: the member has not answered recently. */
  fresh(id: number): Report | undefined {
    const answeredAt = this.#answeredAt.get(id) ?? Number.NEGATIVE_INFINITY;
    return this.#clock.monotonic() - answeredAt < FRESH_MS ? this.#latest.get(id) : undefined;
  }

  /** The process that currently answers as this member. */
  sessionOf(id: number): string | undefined {
    return this.#lost.has(id) ? undefined : this.fresh(id)?.session;
  }

  lost(id: number): void {
    this.#lost.add(id);
  }

  /** Requests a report from each of `ids` that was not polled within `intervalMs`. */
  poll(ids: Iterable<number>, intervalMs: number): void {
    const now = this.#clock.monotonic();
    for (const id of ids) {
      if (now - (this.#requestedAt.get(id) ?? Number.NEGATIVE_INFINITY) < intervalMs) continue;
      this.#requestedAt.set(id, Number.POSITIVE_INFINITY);
      this.#request(id)
        .then((report) => {
          this.#latest.set(id, report);
          this.#lost.delete(id);
          this.#answeredAt.set(id, this.#clock.monotonic());
        })
        .catch(() => this.lost(id)) // its report becomes stale
        .finally(() => this.#requestedAt.set(id, now));
    }
  }
}
