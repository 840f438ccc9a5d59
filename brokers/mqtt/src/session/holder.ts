import { ANONYMOUS } from '@robustmq/broker-common/internal/topics';
import type { Principal } from '@robustmq/core';
import type { StoredFilter, StoredSession } from './records.ts';

/** Whoever has a client id, and what they lose if another user takes it. */
export interface Holder {
  /** Undefined if the session has no owner. */
  readonly principal: Principal | undefined;
  readonly filters: readonly string[];
  readonly willTopic: string | undefined;
  readonly isConnected?: boolean;
}

/** Other nodes do not know the subscriptions of a clean session, so it counts as reading all that its user may. */
export const CLEAN_SESSION_FILTERS: readonly string[] = ['#'];

export function storedHolder(clientId: string, session: StoredSession, more: Iterable<StoredFilter> = []): Holder {
  // a role applies only to a login that is not a stored user, and a session without one counts as a writer's
  const { user, login = { role: 'write' }, isBrief, filters, will } = session;
  return {
    principal: user === undefined ? undefined : { name: user, tenant: ANONYMOUS.tenant, clientId, ...login },
    filters: isBrief ? CLEAN_SESSION_FILTERS : [...filters, ...more].map(({ filter }) => filter),
    willTopic: will?.topic,
    isConnected: session.away === undefined,
  };
}

/** `null` for an anonymous client. A certificate or a token may be named "anonymous" too, but has a role. */
export function userOf({ name, role }: Principal): string | null {
  return name === ANONYMOUS.name && role === undefined ? null : name;
}
