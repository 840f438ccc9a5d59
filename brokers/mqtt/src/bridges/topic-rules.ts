import type { QoS } from '@robustmq/broker-common/internal/mqtt';
import { filterCovers, filterMatches, filtersMeet, topicNameProblem } from '@robustmq/broker-common/internal/topics';
import type { BridgeTopic } from './settings.ts';

/** The QoS of each subscription, by its filter. */
export type Filters = ReadonlyMap<string, QoS>;

interface Rule {
  readonly filter: string;
  /** The same filter on the side that receives. */
  readonly target: string;
  readonly qos: QoS;
  /** The prefixes on the side that sends and on the side that receives. */
  readonly from: string;
  readonly to: string;
}

/** The rules of one direction of a bridge: what to subscribe to on one side, and how to name it on the other. */
export class TopicRules {
  readonly filters: Filters;
  readonly #rules: readonly Rule[];

  constructor(topics: readonly BridgeTopic[], direction: 'in' | 'out') {
    this.#rules = topics
      .filter((topic) => topic.direction === direction || topic.direction === 'both')
      .map(({ pattern, qos, localPrefix, remotePrefix }) => {
        const [from, to] = direction === 'out' ? [localPrefix, remotePrefix] : [remotePrefix, localPrefix];
        return { filter: from + pattern, target: to + pattern, qos, from, to };
      });
    this.filters = filtersOf(this.#rules);
  }

  /** The filters that match the names on the receiving side. */
  get targets(): Set<string> {
    return new Set(this.#rules.map(({ target }) => target));
  }

  /** Whether a message that these rules pass on can arrive under this name. */
  delivers(name: string): boolean {
    return this.#rules.some(({ target }) => filterMatches(target, name));
  }

  /** The filters that bring names which the rules of the other direction also match. */
  filtersMeeting(back: TopicRules): Set<string> {
    const meeting = this.#rules.filter(({ target }) => back.#rules.some(({ filter }) => filtersMeet(filter, target)));
    return new Set([...this.filters.keys()].filter((own) => meeting.some(({ filter }) => filtersMeet(own, filter))));
  }

  /** The name on the receiving side. `undefined` if no rule matches, or the result is not a valid name. */
  rename(name: string): string | undefined {
    // `site/#` also matches `site`, which does not have the prefix `site/`
    const rule = this.#rules.find(({ filter, from }) => name.startsWith(from) && filterMatches(filter, name));
    const renamed = rule && rule.to + name.slice(rule.from.length);
    return renamed === undefined || topicNameProblem(renamed) !== undefined ? undefined : renamed;
  }
}

/** Leaves out a filter that another one covers, because some brokers send a copy for each matching subscription. */
function filtersOf(rules: readonly Rule[]): Filters {
  const filters = new Map<string, QoS>();
  for (const { filter, qos } of rules) if (qos >= (filters.get(filter) ?? 0)) filters.set(filter, qos);
  for (const [filter, qos] of filters)
    if ([...filters].some(([other, otherQos]) => other !== filter && otherQos >= qos && filterCovers(other, filter)))
      filters.delete(filter);
  return filters;
}
