import { filterCovers } from '@robustmq/broker-common/internal/topics';
import type { StoredFilter } from '../session/records.ts';
import type { Filters } from './topic-rules.ts';

/**
 * The subscriptions with which a bridge resumes its session. A new subscription starts at the end of the log, so each
 * stored one is narrowed to what the configured filters still match, and keeps that part of its backlog.
 */
export function keptFilters(stored: readonly StoredFilter[], configured: Filters): StoredFilter[] {
  const kept = new Map<string, StoredFilter>();
  for (const old of stored) {
    const covering = [...configured].filter(([filter]) => filterCovers(filter, old.filter));
    for (const [other, qos] of covering.length > 0 ? covering : configured) {
      const filter = intersection(old.filter, other);
      if (filter === undefined) continue;
      // without `since`, it starts at the session's position, which is the earliest
      const { since: _, startEpochs: __, ...fromEarliest } = old;
      kept.set(filter, { ...(kept.has(filter) ? fromEarliest : old), filter, qos: configured.get(filter) ?? qos });
    }
  }
  return [...kept.values()];
}

/** The filter that matches exactly the names that both match, if there are any. */
function intersection(one: string, other: string): string | undefined {
  if (one.startsWith('$') !== other.startsWith('$')) return undefined; // [MQTT-4.7.2-1]
  const [left, right] = [one.split('/'), other.split('/')];
  const levels: string[] = [];
  for (let at = 0; at < Math.max(left.length, right.length); at++) {
    const [a, b] = [left[at], right[at]];
    if (a === '#' || b === '#') return [...levels, ...(a === '#' ? right : left).slice(at)].join('/') || undefined;
    if (a === undefined || b === undefined || (a !== b && a !== '+' && b !== '+')) return undefined;
    levels.push(a === '+' ? b : a);
  }
  return levels.join('/');
}
