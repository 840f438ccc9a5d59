import type { Clock, Timer } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';

/** The interval between rounds that checkpoint the positions of connected clients. */
const INTERVAL_MS = 1000;
/** Maximum clients checkpointed per round. */
const MAX_PER_ROUND = 1000;
/** How long a round may block the event loop before it yields. */
const TIME_SLICE_MS = 0.5;
/** Each refresh takes this part of the persistent sessions, so that all have their turn in a day. */
const REFRESHES_PER_DAY = 144;
const REFRESH_INTERVAL_MS = 86_400_000 / REFRESHES_PER_DAY;

/** A connected client that is registered with the owner of its client id. */
export interface ConnectedSession {
  /** Stores its current positions. */
  checkpoint(): void;
}

/** Decides when the positions of connected clients are stored. */
export class Checkpoints {
  readonly #clock: Clock;
  /** Clients that were sent something since their last checkpoint, oldest first. */
  readonly #dirty = new Set<ConnectedSession>();
  /** In the order of their next refresh. */
  readonly #persistent = new Set<ConnectedSession>();
  readonly #clean = new Set<ConnectedSession>();
  #timer: Timer | undefined;
  #refreshTimer: Timer | undefined;
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  register(connected: ConnectedSession, isPersistent: boolean): void {
    (isPersistent ? this.#persistent : this.#clean).add(connected);
    if (isPersistent) this.#scheduleRefresh();
  }

  unregister(connected: ConnectedSession): void {
    this.#dirty.delete(connected);
    this.#persistent.delete(connected);
    this.#clean.delete(connected);
  }

  markDirty(connected: ConnectedSession): void {
    this.#dirty.add(connected);
    this.#timer ??= this.#scheduleRound();
  }

  markAll(): void {
    for (const connected of [...this.#persistent, ...this.#clean]) this.markDirty(connected);
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#refreshTimer?.cancel();
  }

  #scheduleRound(): Timer {
    return this.#clock.timer(INTERVAL_MS, () => void this.#round());
  }

  async #round(): Promise<void> {
    const pace = new Pace(this.#clock, TIME_SLICE_MS);
    for (const connected of [...this.#dirty].slice(0, MAX_PER_ROUND)) {
      if (this.#isClosed) break;
      if (this.#dirty.delete(connected)) connected.checkpoint();
      await pace.turn();
    }
    this.#timer = this.#dirty.size === 0 || this.#isClosed ? undefined : this.#scheduleRound();
  }

  #scheduleRefresh(): void {
    if (this.#isClosed || this.#persistent.size === 0) return;
    this.#refreshTimer ??= this.#clock.timer(REFRESH_INTERVAL_MS, () => this.#refresh());
  }

  /** A client that is sent nothing still passes records. With its old position, retention would search them all. */
  #refresh(): void {
    for (const connected of [...this.#persistent].slice(0, Math.ceil(this.#persistent.size / REFRESHES_PER_DAY))) {
      this.#persistent.delete(connected);
      this.#persistent.add(connected);
      this.markDirty(connected);
    }
    this.#refreshTimer = undefined;
    this.#scheduleRefresh();
  }
}
