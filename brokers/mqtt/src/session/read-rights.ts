import { hasWildcard } from '@robustmq/broker-common/internal/topics';
import type { SessionPort } from './port.ts';
import { sharedParts } from './shared-filter.ts';

/**
 * A wildcard subscription is always accepted, and its messages are checked one by one. A member of a shared
 * subscription has to be allowed everything that its filter matches: a message that it dropped would be lost to the
 * whole group.
 */
export function maySubscribe(port: Pick<SessionPort, 'authorize' | 'authorizeShared'>, written: string): boolean {
  const { name, filter = written } = sharedParts(written);
  if (name === undefined) return hasWildcard(filter) || port.authorize('read', filter);
  return port.authorize('read', filter) && (port.authorizeShared?.(filter) ?? true);
}
