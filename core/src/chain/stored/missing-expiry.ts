/** Release 0.1.3 did not record in a head by which settings the shard's records expire. */
import { type HeadRow, NEW_HEAD } from '../chain.ts';

/** Such a shard must be taken over once. Otherwise it could not tell that its retention has been lowered. */
export function lacksExpiry({ expiry, nextSeq }: HeadRow): boolean {
  return expiry === undefined && nextSeq > NEW_HEAD.nextSeq;
}
