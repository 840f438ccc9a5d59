import type { Clock } from '@robustmq/core';
import { noLeaderError } from './proposals.ts';

const TIMEOUT_MS = 10_000;
/** Retry after this long, since the request or its response may have been lost. */
const RETRY_MS = 300;

interface PendingRead {
  readonly until: number;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/**
 * Linearizable reads using Raft's ReadIndex. One request to the leader serves all waiting reads, which then wait until
 * this member has applied the returned index.
 */
export class Reads {
  readonly #name: string;
  readonly #clock: Clock;
  #waiting: PendingRead[] = [];
  /**
   * The reads whose index is being requested. A response to any of the requests will do, since all were sent after the
   * reads began.
   */
  #inFlight: { readonly contexts: string[]; readonly reads: PendingRead[]; leader: string; at: number } | undefined;
  #awaitingApply: { readonly index: number; readonly reads: readonly PendingRead[] }[] = [];
  #applied: number;
  #count = 0;

  /** @param name unique across members and across restarts of this member */
  constructor(name: string, clock: Clock, applied: number) {
    this.#name = name;
    this.#clock = clock;
    this.#applied = applied;
  }

  wait(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ until: this.#clock.monotonic() + TIMEOUT_MS, resolve, reject });
    });
  }

  /** The context of the ReadIndex request to send to this leader now, if any. */
  next(leader: string): Uint8Array | undefined {
    const now = this.#clock.monotonic();
    if (this.#inFlight === undefined) {
      if (this.#waiting.length === 0) return undefined;
      this.#inFlight = { contexts: [], reads: this.#waiting, leader, at: now };
      this.#waiting = [];
    } else if (this.#inFlight.leader === leader && now - this.#inFlight.at < RETRY_MS) {
      return undefined;
    }
    const context = `${this.#name}/${++this.#count}`;
    this.#inFlight.contexts.push(context);
    Object.assign(this.#inFlight, { leader, at: now });
    return Buffer.from(context);
  }

  answered(context: Uint8Array, index: number): void {
    if (this.#inFlight?.contexts.includes(Buffer.from(context).toString()) !== true) return;
    this.#awaitingApply.push({ index, reads: this.#inFlight.reads });
    this.#inFlight = undefined;
    this.applied(this.#applied);
  }

  applied(index: number): void {
    this.#applied = index;
    this.#awaitingApply = this.#awaitingApply.filter((known) => {
      if (known.index > index) return true;
      for (const { resolve } of known.reads) resolve();
      return false;
    });
  }

  /** Rejects reads that have timed out. */
  expire(): void {
    const now = this.#clock.monotonic();
    const isPending = ({ until, reject }: PendingRead): boolean => {
      if (until > now) return true;
      reject(noLeaderError(false));
      return false;
    };
    this.#waiting = this.#waiting.filter(isPending);
    // the leader may have died after responding but before sending the entries up to that index
    this.#awaitingApply = this.#awaitingApply
      .map(({ index, reads }) => ({ index, reads: reads.filter(isPending) }))
      .filter(({ reads }) => reads.length > 0);
    if (this.#inFlight !== undefined)
      this.#inFlight = { ...this.#inFlight, reads: this.#inFlight.reads.filter(isPending) };
  }

  close(error: Error): void {
    const all = [
      ...this.#waiting,
      ...(this.#inFlight?.reads ?? []),
      ...this.#awaitingApply.flatMap(({ reads }) => reads),
    ];
    this.#waiting = [];
    this.#inFlight = undefined;
    this.#awaitingApply = [];
    for (const { reject } of all) reject(error);
  }
}
