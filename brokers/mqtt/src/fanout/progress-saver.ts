import type { Clock, Timer } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import type { GroupProgressStore } from './group-progress.ts';
import type { SharedGroup } from './shared-group.ts';

const INTERVAL_MS = 5000;
/** Each write of a round delays the next round, which limits the load on Meta to 20 commits a second on average. */
const MS_PER_WRITE = 50;
const CLEANUP_INTERVAL_MS = 86_400_000;

/**
 * Stores the progress of running groups. An offline member's session has the positions at which it left, so after a
 * crash its return would otherwise repeat all that the others have consumed since.
 */
export class ProgressSaver {
  readonly #groups: ReadonlyMap<string, SharedGroup>;
  readonly #store: GroupProgressStore;
  readonly #clock: Clock;
  /** The number of consumed offsets at each group's last write. */
  readonly #saved = new WeakMap<SharedGroup, number>();
  /** Stays set during a round. */
  #timer: Timer | undefined;
  #cleanedAt: number;
  #isClosed = false;

  constructor(groups: ReadonlyMap<string, SharedGroup>, store: GroupProgressStore, clock: Clock) {
    this.#groups = groups;
    this.#store = store;
    this.#clock = clock;
    this.#cleanedAt = clock.monotonic();
  }

  /** Runs rounds until no group is left. */
  start(delayMs: number = INTERVAL_MS): void {
    if (!this.#isClosed) this.#timer ??= this.#clock.timer(delayMs, () => void this.#round());
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  async #round(): Promise<void> {
    const pace = new Pace(this.#clock);
    let writes = 0;
    for (const group of [...this.#groups.values()]) {
      if (await this.#saveIfChanged(group)) writes++;
      await pace.turn();
    }
    if (!this.#isClosed && this.#clock.monotonic() - this.#cleanedAt >= CLEANUP_INTERVAL_MS) {
      this.#cleanedAt = this.#clock.monotonic();
      await this.#store.deleteExpired();
    }
    this.#timer = undefined;
    if (this.#groups.size > 0) this.start(Math.max(INTERVAL_MS, writes * MS_PER_WRITE));
  }

  async #saveIfChanged(group: SharedGroup): Promise<boolean> {
    if (group.inbox.closed) return false;
    const progress = group.progress();
    const count = progress.consumed.reduce((sum, { from, to }) => sum + to - from, 0);
    if (count === (this.#saved.get(group) ?? 0)) return false;
    // also without a known offline member: one may have left before a restart, or with a node that failed
    if (await this.#store.save(group.id, progress, group.until - this.#clock.monotonic()))
      this.#saved.set(group, count);
    return true;
  }
}
