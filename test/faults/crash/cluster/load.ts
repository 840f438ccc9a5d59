import type { FaultSteps } from '../../../support/fault-runner.ts';

/** A running load on three nodes. */
export interface ClusterLoad extends Omit<FaultSteps, 'faults'> {
  /** Settles before the last fault only if the load has failed. */
  readonly failure?: Promise<unknown>;
  /** Ends the load, and returns the violations that it saw. */
  finish(): Promise<readonly unknown[]>;
}

export const INTERNAL_SHARDS = 16;
