/**
 * What sessions are owed, for a node that runs no MQTT broker. It knows no mappings, so it reads the sessions' log and
 * claims all records from their positions on.
 */
import { loadState, type StateRecord } from '@robustmq/broker-common/internal/state';
import type { Clock, StorageAdapter } from '@robustmq/core';
import { deletionTime, Pace } from '@robustmq/core/internal/runtime';
import type { Claim, Question } from '@robustmq/core/internal/shard';
import type { StoredShardOffset } from '../records.ts';
import { Sessions, shardOf } from '../sessions.ts';
import { sharedParts } from '../shared-filter.ts';

const DEFAULT_CATCH_ALL = 'mqtt';

interface Options {
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** @throws as a read of `__sessions` */
export async function storedSessionClaims(options: Options, questions: readonly Question[]): Promise<Claim[]> {
  const { storage, clock } = options;
  const topic = storage.topic('__sessions');
  // without a broker, no session can be ended
  if (topic === undefined || questions.every(({ purpose }) => purpose === 'written')) return [];
  const lowest = new Map<string, Claim>();
  const pace = new Pace(clock);
  const machine = {
    create: () => new Sessions(),
    apply: (state: Sessions, record: StateRecord) => state.apply(record),
  };
  for (const shard of storage.shards(topic)) {
    const sessions = await loadState(shard, machine, { ...options, counted: () => {} });
    for (const client of sessions.kept('')) {
      for (const place of placesOf(sessions, client, options)) {
        const [topicId, index, from] = place;
        if (from < (lowest.get(shardOf(place))?.from ?? Infinity))
          lowest.set(shardOf(place), { topicId, shard: index, from, reader: `MQTT session ${JSON.stringify(client)}` });
      }
      await pace.step();
    }
  }
  return questions.flatMap(({ topic: { id }, shard, purpose }) =>
    purpose === 'written' ? [] : (lowest.get(shardOf([id, shard, 0])) ?? []),
  );
}

function placesOf(sessions: Sessions, client: string, { storage, clock }: Options): StoredShardOffset[] {
  const session = sessions.get(client);
  if (session === undefined || (session.away ?? Infinity) + session.expiry * 1000 <= deletionTime(clock)) return [];
  const extras = sessions.extras(client);
  const filters = [...session.filters, ...(extras?.filters.values() ?? [])].filter(({ qos }) => qos > 0);
  const inFlight = [...session.sent, ...(extras?.flights.values() ?? [])].flatMap(({ place }) =>
    place ? [place] : [],
  );
  if (filters.length === 0) return inFlight;
  const positions = [...session.next, ...Object.values(session.groups ?? {}).flat()];
  const known = new Set(positions.map(shardOf));
  // a topic that is newer than the stored positions is read from its beginning
  const unread = [DEFAULT_CATCH_ALL, ...filters.map(({ filter }) => sharedParts(filter).filter?.split('/')[0] ?? '')]
    .flatMap((name) => storage.topic(name) ?? [])
    .flatMap(({ id, shards }) => Array.from({ length: shards }, (_, index): StoredShardOffset => [id, index, 0]))
    .filter((place) => !known.has(shardOf(place)));
  return [...inFlight, ...positions, ...unread];
}
