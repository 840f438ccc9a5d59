import type { QueueState, QueueWindow } from './queue-state.ts';
import { WINDOW_SIZE } from './window.ts';

const MAX_SHARED_ENTRIES = 1_000_000;

/** Bounds the memory of the entries that a node's windows have beyond {@link WINDOW_SIZE} each. */
export class EntryBudget {
  /** The shards of `__queues` that this node serves. */
  readonly states: Set<QueueState> = new Set();
  readonly #limit: number;

  constructor(limit: number = MAX_SHARED_ENTRIES) {
    this.#limit = limit;
  }

  /** The entries that a window can add now. A queue can use half of what the others leave, so it never takes all. */
  roomIn({ queue, size }: QueueWindow): number {
    if (size < WINDOW_SIZE) return WINDOW_SIZE - size;
    let left = this.#limit;
    let own = 0;
    for (const { large } of this.states)
      for (const window of large) {
        if (window.queue === queue) own += window.size - WINDOW_SIZE;
        else left -= window.size - WINDOW_SIZE;
      }
    return Math.max(0, Math.floor(left / 2) - own);
  }
}
