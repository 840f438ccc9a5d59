/**
 * The phases of a shard's log:
 *
 *     new -> loading -> idle -> acquiring -> ready     opener.ts
 *     ready <-> rolling                                roller.ts
 *     ready, rolling -> recovering -> ready            writer-recovery.ts
 *     any -> stopped
 */
import { Condition } from '../async/condition.ts';

export type Phase = 'new' | 'loading' | 'idle' | 'acquiring' | 'ready' | 'rolling' | 'recovering' | 'stopped';

export class LogState {
  #phase: Phase = 'new';
  #changed: Condition | undefined;

  get phase(): Phase {
    return this.#phase;
  }

  is(phase: Phase): boolean {
    return this.#phase === phase;
  }

  enter(phase: Phase): void {
    this.#phase = phase;
  }

  /** Resolves when a phase has ended or an append has settled. */
  changed(): Promise<void> {
    this.#changed ??= new Condition();
    return this.#changed.wait();
  }

  notifyChange(): void {
    this.#changed?.notifyAll();
    this.#changed = undefined;
  }
}
