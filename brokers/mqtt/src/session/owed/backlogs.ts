/** Finds, in one shard of `__sessions`, the sessions that have not read up to given offsets. */
import { crc32 } from 'node:zlib';
import type { TopicMapping } from '@robustmq/broker-common/internal/mqtt';
import type { StorageAdapter, Topic } from '@robustmq/core';
import type { Pace } from '@robustmq/core/internal/runtime';
import { BRIDGE_CLIENT_PREFIX } from '../../bridges/session-id.ts';
import type { Positions, StoredFilter, StoredSession, StoredShardOffset } from '../records.ts';
import type { Sessions } from '../sessions.ts';
import { sharedParts } from '../shared-filter.ts';

/** The records of a shard below `before`. */
export interface Range {
  readonly topicId: string;
  readonly shard: number;
  readonly before: number;
  /** A written retention deletes them. The stored position of a connected client is too old to judge that by. */
  readonly isLost: boolean;
}

/** What a session may be owed in a range: the matches of a subscription from an offset on, or one message in flight. */
export interface Backlog {
  /** An index into the ranges. */
  readonly range: number;
  readonly client: string;
  readonly from: number;
  /** As the client wrote it. Absent for a message in flight. */
  readonly filter?: string;
  readonly where?: string;
  readonly noLocal?: true;
}

/** Equal for the backlogs that want the same records, apart from where they begin. */
export function keyOfBacklog({ range, client, from, filter, where, noLocal }: Backlog): string {
  return JSON.stringify(filter === undefined ? [range, from] : [range, filter, where, noLocal && client]);
}

export interface Search {
  readonly ranges: readonly Range[];
  /** Only the client ids that hash to `index`. It divides an answer that would be too large for one message. */
  readonly part: { readonly index: number; readonly count: number };
  /** Only this session of a bridge, connected or not. Otherwise those of bridges are left out. */
  readonly bridge?: string;
}

interface Surroundings {
  readonly storage: Pick<StorageAdapter, 'topicById'>;
  readonly mapping: TopicMapping;
  readonly pace: Pace;
  /** By connection id: the current positions of the connected clients that are behind in a lost range. */
  readonly behind?: ReadonlyMap<string, Positions>;
}

/** Yields each session that has backlogs. The state may change meanwhile. */
export async function* backlogsIn(
  sessions: Sessions,
  { ranges, part, bridge }: Search,
  { storage, mapping, pace, behind }: Surroundings,
): AsyncGenerator<{ readonly session: StoredSession; readonly backlogs: readonly Backlog[] }> {
  const index = new RangeIndex(ranges, storage, mapping);
  for (const client of bridge === undefined ? sessions.kept('') : [bridge]) {
    const turn = pace.step();
    if (turn !== undefined) await turn;
    if (bridge === undefined && client.startsWith(BRIDGE_CLIENT_PREFIX)) continue;
    if (part.count > 1 && crc32(client) % part.count !== part.index) continue;
    const stored = sessions.get(client);
    if (stored === undefined) continue;
    const current = behind?.get(sessions.connections.get(client) ?? '');
    const session = current === undefined ? stored : withPositions(stored, current);
    const isCurrent = session.away !== undefined || current !== undefined;
    const backlogs = [...backlogsOf(sessions, client, session, index)].filter(({ range, from }) => {
      const { before = 0, isLost = false } = ranges[range] ?? {};
      return from < before && (isCurrent || !isLost || bridge !== undefined);
    });
    if (backlogs.length > 0) yield { session, backlogs };
  }
}

/** `current` has only some shards, and the first position of a shard counts. */
function withPositions(stored: StoredSession, current: Positions): StoredSession {
  const groups = { ...stored.groups };
  for (const [filter, places] of Object.entries(current.groups ?? {}))
    groups[filter] = [...places, ...(groups[filter] ?? [])];
  return { ...stored, sent: current.sent, next: [...current.next, ...stored.next], groups };
}

