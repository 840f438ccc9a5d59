import { StorageError } from '../errors.ts';
import { sleep } from '../sleep.ts';
import type { Dispatcher } from './dispatcher.ts';
import { asStorageError, needsOperator } from './failure.ts';
import type { ShardLog } from './log.ts';
import type { OpenSegment } from './open-segment.ts';
import type { LogParts, LogState } from './phase.ts';
import type { Roller } from './roller.ts';

const FIRST_RETRY_MS = 50;
const MAX_RETRY_MS = 5000;

/** After a writer has failed: fences its segment, finds the end, and has what is behind that dispatched again. */
export class WriterRecovery {
  readonly #log: ShardLog;
  readonly #state: LogState;
  readonly #dispatcher: Dispatcher;
  readonly #roller: Roller;
  #recovering = false;
  /** Writers in a row that failed before they took anything: each is waited for longer. */
  #fruitless = 0;
  /** Of the last writer that failed. */
  #writerFailure: StorageError | undefined;

  constructor({ log, state, dispatcher }: LogParts, roller: Roller) {
    this.#log = log;
    this.#state = state;
    this.#dispatcher = dispatcher;
    this.#roller = roller;
  }

  /** The writer will take nothing any more. Its segment is recovered once everything in flight has settled. */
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
      if (this.#fruitless > 0)
        await sleep(this.#log.environment, Math.min(FIRST_RETRY_MS * 2 ** this.#fruitless, MAX_RETRY_MS));
      await this.#recoverUntilDone(open);
    } finally {
      this.#recovering = false;
    }
    this.#state.tellChange();
    // where an operator is needed the phase stays as it is, and nothing is tried again before a restart
    if (!this.#state.is('recovering')) this.#dispatcher.afterSettlement();
  }

  async #recoverUntilDone(open: OpenSegment): Promise<void> {
    for (let delay = FIRST_RETRY_MS; this.#state.is('recovering'); delay = Math.min(delay * 2, MAX_RETRY_MS)) {
      try {
        await open.recorded;
        const epoch = this.#log.store.head.epoch + 1;
        const head = { epoch, owner: this.#log.environment.nodeId };
        await this.#log.store.commit({ head, puts: [{ ...open.row, state: 'RECOVERING' }] });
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
        if (needsOperator(failure)) {
          this.#dispatcher.failAll(failure);
          return;
        }
        this.#dispatcher.giveUpOld(failure);
        await sleep(this.#log.environment, delay);
      }
    }
  }

  async #finishRecovery(open: OpenSegment): Promise<void> {
    const { end } = await open.instance.engine.recover(open.row.id, { epoch: this.#log.epoch });
    if (end < this.#log.committed || this.#dispatcher.queue.isCutBy(end))
      throw new StorageError(
        'CORRUPT',
        `recovered up to ${end}, but ${this.#log.committed} was acknowledged and appends are atomic`,
        {
          where: open.row.id,
        },
      );
    const again = this.#dispatcher.recovered(end, open);
    this.#log.open = undefined;
    open.writer.close().catch(() => {}); // it has failed already
    this.#log.environment.counters.recoveries.value++;
    this.#log.environment.counters.redispatched.value += again;
    this.#fruitless = open.stats.batches > 0 ? 0 : this.#fruitless + 1;
    if (open.stats.batches > 0) this.#roller.settle(open, end);
    else this.#log.recorder.spent(open.row);
    await this.#log.recorder.record();
    if (this.#state.is('stopped')) return;
    this.#log.unavailable = undefined;
    // what waits again is on its way again in this turn: nobody else would find it waiting
    if (this.#fruitless > 0 && this.#writerFailure !== undefined) this.#dispatcher.giveUpOld(this.#writerFailure);
    if (this.#state.is('recovering')) this.#state.enter('ready');
    this.#log.waiters.wake();
  }
}
