import { Backoff } from '../../runtime/async/backoff.ts';
import { sleep } from '../../runtime/async/sleep.ts';
import { deletionTime } from '../../runtime/deletion-clock.ts';
import { StorageError } from '../../runtime/errors.ts';
import type { ChainRows } from '../chain-rows.ts';
import { instanceOf } from '../environment.ts';
import { asStorageError } from '../failure.ts';
import type { LogParts, PhaseHost } from '../log-parts.ts';
import type { LogState } from '../log-state.ts';
import { recordAcknowledged } from './acknowledged-end.ts';
import type { Dispatcher } from './dispatcher.ts';
import { openNextSegment } from './next-segment.ts';
import type { OpenSegment } from './open-segment.ts';
import { sealedRow } from './recovery.ts';

const RETRY_MS = 200;
/** Old segments usually make room within a few turns of the event loop. */
const FIRST_BACKPRESSURE_RETRY_MS = 2;
/** An engine may have to attempt a write to notice that it has space again. */
const FULL_RETRY_MS = 5000;

/** Rolls a shard from one segment to the next. */
export class Roller {
  readonly #log: PhaseHost;
  readonly #state: LogState;
  readonly #chain: ChainRows;
  readonly #dispatcher: Dispatcher;
  /** The error code last logged since a segment was opened. Avoids logging once per append when the disk is full. */
  #loggedErrorCode: string | undefined;
  /** How the engine last refused a segment for lack of space, and when, in monotonic ms. */
  #noSpace: { readonly error: StorageError; readonly at: number } | undefined;
  /** Set while the engine refuses the next segment with BACKPRESSURE. */
  #backoff: Backoff | undefined;

  constructor({ log, state, chain, dispatcher }: LogParts) {
    this.#log = log;
    this.#state = state;
    this.#chain = chain;
    this.#dispatcher = dispatcher;
  }

  /** Seals the open segment, if there is one, and opens the next if `openNext` is set. */
  async roll(openNext: boolean): Promise<void> {
    this.#state.enter('rolling');
    const { open } = this.#log;
    try {
      if (open !== undefined) await this.#sealOpen(open);
      // if the log was stopped or an append failed meanwhile, that code path takes over
      if (this.#state.is('rolling') && openNext) await this.#openNext();
      else if (this.#state.is('rolling')) await this.#log.recorder.record();
      if (this.#state.is('rolling')) this.#state.enter('ready');
    } catch (error) {
      await this.#rollFailed(open, error);
    }
    this.#dispatcher.afterSettlement();
    this.#state.notifyChange();
  }

  async #sealOpen(open: OpenSegment): Promise<void> {
    const { end } = await open.writer.seal();
    if (!this.#state.is('rolling')) return;
    if (end !== this.#log.committed)
      throw new StorageError('CORRUPT', `sealed at ${end}, but ${this.#log.committed} was acknowledged`, {
        where: open.row.id,
      });
    if (open.needsMeta) await open.recorded;
    this.#state.open = undefined;
    if (open.stats.batches === 0) {
      this.#log.recorder.markUnused(open.row);
      await open.writer.close();
      return;
    }
    this.addSealed(open, end);
    this.#log.environment.counters.rolls.value++;
    // readers may still be using the writer, so hand it to the reader cache, which closes it once they are done
    await this.#log.environment.readers.use(
      open.row.id,
      async () => open.writer,
      async () => {},
    );
  }

  /** Adds a segment that its engine has sealed to the chain. */
  addSealed(open: OpenSegment, end: number): void {
    const row = sealedRow(open.row, end, open.stats, this.#state.derived, deletionTime(this.#log.environment.clock));
    this.#chain.add(row);
    this.#log.recorder.sealed(row);
  }

  async #openNext(): Promise<void> {
    const isWanted = (): boolean => this.#state.is('rolling');
    const { environment, topic } = this.#log;
    const instance = instanceOf(environment, topic.settings.engine);
    const isForMarkers = this.#dispatcher.needsMarkerSegment;
    // an attempt for each batch of retrying producers would leave no time for the deletions that free the disk
    if (this.#noSpace !== undefined && instance.health.status === 'full' && !isForMarkers)
      if (environment.clock.monotonic() - this.#noSpace.at < FULL_RETRY_MS) throw this.#noSpace.error;
    this.#noSpace = undefined;
    const open = await openNextSegment(this.#log, instance, { state: this.#state.derived, isForMarkers, isWanted });
    if (open === undefined) return;
    this.#dispatcher.startFrom(this.#log.committed);
    this.#state.open = open;
    this.#loggedErrorCode = undefined;
    this.#backoff = undefined;
  }

  async #rollFailed(open: OpenSegment | undefined, error: unknown): Promise<void> {
    if (this.#state.is('stopped')) return;
    const failure = asStorageError(error, this.#log.where);
    if (failure.code === 'NOT_OWNER') {
      this.#log.lostOwnership(failure);
      return;
    }
    if (open !== undefined && this.#log.open === open) {
      // a node that is stopping does not wait for the recovery
      if (this.#state.is('rolling')) await recordAcknowledged(this.#log, open);
      // sealing failed: recovery determines what was stored, as for any failed writer
      if (!this.#state.is('stopped')) this.#state.enter('recovering');
      return;
    }
    // appends wait for room for a segment, as they wait for a writer's credit
    if (failure.code === 'BACKPRESSURE') {
      this.#backoff ??= new Backoff(FIRST_BACKPRESSURE_RETRY_MS, RETRY_MS);
      return await this.#retryAfter(this.#backoff.next(), failure);
    }
    if (this.#loggedErrorCode !== failure.code)
      this.#log.environment.logger.warn({ shard: this.#log.where, err: error }, 'no segment could be opened');
    this.#loggedErrorCode = failure.code;
    if (failure.code === 'DISK_FULL') {
      this.#dispatcher.isOutOfSpace = true;
      this.#noSpace ??= { error: failure, at: this.#log.environment.clock.monotonic() };
    }
    if (failure.outcome !== 'none') return await this.#retryAfter(RETRY_MS, failure);
    this.#dispatcher.queue.failWaiting(failure);
    if (this.#state.is('rolling')) this.#state.enter('ready');
  }

  /** The appends keep waiting, except those that are overdue. */
  async #retryAfter(delayMs: number, failure: StorageError): Promise<void> {
    this.#dispatcher.timeOutOverdue(failure);
    await sleep(this.#log.environment, delayMs);
    if (this.#state.is('rolling')) this.#state.enter('ready');
  }
}
