import type { Facts } from '../check.ts';
import type { Settings } from '../settings.ts';
import type { Task } from './stages.ts';

/** The parent sends one `Begin`, followed by tasks. */
export type ToChild = Begin | Task;

export interface Begin {
  /** URL of the engine's module. */
  readonly url: string;
  readonly config: Settings;
  readonly seed: number;
  readonly timeoutMs: number | undefined;
}

/** A child's answer to a task. */
export interface Outcome {
  readonly result: 'passed' | 'failed' | 'not claimed';
  readonly isInconclusive: boolean;
  /** The reason, if the check could not be tested. */
  readonly notTested: string | undefined;
  readonly facts: Facts;
  /** The error and its causes. */
  readonly seen: readonly SerializedFailure[];
  /** The seed that reproduces the failure. */
  readonly seed: number;
}

/** An error, serialized for sending between processes. */
export interface SerializedFailure {
  readonly message: string;
  readonly stack: string;
}
