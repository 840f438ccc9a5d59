/**
 * One shard's state, on the node that owns it:
 *
 *     loading -> serving -> (an append failed) -> loading ...
 *         any -> stopped
 *
 * There is no undo: state with changes that did not reach the log is discarded and reloaded.
 */
import {
  type Clock,
  type Counter,
  isStorageError,
  type Logger,
  RobustError,
  type Shard,
  type StorageAdapter,
  StorageError,
} from '@robustmq/core';
import { Backoff, Condition, settlesWithin } from '@robustmq/core/internal/runtime';
import { coordinatorLoadingError, whereOf } from './errors.ts';
import { load } from './load.ts';
import type { Machine, Publication, StateRecord, Step } from './machine.ts';
import { bytesOf, StepQueue } from './step-queue.ts';
import { type TargetNote, withNotes } from './target-notes.ts';
import { TransactionalPublisher } from './transactional-publisher.ts';

const FIRST_RETRY_MS = 50;
const MAX_RETRY_MS = 10_000;
/** Retry delay after an error that needs a repair, such as a corrupt log or refused credentials. */
const PERMANENT_ERROR_RETRY_MS = 20_000;
/** How long the first commands of an unused shard wait for Meta. */
const ACQUIRE_TIMEOUT_MS = 10_000;
/**
 * Limit on the records of a step that shares a transaction. All such steps and the transaction's {@link TargetNote}
 * records must fit in one batch.
 */
const MAX_SHARED_BYTES = 16 * 1024;

export interface ShardMachineOptions<State, Command, Out> {
  readonly storage: StorageAdapter;
  readonly machine: Machine<State, Command, Out>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly counters: { readonly steps: Counter; readonly appends: Counter; readonly loadedRecords: Counter };
  /** The time that is passed to machines. */
  now(): number;
  /** Does not throw. */
  deliver(out: Out, failure?: RobustError): void;
  /** `dueAt` may have changed. */
  rescheduled(dueAt: number): void;
}

interface ServingState<State, Out> {
  readonly state: State;
  readonly steps: StepQueue<Out>;
  readonly across: TransactionalPublisher<Out>;
}

export class ShardMachine<State, Command, Out> {
  readonly shard: Shard;
  readonly #options: ShardMachineOptions<State, Command, Out>;
  readonly #stop = new AbortController();
  #serving: ServingState<State, Out> | undefined;
  #dueAt = Number.POSITIVE_INFINITY;
  readonly #backoff = new Backoff(FIRST_RETRY_MS, MAX_RETRY_MS);
  readonly #loadEnded = new Condition();
  /** Whether the load failure has been logged. */
  #isFailureLogged = false;

  constructor(shard: Shard, options: ShardMachineOptions<State, Command, Out>) {
    this.shard = shard;
    this.#options = options;
    void this.#load();
  }

  get isLoading(): boolean {
    return this.#serving === undefined;
  }

  /** Resolves, in call order, when the machine accepts commands or has stopped. */
  get loaded(): Promise<void> {
    return this.isLoading && !this.#stop.signal.aborted ? this.#loadEnded.wait() : Promise.resolve();
  }

  /** When to call {@link tick} next. */
  get dueAt(): number {
    return this.#dueAt;
  }

  /**
   * Resolves when the steps accepted so far have been appended and delivered, or have failed. No more may be added
   * meanwhile.
   */
  async settle(): Promise<void> {
    const serving = this.#serving;
    await serving?.across.settle();
    await serving?.steps.settled;
  }

