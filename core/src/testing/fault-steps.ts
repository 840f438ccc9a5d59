import {
  ERRORS,
  type FaultCode,
  type FaultOperation,
  type FaultStep,
  MODIFYING_OPERATIONS,
  OPERATIONS,
} from './fault-operations.ts';

/** `durable` covers syncs, and writes to files that were opened with O_DSYNC. */
export type StepKind = FaultOperation | 'durable';

export interface StepFault {
  /**
   * - `error`: fails without effect.
   * - `short`: a write stores half of its bytes, then fails.
   * - `lost`: takes effect, but returns an error.
   * - `forgotten`: a sync fails and the unsynced data disappears from the file, as after a failed write-back. Later
   *   syncs succeed.
   * - `held`: does not start until the plan is released.
   * - `late`: takes effect, but does not return until the plan is released.
   */
  readonly how: 'error' | 'short' | 'lost' | 'forgotten' | 'held' | 'late';
  /** EIO by default. */
  readonly code?: FaultCode;
  /** Only steps of these kinds count. By default, all modifying operations. */
  readonly of?: readonly StepKind[];
  /** Repeats the fault at this interval of steps. */
  readonly every?: number;
  /** The maximum delay for `held` and `late`. By default, until `release`. */
  readonly forMs?: number;
}

/**
 * Counts modifying steps across all threads that share the memory, and selects the one that fails. Memory layout: a
 * counter per operation, the counter of durable steps, then the fault.
 */
export class FaultSteps {
  readonly #ints: Int32Array;

  constructor(ints: Int32Array) {
    this.#ints = ints;
  }

  count(kind?: StepKind): number {
    if (kind !== undefined) return Atomics.load(this.#ints, counterIndex(kind));
    return MODIFYING_OPERATIONS.reduce((sum, operation) => sum + Atomics.load(this.#ints, counterIndex(operation)), 0);
  }

  arm(nth: number, { how, code = 'EIO', of = MODIFYING_OPERATIONS, every = 0, forMs }: StepFault): () => number {
    if (!(nth >= 1)) throw new Error(`step ${nth} is invalid: the next step is 1`);
    Atomics.store(this.#ints, MODE, 0);
    Atomics.store(this.#ints, CODE, ERRORS.indexOf(code));
    Atomics.store(
      this.#ints,
      KINDS,
      of.reduce((bits, kind) => bits | (1 << counterIndex(kind)), 0),
    );
    Atomics.store(this.#ints, EVERY, every);
    Atomics.store(this.#ints, FOR_MS, forMs ?? 0);
    Atomics.store(this.#ints, HITS, 0);
    Atomics.store(this.#ints, STEPS_LEFT, nth);
    Atomics.store(this.#ints, MODE, FAULT_MODES.indexOf(how) + 1);
    return () => Atomics.load(this.#ints, HITS);
  }

  disarm(): void {
    Atomics.store(this.#ints, MODE, 0);
  }

  /** True if unsynced writes must be tracked, since a sync may have to discard them. */
  get discardsUnsynced(): boolean {
    return Atomics.load(this.#ints, MODE) === FAULT_MODES.indexOf('forgotten') + 1;
  }

  /** Counts the step. @returns the fault to inject, if any */
  next({ operation, synced = false }: FaultStep): Omit<Required<StepFault>, 'of' | 'every'> | undefined {
    const durable = synced || operation === 'sync' || operation === 'syncDirectory';
    Atomics.add(this.#ints, counterIndex(operation), 1);
    if (durable) Atomics.add(this.#ints, counterIndex('durable'), 1);
    const how = FAULT_MODES[Atomics.load(this.#ints, MODE) - 1];
    if (how === undefined) return undefined;
    const kinds = (1 << counterIndex(operation)) | (durable ? 1 << counterIndex('durable') : 0);
    if ((Atomics.load(this.#ints, KINDS) & kinds) === 0) return undefined;
    // a single atomic operation: with two, another thread's step could slip through between them
    const beyond = 1 - Atomics.sub(this.#ints, STEPS_LEFT, 1);
    const every = Atomics.load(this.#ints, EVERY);
    if (beyond < 0 || (every > 0 ? beyond % every : beyond) !== 0) return undefined;
    Atomics.add(this.#ints, HITS, 1);
    const forMs = Atomics.load(this.#ints, FOR_MS);
    return { how, code: ERRORS[Atomics.load(this.#ints, CODE)] ?? 'EIO', forMs: forMs === 0 ? FOREVER : forMs };
  }
}

const FOREVER = Number.POSITIVE_INFINITY;
const FAULT_MODES = ['error', 'short', 'lost', 'forgotten', 'held', 'late'] as const;

// Indexes into the shared ints.
const DURABLE = OPERATIONS.length;
const MODE = 16;
const CODE = 17;
const KINDS = 18;
const EVERY = 19;
const FOR_MS = 20;
const HITS = 21;
const STEPS_LEFT = 22;
export const STEP_INTS = 23;

function counterIndex(kind: StepKind): number {
  return kind === 'durable' ? DURABLE : OPERATIONS.indexOf(kind);
}
