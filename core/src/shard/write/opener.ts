import type { SegmentRow } from '../../chain/chain.ts';
import { Backoff } from '../../runtime/async/backoff.ts';
import { isStorageError, StorageError } from '../../runtime/errors.ts';
import type { ChainRows } from '../chain-rows.ts';
import { instanceOf } from '../environment.ts';
import { asStorageError } from '../failure.ts';
import type { LogParts, PhaseHost } from '../log-parts.ts';
import type { LogState } from '../log-state.ts';
import type { Dispatcher } from './dispatcher.ts';
import { needsRecovery, takeOver } from './take-over.ts';

const FIRST_RETRY_MS = 50;
const MAX_OPEN_RETRY_MS = 10_000;

/** Loads a shard's chain, and takes the shard over when something must be sealed or appended. */
export class Opener {
  readonly #log: PhaseHost;
  readonly #state: LogState;
  readonly #chain: ChainRows;
  readonly #dispatcher: Dispatcher;
  #loaded: Promise<void> | undefined;
  #loadedEpoch: number | undefined;
  /** The operator has accepted the loss of what cannot be recovered. */
  #acceptLoss = false;
  #expectsAppend = false;
  /** Monotonic ms before which opening the shard is not tried again. */
  #retryAt = 0;
  readonly #backoff = new Backoff(FIRST_RETRY_MS, MAX_OPEN_RETRY_MS);

  constructor({ log, state, chain, dispatcher }: LogParts) {
    this.#log = log;
    this.#state = state;
    this.#chain = chain;
    this.#dispatcher = dispatcher;
  }

  /** The epoch that the shard had when it was first loaded. */
  get loadedEpoch(): number | undefined {
    return this.#loadedEpoch;
  }

  /** The promise of {@link opened}, if it has been called. */
  get loading(): Promise<void> | undefined {
    return this.#loaded;
  }

  /** Opening has just failed and is not retried yet. */
  get isBackingOff(): boolean {
    return this.#log.environment.clock.monotonic() < this.#retryAt;
  }

  /** Resolves when reads can be served, which requires the chain and the committed end offset. */
  opened(): Promise<void> {
    const refusal = this.#loaded === undefined ? this.#log.refusal() : undefined;
    if (refusal !== undefined) return Promise.reject(refusal);
    this.#loaded ??= this.#load();
    return this.#loaded;
  }

  /**
   * Takes ownership unless this process has it already.
   * @param expectsAppend whether a segment will be opened next, whose row can then share the commit
   * @throws the error that makes the shard unavailable
   */
  async own(expectsAppend = false): Promise<void> {
    this.#expectsAppend ||= expectsAppend;
    await this.opened();
    if (!this.#state.is('idle')) return;
    // appends that arrived meanwhile continue, or trigger their own attempt
    await this.#acquire().finally(() => this.#dispatcher.pump());
  }

  /** Like {@link own}, but abandons any data that cannot be recovered. */
  async ownWithLosses(): Promise<void> {
    this.#acceptLoss = true;
    this.#retryAt = 0;
    try {
      await this.own();
    } finally {
      this.#acceptLoss = false;
    }
  }

  /** Makes the next open reload the chain from Meta. */
  reset(): void {
    this.#state.enter('new');
    this.#loaded = undefined;
    this.#state.openedEnd = undefined;
  }

  /** Advances to a phase in which the waiting appends can be served. */
  wakeUp(): void {
    if (this.#state.is('new')) {
      this.opened().catch(() => {}); // the waiting appends get the error
    } else if (this.#state.is('idle')) {
      this.#acquire().then(
        () => this.#dispatcher.afterSettlement(),
        (error: unknown) => this.#dispatcher.failAll(asStorageError(error, this.#log.where)),
      );
    } else if (this.#state.is('stopped')) {
      this.#dispatcher.failAll(
        this.#log.unavailable ?? new StorageError('CLOSED', 'the node is stopping', { where: this.#log.where }),
      );
    }
  }

  async #load(): Promise<void> {
    this.#state.enter('loading');
    try {
      const rows = await this.#log.store.load();
      const { head } = this.#log.store;
      this.#chain.reset([], head.logStart);
      this.#loadedEpoch ??= head.epoch;
      this.#log.recorder.loaded(rows, head);
      if (this.#state.is('stopped')) throw this.#log.unavailable;
      this.#state.enter('idle');
      // acquiring the shard updates the owner row, from which the other nodes report its epoch
      if (needsRecovery(this.#log.environment, rows) || this.#log.store.isOwnerRowBehind) await this.#acquire(rows);
      else this.#installRows(rows, head.logStart);
    } catch (error) {
      if (!this.#state.is('stopped')) this.#state.enter('new');
      this.#loaded = undefined;
      this.#dispatcher.failAll(asStorageError(error, this.#log.where));
      if (this.#log.environment.cluster !== undefined && isStorageError(error, 'NOT_OWNER'))
        this.#log.lostOwnership(error);
      throw error;
    }
    this.#state.openedEnd = this.#log.committed;
    this.#log.requestRound();
    this.#dispatcher.pump();
    this.#state.notifyChange();
  }

  /** Installs the rows as the whole chain. None of them is unsealed. */
  #installRows(rows: readonly SegmentRow[], logStart: number): void {
    this.#chain.reset(rows, logStart);
    this.#dispatcher.startFrom(Math.max(this.#log.logStart, this.#log.rows.at(-1)?.end ?? 0));
  }

  /** Takes a new epoch and seals what an earlier owner, or this one before it failed, left open. */
  async #acquire(found?: readonly SegmentRow[]): Promise<void> {
    this.#state.enter('acquiring');
    try {
      // the loaded rows stay with the caller until they are settled, so a retry starts from them again
      const taken = await takeOver(this.#log, found ?? [...this.#log.rows, ...this.#log.deleting], {
        epoch: this.#log.epoch + 1,
        logStart: this.#log.logStart,
        acceptLoss: this.#acceptLoss,
        next:
          this.#dispatcher.queue.hasWaiting || this.#expectsAppend
            ? instanceOf(this.#log.environment, this.#log.topic.settings.engine)
            : undefined,
      });
      this.#installRows(taken.rows, taken.logStart);
      this.#state.derived = taken.state;
      // keep the error that stopped the log: `Shards` uses it to decide whether to start a new log when the shard
      // returns to this node
      if (this.#state.is('stopped')) throw this.#log.unavailable;
      this.#log.unavailable = undefined;
      this.#backoff.reset();
      this.#state.enter('ready');
    } catch (error) {
      // a freshly loaded chain can be taken over by a retry, but one that was loaded earlier is now stale
      if (found === undefined && isStorageError(error, 'NOT_OWNER')) this.#log.lostOwnership(error);
      if (!this.#state.is('stopped')) this.#backOffAfterFailure(error);
      throw error;
    } finally {
      this.#log.waiters.wake();
      this.#state.notifyChange();
    }
  }

  #backOffAfterFailure(error: unknown): void {
    this.#state.enter('idle');
    this.#log.unavailable = asStorageError(error, this.#log.where);
    this.#retryAt = this.#log.environment.clock.monotonic() + this.#backoff.next();
    this.#log.environment.logger.error({ shard: this.#log.where, err: error }, 'the shard cannot be opened');
  }
}