  /** @throws COORDINATOR_LOADING, BACKPRESSURE, BATCH_TOO_LARGE; any error from the machine */
  run(command: Command): void {
    const serving = this.#serving;
    if (serving === undefined) throw coordinatorLoadingError(this.shard);
    if (isFull(serving, this.#options.machine.targetsOf?.(command)))
      throw new StorageError('BACKPRESSURE', 'too many commands are waiting to be appended to the shard', {
        where: whereOf(this.shard),
      });
    const now = this.#options.now();
    this.#applyStep(serving, this.#options.machine.handle(serving.state, command, now), now);
  }

  tick(): void {
    const serving = this.#serving;
    if (serving === undefined || isFull(serving, this.#options.machine.targetsOf && [])) return;
    const now = this.#options.now();
    try {
      this.#applyStep(serving, this.#options.machine.tick(serving.state, now), now);
    } catch (error) {
      this.#discardAndReload(serving, error);
    }
  }

  /** Called when this node no longer owns the shard. All waiters receive `failure`. */
  stop(failure: RobustError): void {
    this.#stop.abort();
    this.#fail(failure);
    this.#loadEnded.notifyAll();
  }

  #applyStep(serving: ServingState<State, Out>, step: Step<Out>, now: number): void {
    const { machine, counters, rescheduled } = this.#options;
    counters.steps.value++;
    try {
      serving.steps.add(step, now);
      for (const record of step.records) machine.apply(serving.state, record);
      if (step.publish !== undefined) serving.across.add(step.publish);
      this.#dueAt = machine.due(serving.state);
    } catch (error) {
      this.#discardAndReload(serving, error);
      throw error;
    }
    rescheduled(this.#dueAt);
  }

  /**
   * Commits the steps of one transaction's publications as a single step, together with its {@link TargetNote} records.
   * @throws BATCH_TOO_LARGE; any error from the machine
   */
  #decide(
    serving: ServingState<State, Out>,
    publications: readonly Publication<Out>[],
    notes: readonly StateRecord[],
  ): Promise<void> {
    const { machine, counters, now, rescheduled } = this.#options;
    const nowMs = now();
    const records: StateRecord[] = [];
    const out: Out[] = [];
    for (const publication of publications) {
      counters.steps.value++;
      const step = publication.published(nowMs);
      checkSharedStepSize(step.records, this.shard);
      for (const record of step.records) machine.apply(serving.state, record);
      records.push(...step.records);
      out.push(...step.out);
      if (step.publish !== undefined) serving.across.add(step.publish);
    }
    const stored = store(serving, { records: [...records, ...notes], out }, nowMs);
    this.#dueAt = machine.due(serving.state);
    rescheduled(this.#dueAt);
    return stored;
  }

  #refuse(serving: ServingState<State, Out>, publication: Publication<Out>, error: RobustError): void {
    const now = this.#options.now();
    this.#applyStep(serving, publication.refused(error, now), now);
  }

  #discardAndReload(serving: ServingState<State, Out>, error: unknown): void {
    if (this.#serving !== serving) return;
    // a shard that moves or a node that stops needs no attention
    const level = isStorageError(error, 'NOT_OWNER', 'CLOSED') ? 'debug' : 'warn';
    this.#options.logger[level](
      { shard: whereOf(this.shard), err: error },
      'discarding and reloading coordinator state',
    );
    this.#fail(coordinatorLoadingError(this.shard, error));
    // an append in flight may still succeed, and the reload must include it
    void serving.steps.settled.then(() => this.#scheduleLoad(this.#backoff.next()));
  }

  #fail(failure: RobustError): void {
    const serving = this.#serving;
    if (serving === undefined) return;
    this.#serving = undefined;
    this.#dueAt = Number.POSITIVE_INFINITY;
    const { machine, now, deliver } = this.#options;
    for (const out of serving.steps.end()) deliver(out, failure);
    for (const publication of serving.across.end())
      for (const out of publication.refused(failure, now()).out) deliver(out, failure);
    for (const out of machine.owed(serving.state)) deliver(out, failure);
  }

  #scheduleLoad(delayMs: number): void {
    this.#options.clock.timer(delayMs, () => void this.#load());
  }

  async #load(): Promise<void> {
    const { signal } = this.#stop;
    if (signal.aborted) return;
    const { machine, clock, counters, now } = this.#options;
    try {
      const isUsed = machine.isShared === true || (await this.shard.offsets()).committed > 0;
      if (isUsed) await this.shard.own();
      const counted = (): void => void counters.loadedRecords.value++;
      const log = { shard: this.shard.index, end: 0 };
      const reached = (end: number): void => {
        log.end = end;
      };
      const machineWithNotes = withNotes(machine);
      const { state, notes } = isUsed
        ? await load(this.shard, machineWithNotes, { clock, signal, counted, reached })
        : machineWithNotes.create();
      if (signal.aborted) return;
      machine.loaded?.(state, now(), log);
      this.#serve(state, notes.values(), isUsed);
    } catch (error) {
      if (!signal.aborted) this.#loadFailed(error);
    }
  }

