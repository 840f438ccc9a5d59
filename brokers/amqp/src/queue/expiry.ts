import { periodOf } from '../model/ttl-history.ts';
import type { Item } from './ready-list.ts';
import { NEVER } from './rules.ts';
import type { QueueSpec } from './spec.ts';

/** The wall time at which a message expires, by its own TTL or by the one that its queue had when it was enqueued. */
export function expiryOf({ identity, rules }: QueueSpec, { listIndex, offset, timestamp, expiresAt }: Item): number {
  if (identity.node !== undefined || timestamp < 0) return expiresAt;
  const period = identity.ttlHistory && periodOf(identity.ttlHistory, listIndex, offset, timestamp);
  return Math.min(expiresAt, timestamp + (period === undefined ? rules.messageTtlMs : (period.ttlMs ?? NEVER)));
}
