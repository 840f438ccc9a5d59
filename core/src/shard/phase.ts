/**
 * The phases of a shard's log:
 *
 *     new -> loading -> idle -> acquiring -> ready     opener.ts
 *     ready <-> rolling                                roller.ts
 *     ready, rolling -> recovering -> ready            writer-recovery.ts
 *     any -> stopped
 */
import { Condition } from '../async/condition.ts';
import type { ChainRows } from './chain-rows.ts';
import type { Dispatcher } from './dispatcher.ts';
import type { ShardLog } from './log.ts';

export type Phase = 'new' | 'loading' | 'idle' | 'acquiring' | 'ready' | 'rolling' | 'recovering' | 'stopped';

/** The internals that a log shares only with the classes that drive its phases. */
export interface LogParts {
  readonly log: ShardLog;
  readonly state: LogState;
  readonly chain: ChainRows;
  readonly dispatcher: Dispatcher;
}

export class LogState {
  #phase: Phase = 'new';
  readonly #changed = new Condition();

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
    return this.#changed.wait();
  }

  notifyChange(): void {
    this.#changed.notifyAll();
  }
}