function* backlogsOf(sessions: Sessions, client: string, session: StoredSession, index: RangeIndex): Iterable<Backlog> {
  const extras = sessions.extras(client);
  const unreleased = [...(extras?.flights.values() ?? [])].filter(({ released }) => released !== true);
  for (const { place } of [...session.sent, ...unreleased])
    if (place !== undefined) for (const range of index.at(place)) yield { range, client, from: place[2] };
  for (const stored of [...session.filters, ...(extras?.filters.values() ?? [])]) {
    // a subscriber skips the messages of QoS 0 that are older than a minute
    if (stored.qos === 0) continue;
    const { filter: written, where, noLocal } = stored;
    const { name, filter = written } = sharedParts(written);
    const positions = name === undefined ? session.next : (session.groups?.[written] ?? []);
    for (const [range, of] of index.readBy(filter)) {
      const from = startIn(of, stored, positions, index.firstOf(of, filter));
      if (from !== undefined)
        yield { range, client, from, filter: written, ...(where && { where }), ...(noLocal && { noLocal }) };
    }
  }
}

/** A shard without a position is read from `first`. */
function startIn(
  range: Range,
  stored: StoredFilter,
  positions: readonly StoredShardOffset[],
  first: number,
): number | undefined {
  const { topicId, shard, isLost } = range;
  const offsetIn = (places: readonly StoredShardOffset[] = []): number | undefined =>
    places.find((place) => place[0] === topicId && place[1] === shard)?.[2];
  const from = Math.max(offsetIn(positions) ?? first, offsetIn(stored.since) ?? 0);
  // it began while the shard was not open, so it may be owed none of these records
  return isLost && from === 0 && stored.startEpochs?.[`${topicId}/${shard}`] !== undefined ? undefined : from;
}

type Entry = readonly [index: number, range: Range];

/** Finds the ranges that a filter reads, without trying each: there may be thousands, and a million filters. */
class RangeIndex {
  readonly #mapping: TopicMapping;
  readonly #byName = new Map<string, { readonly topic: Topic; readonly entries: Entry[] }>();
  readonly #storage: Surroundings['storage'];
  readonly #byShard: Map<string, Entry[]>;
  /** The topics whose MQTT names differ from their own. */
  readonly #mapped: readonly string[];
  readonly #byLeadingWildcard = new Map<string, readonly Entry[]>();

  constructor(ranges: readonly Range[], storage: Surroundings['storage'], mapping: TopicMapping) {
    this.#mapping = mapping;
    this.#storage = storage;
    this.#byShard = Map.groupBy(ranges.entries(), ([, { topicId, shard }]) => `${topicId}/${shard}`);
    for (const [topicId, entries] of Map.groupBy(ranges.entries(), ([, { topicId }]) => topicId)) {
      const topic = storage.topicById(topicId);
      if (topic !== undefined) this.#byName.set(topic.name, { topic, entries });
    }
    this.#mapped = [...mapping.topics];
  }

  at([topicId, shard]: StoredShardOffset): number[] {
    return (this.#byShard.get(`${topicId}/${shard}`) ?? []).map(([index]) => index);
  }

  firstOf({ topicId, shard }: Range, filter: string): number {
    const topic = this.#mapping.hasChanged ? this.#storage.topicById(topicId) : undefined;
    return topic === undefined ? 0 : this.#mapping.startOf({ topic, index: shard }, [filter]);
  }

  readBy(filter: string): readonly Entry[] {
    const [level = '', rest = '#'] = filter.split('/', 2);
    // other topics have a name of one level
    if (rest !== '#') return this.#among(this.#mapped, filter);
    if (level !== '#' && level !== '+') return this.#among(new Set([...this.#mapped, level]), filter);
    const entries = this.#byLeadingWildcard.get(filter) ?? this.#among(this.#byName.keys(), filter);
    this.#byLeadingWildcard.set(filter, entries);
    return entries;
  }

  #among(names: Iterable<string>, filter: string): Entry[] {
    return [...names].flatMap((name) => {
      const found = this.#byName.get(name);
      return found !== undefined && this.#mapping.mayHold(found.topic, filter) ? found.entries : [];
    });
  }
}