  #loadFailed(error: unknown): void {
    if (!this.#isFailureLogged && !isStorageError(error, 'CLOSED'))
      this.#options.logger.error({ shard: whereOf(this.shard), err: error }, 'cannot load coordinator state; retrying');
    this.#isFailureLogged = true;
    const isRetryable = (error instanceof RobustError && error.retryable) || isStorageError(error, 'IO_ERROR');
    const delayMs = this.#backoff.next();
    this.#scheduleLoad(isRetryable ? delayMs : PERMANENT_ERROR_RETRY_MS);
  }

  #serve(state: State, notes: Iterable<TargetNote>, isOwned: boolean): void {
    const { machine, clock, counters, now, deliver, rescheduled } = this.#options;
    const steps: StepQueue<Out> = new StepQueue({
      shard: this.shard,
      clock,
      own: async () => {
        if (!isOwned) await this.#acquireEmptyShard();
      },
      deliver,
      appended: () => {
        counters.appends.value++;
        this.#backoff.reset();
      },
      failed: (error) => this.#discardAndReload(serving, error),
    });
    const publisher: TransactionalPublisher<Out> = new TransactionalPublisher(
      {
        ...this.#options,
        store: (records) => store(serving, { records, out: [] }, now()),
        decide: (publications, records) => this.#decide(serving, publications, records),
        refuse: (publication, error) => this.#refuse(serving, publication, error),
        failed: (error) => this.#discardAndReload(serving, error),
      },
      notes,
    );
    const serving: ServingState<State, Out> = { state, steps, across: publisher };
    this.#dueAt = machine.due(state);
    this.#serving = serving;
    this.#isFailureLogged = false;
    rescheduled(this.#dueAt);
    this.#loadEnded.notifyAll();
  }

  /** An empty shard is acquired on first use. Acquiring it at startup would cost one Meta commit per shard. */
  async #acquireEmptyShard(): Promise<void> {
    const isOurs = await settlesWithin(this.#options.clock, ACQUIRE_TIMEOUT_MS, this.shard.own());
    if (!isOurs || (await this.shard.offsets()).committed > 0) throw coordinatorLoadingError(this.shard);
  }
}

function isFull(
  { steps, across: publisher }: ServingState<unknown, unknown>,
  targets: readonly Shard[] | undefined,
): boolean {
  return steps.isFull || publisher.isFull(targets);
}

/** Resolves when the step is durable. Never resolves if the state is discarded first. */
function store<Out>({ steps }: ServingState<unknown, Out>, step: Step<Out>, timestamp: number): Promise<void> {
  return new Promise((resolve) => steps.add(step, timestamp, resolve));
}

/** @throws BATCH_TOO_LARGE if the step's records might not fit in a batch shared with other steps */
function checkSharedStepSize(records: readonly StateRecord[], shard: Shard): void {
  const bytes = records.reduce((sum, record) => sum + bytesOf(record), 0);
  if (bytes > MAX_SHARED_BYTES)
    throw new StorageError(
      'BATCH_TOO_LARGE',
      `${bytes} bytes of records with a publication, the limit is ${MAX_SHARED_BYTES}`,
      {
        where: whereOf(shard),
      },
    );
}
