import type { EngineHealth } from '../engine.ts';
import type { StorageError } from '../runtime/errors.ts';
import type { Problem } from '../runtime/problem.ts';

/** For `/readyz` and `status`. */
export interface StorageStatus {
  readonly ready: boolean;
  /** What is wrong, for an operator: empty when all is well. */
  readonly problems: readonly StorageProblem[];
  /** Issues that need attention, although every topic is served. */
  readonly warnings?: readonly StorageProblem[];
  /** Further warnings, whose codes are not a fixed list. */
  readonly notices?: readonly Problem[];
  readonly engines: readonly { readonly instance: string; readonly use: string; readonly health: EngineHealth }[];
  readonly loops: readonly { readonly name: string; readonly lastProgressMs: number; readonly healthy: boolean }[];
}

export interface StorageProblem extends Problem {
  readonly code:
    | StorageError['code']
    | 'ENGINE_UNHEALTHY'
    | 'LOOP_STUCK'
    | 'MAINTENANCE_BEHIND'
    | 'ARCHIVE_OVERDUE'
    | 'CLOCKS_DIFFER'
    | 'RULES_DIFFER'
    | 'ROLE_MISSING'
    | 'NODE_IMPAIRED'
    | 'NO_REDUNDANCY'
    | 'VOTER_DOWN'
    | 'REJOIN_BLOCKED'
    | 'NODE_RESTORING'
    | 'TOO_FEW_MACHINES'
    | 'TOO_MANY_NODES'
    | 'TOO_MANY_SHARDS';
}
