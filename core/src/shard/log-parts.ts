import type { StorageError } from '../runtime/errors.ts';
import type { CopyOptions, TransactionEnd } from '../shard.ts';
import type { ChainRows } from './chain-rows.ts';
import type { ShardEnvironment } from './environment.ts';
import type { LogState } from './log-state.ts';
import type { LogView } from './log-view.ts';
import type { WaitSet } from './read/waiter.ts';
import type { AppendEntry } from './write/append-entry.ts';
import type { Dispatcher } from './write/dispatcher.ts';

/** The internals that a log shares only with the classes that drive its phases. */
export interface LogParts {
  readonly log: PhaseHost;
  readonly state: LogState;
  readonly chain: ChainRows;
  readonly dispatcher: Dispatcher;
}

/** The view of a `ShardLog` for the classes that drive its phases. They also decide whether it is available. */
export interface PhaseHost extends LogView {
  unavailable: StorageError | undefined;
  readonly waiters: WaitSet;
  ownAndRecover(): Promise<void>;
  checkAdmission(): void;
  enqueue(entry: AppendEntry): void;
  endTransaction(end: TransactionEnd): Promise<void>;
  requestRound(): void;
  refusal(): StorageError | undefined;
  lostOwnership(error: unknown): void;
}

export interface LogEnvironment extends ShardEnvironment {
  /** Implements `Shard.copy`. */
  readonly Copier: new (
    parts: LogParts,
  ) => { copy(batches: readonly Uint8Array[], options: CopyOptions): Promise<void> };
}
