import type { RecordedEvent } from '@robustmq/core/internal/testing';
import type { CallMark, EngineCall } from './acts.ts';
import type { MetaMark } from './recorded-meta.ts';
import type { CallProgress } from './verify.ts';

/** Tracks which calls have started and which were acknowledged while a recording is replayed. */
export class ReplayProgress {
  readonly #acts: readonly EngineCall[];
  readonly #begun = new Set<EngineCall>();
  readonly #done = new Set<EngineCall>();
  /** Number of Meta commits. */
  commits = 0;
  /** The number of the last I/O step that started. */
  steps = 0;

  constructor(acts: readonly EngineCall[]) {
    this.#acts = acts;
  }

  apply(event: RecordedEvent): void {
    if (event.kind === 'begin') this.steps = event.op;
    if (event.kind !== 'mark') return;
    const mark = event.mark as CallMark | MetaMark; // nothing else adds marks to this recording
    if ('meta' in mark) {
      this.commits = mark.meta;
      return;
    }
    const act = this.#acts[mark.act];
    if (act !== undefined) (mark.done ? this.#done : this.#begun).add(act);
  }

  /** Number of calls of this kind that have started but not returned. */
  pendingCalls(does: EngineCall['does']): number {
    let count = 0;
    for (const act of this.#begun) if (act.does === does && !this.#done.has(act)) count++;
    return count;
  }

  known(): CallProgress {
    return { begun: new Set(this.#begun), done: new Set(this.#done) };
  }
}
