import type { Authorizer, Clock, Counter, Logger, Random, Shard, StorageAdapter } from '@robustmq/core';
import type { DelayedCommand } from './delayed-machine.ts';

/**
 * The context of the background jobs of one shard of `__later`. The jobs end with the loaded state, and never send
 * commands to a reloaded one.
 */
export interface ShardPort {
  readonly shard: Shard;
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly authorizer: Authorizer | undefined;
  readonly dropped: Counter;
  /** Aborted when the state is discarded. */
  readonly signal: AbortSignal;
  /** Resolves when the machine has accepted the command, or never will. Never rejects. */
  run(command: DelayedCommand): Promise<void>;
}
