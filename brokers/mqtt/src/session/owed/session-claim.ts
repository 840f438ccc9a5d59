import {
  fromRecord,
  SubscriptionTrie,
  secondsLeft,
  type TopicMapping,
  withExpiry,
} from '@robustmq/broker-common/internal/mqtt';
import { RecordFilter } from '@robustmq/broker-common/internal/topics';
import type { Shard, StoredRecord } from '@robustmq/core';
import type { OffsetRanges } from '../../fanout/offset-ranges.ts';
import { groupId } from '../../fanout/shared-groups.ts';
import { groupName, sharedParts } from '../shared-filter.ts';
import type { Backlog } from './backlogs.ts';

/** The id of the backlog's shared subscription, if it is one. */
export function groupOf({ filter: written = '', where }: Backlog): string | undefined {
  const { name, filter } = sharedParts(written);
  return name === undefined || filter === undefined ? undefined : groupId(groupName(name, where), filter);
}

/** Says which sessions are owed a record of one shard, as their delivery would decide it. */
export class SessionClaim {
  from: number = Number.POSITIVE_INFINITY;
  readonly #shard: Shard;
  readonly #mapping: TopicMapping;
  readonly #now: () => number;
  readonly #inFlight = new Map<number, Backlog>();
  /** The value is what other members of a shared subscription have consumed. */
  readonly #subscriptions = new SubscriptionTrie<Backlog, OffsetRanges | undefined>();
  readonly #filters = new Map<string, RecordFilter>();

  constructor(shard: Shard, mapping: TopicMapping, now: () => number) {
    this.#shard = shard;
    this.#mapping = mapping;
    this.#now = now;
  }

  add(backlog: Backlog, consumed: OffsetRanges | undefined): void {
    const { from, filter, where } = backlog;
    this.from = Math.min(this.from, consumed?.skip(this.#shard, from) ?? from);
    if (filter === undefined) this.#inFlight.set(from, backlog);
    else this.#subscriptions.set(sharedParts(filter).filter ?? filter, backlog, consumed);
    if (where !== undefined && !this.#filters.has(where)) this.#filters.set(where, new RecordFilter(where));
  }

  backlogsWith(record: StoredRecord, mayRead?: (name: string) => boolean): Backlog[] {
    const { offset } = record;
    const inFlight = this.#inFlight.get(offset);
    const found = inFlight === undefined ? [] : [inFlight];
    const { topic } = this.#shard;
    const known = fromRecord(topic, record, this.#mapping.at(this.#shard, offset));
    if (known === undefined || known.message.qos === 0 || mayRead?.(known.message.topic) === false) return found;
    if ((secondsLeft(withExpiry(known.message, record, topic.settings), this.#now()) ?? 1) <= 0) return found;
    this.#subscriptions.match(known.message.topic, (backlog, consumed) => {
      const { from, where, noLocal, client } = backlog;
      if (offset < from || (noLocal && client === known.client) || consumed?.has(this.#shard, offset)) return;
      if (where === undefined || this.#filters.get(where)?.matches(record)) found.push(backlog);
    });
    return found;
  }
}
