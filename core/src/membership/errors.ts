import { StorageError } from '../runtime/errors.ts';
import { FIRST_DISPOSABLE_ID } from './disposable-rows.ts';
import type { OwnerRow } from './rows.ts';

export function notOwner(where: string, owner: number | OwnerRow | undefined): StorageError {
  if (owner === undefined) return new StorageError('NOT_OWNER', 'no node owns the shard yet', { where });
  if (typeof owner === 'number') return new StorageError('NOT_OWNER', `node ${owner} owns the shard`, { where });
  return new StorageError('NOT_OWNER', `node ${owner.node} owns the shard`, { where, owner });
}

/** The data is on the disk of one node, and that node is down. */
export function nodeDown(where: string, node: number): StorageError {
  return new StorageError('NODE_DOWN', `only node ${node} has it`, {
    where,
    hint: `Start node ${node} again; if its disk is gone for good: robust-server cluster remove ${node}`,
  });
}

/** The shard's owner is down. Another node may take the shard over shortly. */
export function ownerDown(where: string, node: number): StorageError {
  const remedy =
    node >= FIRST_DISPOSABLE_ID
      ? 'start a broker'
      : `start node ${node}; if its disk is gone for good: robust-server cluster remove ${node}`;
  return new StorageError('NODE_DOWN', `its owner, node ${node}, is down`, {
    where,
    hint: `Try again. If the error persists, ${remedy}`,
  });
}

/** This node is cut off from Meta, and the shard's owner may have changed since. */
export function ownerUnknown(where: string): StorageError {
  return new StorageError('NOT_OWNER', 'this node is cut off from its cluster and does not know the owner', {
    where,
    hint: 'Ask another node',
  });
}

/** The data was on the disk of a node that has been removed. */
export function lostWithNodeError(where: string, node: number): StorageError {
  return new StorageError('SEGMENT_LOST', `only node ${node} had it, which was removed from the cluster`, {
    where,
    hint: 'Serve the rest: robust-server topic recover TOPIC --accept-loss',
  });
}
