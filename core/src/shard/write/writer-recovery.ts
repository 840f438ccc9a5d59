import { Backoff } from '../../runtime/async/backoff.ts';
import { sleep } from '../../runtime/async/sleep.ts';
import type { StorageError } from '../../runtime/errors.ts';
import { asStorageError, needsOperator } from '../failure.ts';
import type { LogParts, PhaseHost } from '../log-parts.ts';
import type { LogState } from '../log-state.ts';
import { shortSegmentError, withAcknowledged } from './acknowledged-end.ts';
import type { Dispatcher } from './dispatcher.ts';
import type { OpenSegment } from './open-segment.ts';
import type { Roller } from './roller.ts';

const FIRST_RETRY_MS = 50;
const MAX_RETRY_MS = 5000;

/**
 * Recovers from a writer failure: fences the segment, finds its end offset, and requeues the appends beyond that
 * offset.
 */
export class WriterRecovery {
  readonly #log: PhaseHost;
  readonly #state: LogState;
  readonly #dispatcher: Dispatcher;
  readonly #roller: Roller;
  #recovering = false;
  /** Consecutive writers that failed before storing anything. Each one lengthens the backoff. */
  #consecutiveFailures = 0;
  /** The error of the last failed writer. */
  #writerFailure: StorageError | undefined;

  constructor({ log, state, dispatcher }: LogParts, roller: Roller) {
    this.#log = log;
    this.#state = state;
    this.#dispatcher = dispatcher;
    this.#roller = roller;
  }

  /** The writer accepts no more appends. Its segment is recovered once everything in flight has settled. */
  writerFailed(open: OpenSegment, error: unknown): void {
    if (!this.#state.is('ready') || this.#log.open !== open) return;
    this.#state.enter('recovering');
    this.#writerFailure = asStorageError(error, this.#log.where);
    const fields = { shard: this.#log.where, segment: open.row.id, err: error };
    this.#log.environment.logger.warn(fields, 'a writer failed, the segment is recovered');
  }

  async run(): Promise<void> {
    const { open } = this.#log;
    if (open === undefined || this.#recovering) return;
    this.#recovering = true;
    try {
      if (this.#consecutiveFailures > 0)
        await sleep(this.#log.environment, Math.min(FIRST_RETRY_MS * 2 ** this.#consecutiveFailures, MAX_RETRY_MS));
      await this.#recoverUntilDone(open);
    } finally {
      this.#recovering = false;
    }
    this.#state.notifyChange();
    // if operator action is needed, the phase stays `recovering` and nothing is retried until a restart
    if (!this.#state.is('recovering')) this.#dispatcher.afterSettlement();
  }

  async #recoverUntilDone(open: OpenSegment): Promise<void> {
    const backoff = new Backoff(FIRST_RETRY_MS, MAX_RETRY_MS);
    while (this.#state.is('recovering')) {
      try {
        await open.recorded;
        const epoch = this.#log.store.head.epoch + 1;
        const head = { epoch, owner: this.#log.environment.nodeId };
        const row = withAcknowledged(this.#log, { ...open.row, state: 'RECOVERING' });
        await this.#log.store.commit({ head, puts: [row] });
        await this.#finishRecovery(open);
        return;
      } catch (error) {
        if (!this.#state.is('recovering')) return;
        const failure = asStorageError(error, this.#log.where);
        if (failure.code === 'NOT_OWNER') {
          this.#log.lostOwnership(failure);
          return;
        }
        const fields = { shard: this.#log.where, segment: open.row.id, err: error };
        this.#log.environment.logger.error(fields, 'a segment cannot be recovered yet');
        this.#log.unavailable = failure;
        this.#log.waiters.wake();
        if (needsOperator(failure)) {
          this.#log.environment.damaged(open.instance.name);
          this.#dispatcher.failAll(failure);
          return;
        }
        this.#dispatcher.timeOutOverdue(failure);
        await sleep(this.#log.environment, backoff.next());
      }
    }
  }

  async #finishRecovery(open: OpenSegment): Promise<void> {
    const { end } = await open.instance.engine.recover(open.row.id, { epoch: this.#log.epoch });
    if (end < this.#log.committed || this.#dispatcher.queue.isCutBy(end))
      throw shortSegmentError(open.row.id, end, this.#log.committed);
    const requeued = this.#dispatcher.recovered(end, open);
    this.#state.open = undefined;
    open.writer.close().catch(() => {}); // the writer has already failed
    this.#log.environment.counters.recoveries.value++;
    this.#log.environment.counters.redispatched.value += requeued;
    this.#consecutiveFailures = open.stats.batches > 0 ? 0 : this.#consecutiveFailures + 1;
    if (open.stats.batches > 0) this.#roller.addSealed(open, end);
    else this.#log.recorder.markUnused(open.row);
    await this.#log.recorder.record();
    if (this.#state.is('stopped')) return;
    this.#log.unavailable = undefined;
    // time out requeued appends here: they are dispatched again in this turn, so the periodic check would never see
    // them waiting
    if (this.#consecutiveFailures > 0 && this.#writerFailure !== undefined)
      this.#dispatcher.timeOutOverdue(this.#writerFailure);
    if (this.#state.is('recovering')) this.#state.enter('ready');
    this.#log.waiters.wake();
  }
}
