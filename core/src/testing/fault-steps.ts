import {
  CHANGES,
  ERRORS,
  type FaultCode,
  type FaultOperation,
  type FaultStep,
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
   * - `held`: does not start until the gate opens.
   * - `late`: takes effect, but does not return until the gate opens.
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
    if (kind !== undefined) return Atomics.load(this.#ints, place(kind));
    return CHANGES.reduce((sum, operation) => sum + Atomics.load(this.#ints, place(operation)), 0);
  }

  arm(nth: number, { how, code = 'EIO', of = CHANGES, every = 0, forMs }: StepFault): () => number {
    if (!(nth >= 1)) throw new Error(`step ${nth} is invalid: the next step is 1`);
    Atomics.store(this.#ints, HOW, 0);
    Atomics.store(this.#ints, CODE, ERRORS.indexOf(code));
    Atomics.store(
      this.#ints,
      OF,
      of.reduce((bits, kind) => bits | (1 << place(kind)), 0),
    );
    Atomics.store(this.#ints, EVERY, every);
    Atomics.store(this.#ints, FOR_MS, forMs ?? 0);
    Atomics.store(this.#ints, HITS, 0);
    Atomics.store(this.#ints, LEFT, nth);
    Atomics.store(this.#ints, HOW, HOWS.indexOf(how) + 1);
    return () => Atomics.load(this.#ints, HITS);
  }

  disarm(): void {
    Atomics.store(this.#ints, HOW, 0);
  }

  /** True if unsynced writes must be tracked, since a sync may have to discard them. */
  get forgets(): boolean {
    return Atomics.load(this.#ints, HOW) === HOWS.indexOf('forgotten') + 1;
  }

  /** Counts the step. @returns the fault to inject, if any */
  next({ operation, synced = false }: FaultStep): Omit<Required<StepFault>, 'of' | 'every'> | undefined {
    const durable = synced || operation === 'sync' || operation === 'syncDirectory';
    Atomics.add(this.#ints, place(operation), 1);
    if (durable) Atomics.add(this.#ints, place('durable'), 1);
    const how = HOWS[Atomics.load(this.#ints, HOW) - 1];
    if (how === undefined) return undefined;
    const kinds = (1 << place(operation)) | (durable ? 1 << place('durable') : 0);
    if ((Atomics.load(this.#ints, OF) & kinds) === 0) return undefined;
    // a single atomic operation: with two, another thread's step could slip through between them
    const beyond = 1 - Atomics.sub(this.#ints, LEFT, 1);
    const every = Atomics.load(this.#ints, EVERY);
    if (beyond < 0 || (every > 0 ? beyond % every : beyond) !== 0) return undefined;
    Atomics.add(this.#ints, HITS, 1);
    const forMs = Atomics.load(this.#ints, FOR_MS);
    return { how, code: ERRORS[Atomics.load(this.#ints, CODE)] ?? 'EIO', forMs: forMs === 0 ? FOREVER : forMs };
  }
}

const FOREVER = Number.POSITIVE_INFINITY;
const HOWS = ['error', 'short', 'lost', 'forgotten', 'held', 'late'] as const;

// Indexes into the shared ints.
const DURABLE = OPERATIONS.length;
const HOW = 16;
const CODE = 17;
const OF = 18;
const EVERY = 19;
const FOR_MS = 20;
const HITS = 21;
const LEFT = 22;
export const STEP_INTS = 23;

function place(kind: StepKind): number {
  return kind === 'durable' ? DURABLE : OPERATIONS.indexOf(kind);
}
