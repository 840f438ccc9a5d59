import type { EngineReplication, SegmentReplicas } from '@robustmq/core';
import type { Members } from './members.ts';
import { isAmong, type Member } from './placement.ts';
import type { SegmentRow } from './rows.ts';
import type { KnownSegment, SegmentRows } from './segment-rows.ts';
import { type JournalSettings, replicasOf, wantedReplicas, writeQuorumOf } from './settings.ts';

export interface ReplicationOptions {
  readonly settings: Pick<JournalSettings, 'replicas' | 'quorum'>;
  readonly rows: SegmentRows;
  readonly members: Members;
  readonly census: NonNullable<EngineReplication['census']>;
  probeDisk(): Promise<void>;
}

/** What core needs to know before it lets an operator stop or remove a node. */
export function describeReplication(options: ReplicationOptions): EngineReplication {
  const { settings, rows, members, census, probeDisk } = options;
  return {
    async *segments(configs) {
      for await (const page of rows.pages()) {
        // Read the disks after the rows, so that a disk that a row references is missing only if it is really gone.
        const disks = await members.refresh();
        for (const known of page.segments)
          yield replicasIn(known, disks, wantedReplicas(settings, configs.of(known.id), known.row));
      }
    },
    writeQuorum: (config, nodes) => writeQuorumOf(settings, config, nodes),
    replicas: (config) => replicasOf(settings, config),
    census,
    probeDisk,
    diskUse: () => members.spaces,
  };
}

/** See `SegmentReplicas.minimum`. */
export function minimumReplicas({
  state,
  replicas,
  quorum,
}: Pick<SegmentRow, 'state' | 'replicas' | 'quorum'>): number {
  // any set of this many replicas of an open segment includes one that has synced the last acknowledged append
  return state === 'SEALED' ? 1 : replicas.length - quorum + 1;
}

function replicasIn({ id, row }: KnownSegment, disks: readonly Member[], wanted: number): SegmentReplicas {
  const holders = disks.filter((disk) => isAmong(disk, row.replicas));
  return {
    id,
    nodes: holders.map(({ node }) => node),
    unverified: holders.flatMap(({ node, isUnverified }) => (isUnverified === true ? node : [])),
    wanted,
    minimum: minimumReplicas(row),
    ...(row.state !== 'SEALED' && { writeQuorum: row.quorum }),
  };
}
