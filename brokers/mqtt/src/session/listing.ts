/** Lists sessions and subscriptions for operators. */
import type { SessionInfo, SessionQuery, Subscriptions } from '@robustmq/core';
import type { Sessions } from './sessions.ts';

const MAX_FILTERS = 20;
const MAX_FILTER_LENGTH = 256;

export function listSessions(sessions: Sessions, { most, search }: SessionQuery): SessionInfo[] {
  const found: SessionInfo[] = [];
  for (const clientId of sessions.kept(search)) {
    const session = sessions.get(clientId);
    if (session === undefined || found.length === most) break;
    const filters = [...session.filters, ...(sessions.extras(clientId)?.filters.values() ?? [])].map(
      (one) => one.filter,
    );
    found.push({
      clientId,
      ...(session.away !== undefined && { awaySince: session.away }),
      expiryMs: session.expiry * 1000,
      subscriptions: shownSubscriptions(filters.length, filters),
    });
  }
  return found;
}

export function shownSubscriptions(count: number, ...lists: Iterable<string>[]): Subscriptions {
  const filters: string[] = [];
  for (const list of lists)
    for (const filter of list) {
      if (filters.length === MAX_FILTERS) break;
      filters.push(filter.length > MAX_FILTER_LENGTH ? `${filter.slice(0, MAX_FILTER_LENGTH)}…` : filter);
    }
  return { count, filters };
}
