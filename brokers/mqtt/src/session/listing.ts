/** Lists and describes sessions and subscriptions for operators. */

import { FirstKeys } from '@robustmq/broker-common/internal/runtime';
import type { SessionDetails, SessionInfo, SessionQuery, Subscriptions } from '@robustmq/core';
import { BRIDGE_CLIENT_PREFIX } from '../bridges/session-id.ts';
import type { SessionCommand } from './commands.ts';
import type { StoredFilter, StoredSession } from './records.ts';
import type { Sessions } from './sessions.ts';

const MAX_FILTERS = 20;
const MAX_FILTER_LENGTH = 256;

/** The first sessions of one shard, in the order of their client ids. */
export function listSessions(sessions: Sessions, { most, search, after, isOwnerless }: SessionQuery): SessionInfo[] {
  const first = new FirstKeys<true>(most, after);
  for (const clientId of sessions.kept(search, isOwnerless)) first.set(clientId, true);
  return first.page().flatMap(([clientId]) => {
    const session = sessions.get(clientId);
    return session === undefined ? [] : infoOf(clientId, session, filtersOf(sessions, clientId, session));
  });
}

/** Those of the names that a filter of a persistent session matches, except a bridge's. No name has a `/`. */
export function subscribedNames(sessions: Sessions, { names }: Extract<SessionCommand, { type: 'names' }>): string[] {
  const found = new Set<string>();
  for (const [client, written] of sessions.filters()) {
    if (client.startsWith(BRIDGE_CLIENT_PREFIX)) continue;
    const [, level = ''] = /^(?:\$share\/[^/]+\/)?([^/]+)(?:\/#)?$/.exec(written) ?? [];
    if (level === '#' || level === '+') return [...names];
    if (names.has(level)) found.add(level);
  }
  return [...found];
}

export function describeSession(sessions: Sessions, clientId: string): SessionDetails | undefined {
  const session = sessions.get(clientId);
  if (session === undefined || session.isBrief === true) return undefined;
  const filters = filtersOf(sessions, clientId, session);
  const { will, sent } = session;
  return {
    ...infoOf(clientId, session, filters),
    filters: filters.map(({ filter, qos }) => ({ filter, qos })),
    inFlight: sent.length + (sessions.extras(clientId)?.flights.size ?? 0),
    ...(will && { will: { name: will.topic, qos: will.qos, retain: will.retain, delayMs: will.delay * 1000 } }),
  };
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

function filtersOf(sessions: Sessions, clientId: string, session: StoredSession): StoredFilter[] {
  return [...session.filters, ...(sessions.extras(clientId)?.filters.values() ?? [])];
}

function infoOf(clientId: string, { user, away, expiry }: StoredSession, filters: StoredFilter[]): SessionInfo {
  const shown = filters.slice(0, MAX_FILTERS).map(({ filter }) => filter);
  return {
    clientId,
    ...(user !== undefined && { user }),
    ...(away !== undefined && { awaySince: away }),
    expiryMs: expiry * 1000,
    subscriptions: shownSubscriptions(filters.length, shown),
  };
}
