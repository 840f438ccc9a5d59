import type { EngineReplication, SegmentReplicas } from '@robustmq/core';
import type { Members } from './members.ts';
import { isAmong, type Member } from './placement.ts';
import type { KnownSegment, SegmentRows } from './segment-rows.ts';
import { type JournalSettings, replicasOf, writeQuorumOf } from './settings.ts';

export interface ReplicationOptions {
  readonly settings: Pick<JournalSettings, 'replicas' | 'quorum'>;
  readonly rows: SegmentRows;
  readonly members: Members;
  probeDisk(): Promise<void>;
}

/** What core needs to know before it lets an operator stop or remove a node. */
export function describeReplication({ settings, rows, members, probeDisk }: ReplicationOptions): EngineReplication {
  return {
    async *segments(configs) {
      for await (const page of rows.pages()) {
        // Read the disks after the rows, so that a disk that a row references is missing only if it is really gone.
        const disks = await members.refresh();
        for (const known of page) {
          const config = configs.of(known.id);
          yield replicasIn(known, disks, config === undefined ? known.row.wanted : replicasOf(settings, config));
        }
      }
    },
    writeQuorum: (config, nodes) => writeQuorumOf(settings, config, nodes),
    replicas: (config) => replicasOf(settings, config),
    probeDisk,
  };
}

function replicasIn({ id, row }: KnownSegment, disks: readonly Member[], wanted: number): SegmentReplicas {
  const holders = disks.filter((disk) => isAmong(disk, row.replicas));
  return {
    id,
    nodes: holders.map(({ node }) => node),
    unverified: holders.flatMap(({ node, isUnverified }) => (isUnverified === true ? node : [])),
    wanted,
    // any set of `minimum` replicas of an open segment includes one that has synced the last acknowledged append
    ...(row.state === 'SEALED'
      ? { minimum: 1 }
      : { minimum: row.replicas.length - row.quorum + 1, writeQuorum: row.quorum }),
  };
}
