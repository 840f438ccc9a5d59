/**
 * The rows that this engine stores in Meta. Meta is the source of truth: replicas store whatever they are sent, and a
 * segment's row says which replicas count.
 *
 *     ensemble        identifies the instance's set of disks
 *     node/<node>     a node's disk; deleted once the node is removed. Nodes that are only brokers have none
 *     segment/<id>    a segment
 *     fold/<copy>     core's latest checkpoint of an open segment; deleted when the segment is sealed or deleted
 */

import type { NodeTraits, SegmentCheckpoint } from '@robustmq/core';
import { traitsOf } from '@robustmq/core/internal/broker';
import { type RowCodec, rowCodec } from '@robustmq/core/internal/meta';

export interface EnsembleRow {
  readonly id: string;
}

export const ENSEMBLE_KEY = 'ensemble';
export const NODE_PREFIX = 'node/';
export const SEGMENT_PREFIX = 'segment/';
export const CHECKPOINT_PREFIX = 'fold/';

/** A node's disk. A wiped or replaced disk gets a new storage id. */
export interface Disk {
  readonly node: number;
  readonly storage: string;
}

export interface SegmentRow {
  /**
   * The segment's name on the replicas. It is unique per creation, so leftovers of an earlier segment with the same id
   * are ignored.
   */
  readonly copy: string;
  /** RECOVERING: the writer is being fenced, and may not know it yet. */
  readonly state: 'OPEN' | 'RECOVERING' | 'SEALED';
  readonly base: number;
  /** The end offset, or -1 until the segment is sealed. */
  readonly end: number;
  /** The highest core epoch that has created or recovered the segment. */
  readonly epoch: number;
  /** Grows with each takeover. Replicas are fenced with it. */
  readonly term: number;
  /** While open, the disks that take part in writing. Once sealed, the disks that have a complete copy. */
  readonly replicas: readonly Disk[];
  /** Number of replicas that must sync an append before it is acknowledged. */
  readonly quorum: number;
  /** Target number of copies, unless the topic's settings have changed since. */
  readonly wanted: number;
  /** Sealed at the end of the surviving data after an operator accepted the loss. More may have been acknowledged. */
  readonly mayBeShort?: boolean;
  /** Set for a segment that was ingested whole. */
  readonly ingest?: { readonly uid: string; readonly bytes: number; readonly crc: number };
}

export const ensembleCodec: RowCodec<EnsembleRow> = rowCodec('E', 1, ({ id }) => {
  if (typeof id !== 'string') throw new Error('id is not a string');
  return { id };
});

/** Includes the node's traits (roles and location), because the cluster learns them only after the disk is in use. */
export interface DiskRow extends Disk, NodeTraits {
  /** The disk was restored from a backup, and may lack data that segment rows say it has. */
  readonly isUnverified?: boolean;
}

export const diskCodec: RowCodec<DiskRow> = rowCodec('D', 1, (json) => ({
  ...traitsOf(json),
  ...parseDisk(json),
  ...(json.isUnverified === true && { isUnverified: true }),
}));

export const segmentCodec: RowCodec<SegmentRow> = rowCodec('J', 1, (json) => {
  const { copy, state, replicas } = json;
  if (typeof copy !== 'string') throw new Error('copy is not a string');
  if (state !== 'OPEN' && state !== 'RECOVERING' && state !== 'SEALED') throw new Error(`state is ${state}`);
  for (const key of ['base', 'end', 'epoch', 'term', 'quorum', 'wanted'])
    if (!Number.isSafeInteger(json[key])) throw new Error(`${key} is not an integer`);
  if (!Array.isArray(replicas) || replicas.length === 0) throw new Error('there are no replicas');
  for (const one of replicas) parseDisk(one as Record<string, unknown>);
  return json as unknown as SegmentRow; // every field was validated
});

export const checkpointCodec: RowCodec<SegmentCheckpoint> = {
  encode: ({ at, state }) => storedCheckpointCodec.encode({ at, state: Buffer.from(state).toString('base64') }),
  decode: (value, key) => {
    const { at, state } = storedCheckpointCodec.decode(value, key);
    return { at, state: Buffer.from(state, 'base64') };
  },
};

const storedCheckpointCodec: RowCodec<{ readonly at: number; readonly state: string }> = rowCodec(
  'C',
  1,
  ({ at, state }) => {
    if (typeof at !== 'number' || typeof state !== 'string')
      throw new Error('a checkpoint must have an offset and a state');
    return { at, state };
  },
);

function parseDisk({ node, storage }: Record<string, unknown>): Disk {
  if (typeof node !== 'number' || typeof storage !== 'string')
    throw new Error('a disk must have a node and a storage id');
  return { node, storage };
}

export function isSameDisk(a: Disk, b: Disk): boolean {
  return a.node === b.node && a.storage === b.storage;
}
