/**
 * What this engine keeps in its part of Meta. Meta is the truth: replicas hold what they are sent, and the row of a segment says which of them count.
 *
 *     ensemble        names all disks of the instance together
 *     node/<node>     the disk that a node has
 *     segment/<id>    a segment
 *     fold/<copy>     core's newest checkpoint of an open segment; it goes in the commit that seals or deletes the segment
 */
import { type NodeTraits, type RowCodec, rowCodec, type SegmentCheckpoint, traitsOf } from '@robustmq/core';

export interface EnsembleRow {
  readonly id: string;
}

export const ENSEMBLE_KEY = 'ensemble';
export const NODE_PREFIX = 'node/';
export const SEGMENT_PREFIX = 'segment/';
export const CHECKPOINT_PREFIX = 'fold/';

/** The disk of a node: one that was wiped or replaced has another storage id. */
export interface Disk {
  readonly node: number;
  readonly storage: string;
}

export interface SegmentRow {
  /** As replicas know it: another name for each segment that is ever made, so that nothing of an earlier one of this id counts. */
  readonly copy: string;
  /** RECOVERING: its writer is being fenced, whatever that one believes. */
  readonly state: 'OPEN' | 'RECOVERING' | 'SEALED';
  readonly base: number;
  /** -1 until it is sealed. */
  readonly end: number;
  /** Core's: the highest that has created or recovered it. */
  readonly epoch: number;
  /** Grows with each takeover. Replicas are fenced with it. */
  readonly term: number;
  /** While it is written, those that have a part in it; once it is sealed, those that have all of it. */
  readonly replicas: readonly Disk[];
  /** What is acknowledged so many of the replicas have synced. */
  readonly quorum: number;
  /** How many copies there should be, unless its topic says otherwise by now. */
  readonly wanted: number;
  /** Sealed at what was left when an operator accepted the loss: more may have been acknowledged. */
  readonly mayBeShort?: boolean;
  /** Of a segment that came whole. */
  readonly ingest?: { readonly uid: string; readonly bytes: number; readonly crc: number };
}

export const ensembleCodec: RowCodec<EnsembleRow> = rowCodec('E', 1, ({ id }) => {
  if (typeof id !== 'string') throw new Error('id is not a text');
  return { id };
});

/** With the traits of its node, which the cluster learns only after the disk is in use. */
export interface DiskRow extends Disk, NodeTraits {
  /** It was restored from a backup, and may lack what the rows of segments say it has. */
  readonly isUnverified?: boolean;
}

export const diskCodec: RowCodec<DiskRow> = rowCodec('D', 1, (json) => ({
  ...traitsOf(json),
  ...disk(json),
  ...(json.isUnverified === true && { isUnverified: true }),
}));

export const segmentCodec: RowCodec<SegmentRow> = rowCodec('J', 1, (json) => {
  const { copy, state, replicas } = json;
  if (typeof copy !== 'string') throw new Error('copy is not a text');
  if (state !== 'OPEN' && state !== 'RECOVERING' && state !== 'SEALED') throw new Error(`state is ${state}`);
  for (const key of ['base', 'end', 'epoch', 'term', 'quorum', 'wanted'])
    if (!Number.isSafeInteger(json[key])) throw new Error(`${key} is not a whole number`);
  if (!Array.isArray(replicas) || replicas.length === 0) throw new Error('there are no replicas');
  for (const one of replicas) disk(one as Record<string, unknown>);
  return json as unknown as SegmentRow; // every field was looked at
});

export const checkpointCodec: RowCodec<SegmentCheckpoint> = {
  encode: ({ at, state }) => stored.encode({ at, state: Buffer.from(state).toString('base64') }),
  decode: (value, key) => {
    const { at, state } = stored.decode(value, key);
    return { at, state: Buffer.from(state, 'base64') };
  },
};

const stored: RowCodec<{ readonly at: number; readonly state: string }> = rowCodec('C', 1, ({ at, state }) => {
  if (typeof at !== 'number' || typeof state !== 'string') throw new Error('a checkpoint has an offset and a state');
  return { at, state };
});

function disk({ node, storage }: Record<string, unknown>): Disk {
  if (typeof node !== 'number' || typeof storage !== 'string') throw new Error('a disk has a node and a storage id');
  return { node, storage };
}

export function isSame(a: Disk, b: Disk): boolean {
  return a.node === b.node && a.storage === b.storage;
}
