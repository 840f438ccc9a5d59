import { instanceAt, isOpeningHere, offsetsIfOpen } from '../shard/read/peek.ts';
import type { Shard } from '../shard.ts';
import { RoutedShard } from './routed-shard.ts';

/** What a shard's owner knows without waiting for a store. */
export interface OwnerPeek {
  /** The instance that a read from the offset would wait for. */
  readonly instance: string;
  /** Set while the owner is opening the shard. Only the records that are yet to be appended have this epoch or more. */
  readonly nextEpoch?: number | undefined;
  /** The last stable offset of an open shard, also if its topic is deleted. */
  readonly end?: number | undefined;
}

type PeerShard = Shard & { peek?(from: number): Promise<OwnerPeek> };

/** Resolves to `undefined` if the call fails. */
export async function peekAtOwner(shard: Shard, from = 0): Promise<OwnerPeek | undefined> {
  try {
    const owned: PeerShard = (shard instanceof RoutedShard ? shard.there : undefined) ?? shard;
    if (owned.peek !== undefined) return await owned.peek(from);
    const epoch = isOpeningHere(owned) ? owned.loadedEpoch : undefined;
    const nextEpoch = epoch === undefined ? undefined : epoch + 1;
    return { instance: instanceAt(owned, from), nextEpoch, end: offsetsIfOpen(owned)?.lastStable };
  } catch {
    return undefined;
  }
}

export function isRemote(shard: Shard): boolean {
  return shard instanceof RoutedShard && shard.owner !== shard.log.environment.nodeId;
}
