import type { Status } from '@robustmq/raft-core';

export interface MemberStatus extends Omit<Status, 'progress'> {
  readonly id: number;
  /** How long there has been no leader. */
  readonly silentMs: number;
  /** Voters that have answered in the last seconds, the reporting member included. */
  readonly votersUp?: number;
  /**
   * Entries that are known to be committed, and that this member has not applied. Absent on a node without the role
   * meta.
   */
  readonly lagEntries?: number;
  readonly members: readonly {
    readonly id: number;
    readonly address: string | undefined;
    readonly isVoter: boolean;
    /** How many entries this member lags by, and whether it responds, as seen by the leader. */
    readonly lag?: number;
    readonly isActive?: boolean;
  }[];
}
