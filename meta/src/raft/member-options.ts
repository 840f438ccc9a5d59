import type { Clock, Logger, Random } from '@robustmq/core';
import type { DatedMarker } from '@robustmq/core/internal/runtime';
import type { RowsDirectory } from './copy.ts';
import type { PublishedCommit } from './entries.ts';
import type { MemberLog } from './member-log.ts';
import type { Report } from './peer-reports.ts';

/** The other members, as this one sees them. */
export interface Peers {
  /** @returns false if the message was dropped. It may be lost even if this returns true. */
  send(to: number, kind: 'raft' | 'propose', bytes: Uint8Array): boolean;
  /** Sends one part of a copy. */
  copy(to: number, part: Uint8Array): Promise<unknown>;
  /** Asks the leader to transfer leadership, through its `resign` method. */
  transfer(leader: number, to: number | undefined): Promise<unknown>;
  /** Calls `report` on another member. It must settle within seconds. */
  report(to: number): Promise<Report>;
}

export interface MemberOptions {
  readonly id: number;
  /** The session of this node's client, unique to the process. It starts with the node id and `-`. */
  readonly session: string;
  readonly directory: RowsDirectory;
  readonly log: MemberLog;
  readonly peers: Peers;
  /** Tells whether log and rows were restored from a backup. */
  readonly marker?: Pick<DatedMarker, 'isCopy' | 'distrust' | 'trust'> | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly tickMs?: number;
  /** How long a voter may be down before a learner takes its vote. Without it, voters are not replaced. */
  readonly replaceAfterMs?: number | undefined;
  committed(commits: readonly PublishedCommit[]): void;
  /** Called when the rows were replaced by a copy. Changes up to `revision` are not passed to `committed`. */
  skipped(revision: number): void;
  /** Called on a fatal error. The member must be closed and reopened. */
  failed(error: unknown): void;
}
