import { Condition } from '../async/condition.ts';
import type { Clock } from '../world.ts';
import { Allowance } from './allowance.ts';

/** Changes of topics that a restore must not miss, such as a deletion. They get a manifest ahead of the schedule. */
export class UrgentChanges {
  /** The Meta revision of the newest one. */
  revision = 0;
  readonly writes: Allowance;
  readonly #waits: Allowance;
  readonly #changed = new Condition();
  #listedUpTo = 0;

  constructor(clock: Clock, intervalMs: number) {
    this.writes = new Allowance(clock, intervalMs);
    this.#waits = new Allowance(clock, intervalMs);
  }

  /** When a manifest should be written, in monotonic ms. */
  get dueAt(): number {
    return this.revision > this.#listedUpTo ? this.writes.availableAt : Number.POSITIVE_INFINITY;
  }

  /** Call when a manifest of any node has the changes up to this revision. */
  listed(revision = 0): void {
    this.#listedUpTo = Math.max(this.#listedUpTo, revision);
    this.#changed.notifyAll();
  }

  /** Waits briefly for a manifest with the changes so far. */
  async wait(): Promise<void> {
    const { revision } = this;
    if (revision <= this.#listedUpTo) return;
    let isOver = false;
    await this.#waits.waitFor(() => this.#changed.until(() => isOver || revision <= this.#listedUpTo));
    isOver = true;
    this.#changed.notifyAll();
  }
}
