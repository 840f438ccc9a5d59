import { type Clock, type MetaCommitResult, StorageError } from '@robustmq/core';
import { META_LIMITS } from '@robustmq/core/internal/meta';
import { splitBySize } from '@robustmq/core/internal/runtime';
import { encodeEntry, entryOfMutations } from './entries.ts';
import type { Applied } from './replica.ts';

/** Long enough for several elections, which take one to two seconds each. */
const TIMEOUT_MS = 10_000;
/**
 * Resend after this long, since the proposal may have been lost. A duplicate changes nothing and gets the same result.
 */
const RESEND_MS = 2000;

interface Proposal {
  readonly numbers: readonly number[];
  readonly bytes: Uint8Array;
  readonly until: number;
  /** The leader that it was last sent to, and when. */
  sentTo: string;
  sentAt: number;
  wasSent: boolean;
  readonly resolve: (results: readonly (MetaCommitResult | StorageError)[]) => void;
  readonly reject: (error: StorageError) => void;
}

/**
 * Tracks the clients' pending proposals, preceded by the entry that begins this node's session. Each is sent to the
 * current leader until it is applied.
 */
export class Proposals {
  readonly #session: string;
  readonly #clock: Clock;
  /** Pending proposals, keyed by the session and number of their first mutation. */
  readonly #open = new Map<string, Proposal[]>();
  #unsent: Proposal[] = [];
  #hasBegun: boolean;
  #begunAt: { readonly leader: string; readonly at: number } | undefined;

  constructor(session: string, { clock, hasBegun }: { readonly clock: Clock; readonly hasBegun: boolean }) {
    this.#session = session;
    this.#clock = clock;
    this.#hasBegun = hasBegun;
  }

  /** Proposes the mutations in order, in one entry. @param bytes output of `encodeMutations` */
  add(
    numbers: readonly number[],
    bytes: Uint8Array,
    session: string = this.#session,
  ): Promise<readonly (MetaCommitResult | StorageError)[]> {
    return new Promise((resolve, reject) => {
      const until = this.#clock.monotonic() + TIMEOUT_MS;
      const job = { numbers, bytes, until, sentTo: '', sentAt: 0, wasSent: false, resolve, reject };
      const first = `${session}/${numbers[0]}`;
      this.#open.set(first, [...(this.#open.get(first) ?? []), job]);
      this.#unsent.push(job);
    });
  }

  /** Takes the entries to send to this leader. */
  take(leader: string): Uint8Array[] {
    const sentAt = this.#clock.monotonic();
    if (!this.#hasBegun) {
      const { leader: asked, at = 0 } = this.#begunAt ?? {};
      if (asked === leader && sentAt - at < RESEND_MS) return [];
      this.#begunAt = { leader, at: sentAt };
      return [encodeEntry({ type: 'session-begun', session: this.#session })];
    }
    const jobs = this.#unsent.splice(0);
    for (const job of jobs) Object.assign(job, { sentTo: leader, sentAt, wasSent: true });
    const parts = splitBySize(jobs, META_LIMITS.bytes, ({ bytes }) => bytes.length);
    return Array.from(parts, (part) => entryOfMutations(part.map(({ bytes }) => bytes)));
  }

  /** Reports that the entries last taken were dropped, so that they are resent soon. */
  dropped(): void {
    this.#begunAt = undefined;
    for (const jobs of this.#open.values()) for (const job of jobs) job.sentTo = '';
  }

  /** Queues proposals that need resending, and rejects those that have timed out. */
  poll(leader: string): void {
    const now = this.#clock.monotonic();
    this.#unsent = [];
    for (const [first, jobs] of this.#open) {
      for (const job of jobs) {
        if (job.until <= now) this.#close(first, job).reject(noLeaderError(job.wasSent));
        else if (job.sentTo !== leader || now - job.sentAt >= RESEND_MS) this.#unsent.push(job);
      }
    }
  }

  applied({ entry, outcome }: Applied): void {
    if (entry.type === 'session-begun') this.#hasBegun ||= entry.session === this.#session;
    if (entry.type !== 'mutations') return;
    const { mutations } = entry;
    for (const [at, { session, number }] of mutations.entries()) {
      const first = `${session}/${number}`;
      for (const job of this.#open.get(first) ?? []) {
        // an earlier send may have grouped this mutation with different ones
        const isSame = (each: number, i: number): boolean =>
          mutations[at + i]?.number === each && mutations[at + i]?.session === session;
        if (!job.numbers.every(isSame)) continue;
        this.#close(first, job).resolve(outcome.results.slice(at, at + job.numbers.length));
      }
    }
  }

  close(error: StorageError): void {
    for (const [first, jobs] of this.#open) for (const job of jobs) this.#close(first, job).reject(error);
    this.#unsent = [];
  }

  #close(first: string, job: Proposal): Proposal {
    const left = (this.#open.get(first) ?? []).filter((other) => other !== job);
    if (left.length > 0) this.#open.set(first, left);
    else this.#open.delete(first);
    return job;
  }
}

export function noLeaderError(wasSent: boolean): StorageError {
  return new StorageError('META_UNAVAILABLE', 'the members of the cluster have no leader, or it does not answer', {
    outcome: wasSent ? 'unknown' : 'none',
    hint: 'More than half of the members must run and reach each other: see `robust-server cluster status`',
  });
}
