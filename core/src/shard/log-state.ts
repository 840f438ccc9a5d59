/**
 * The phases of a shard's log:
 *
 *     new -> loading -> idle -> acquiring -> ready     opener.ts
 *     ready <-> rolling                                roller.ts
 *     ready, rolling -> recovering -> ready            writer-recovery.ts
 *     any -> stopped
 */
import { Condition } from '../runtime/async/condition.ts';
import type { Appended } from './options.ts';
import { ShardState } from './state/shard-state.ts';
import type { OpenSegment } from './write/open-segment.ts';

export type Phase = 'new' | 'loading' | 'idle' | 'acquiring' | 'ready' | 'rolling' | 'recovering' | 'stopped';

/**
 * What an ordinary append or read needs to know about its shard. With thousands of shards, each further object that it
 * visits is a cache miss, so the log's parts keep these values here. The comments name the part that writes each.
 */
export class LogState implements Appended {
  /** `Roller` and `WriterRecovery`. */
  open: OpenSegment | undefined;
  /** `ChainStore`: the epoch that Meta has stored, never one whose commit is in flight. 0 until the shard is loaded. */
  epoch = 0;
  /** `ChainRows`. */
  logStart = 0;
  /** `Opener`: the end offset when the shard was opened. Undefined while it is not open. */
  openedEnd: number | undefined;
  /** `Dispatcher`: the end of the acknowledged records, and the producers and transactions at that offset. */
  committed = 0;
  derived: ShardState = new ShardState();
  /** `Dispatcher`: what this process has appended. */
  records = 0;
  bytes = 0;
  /** `ChainRecorder`: every offset below `reserved` may be assigned. From `reserveAt` on, it may reserve more. */
  reserved = 0;
  reserveAt = 0;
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
