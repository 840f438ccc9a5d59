import { type Destination, type MappingRule, type NamedTopic, type Naming, RuleSet } from './rule-set.ts';

/** A time in which some node stored messages by one set of rules. */
export interface Period {
  readonly rules: RuleSet;
  /** By topic id: where each shard ended once no node used the rules any more. Absent until then. */
  readonly ends?: Readonly<Record<string, readonly number[]>> | undefined;
}

/** A shard of a topic. */
interface Place {
  readonly topic: NamedTopic;
  readonly index: number;
}

/**
 * Relates MQTT names to topics. A new message is stored by the current rules. A stored message keeps its name when the
 * rules change: it is named by the earliest period that includes its offset.
 */
export class TopicMapping implements Naming {
  readonly current: RuleSet;
  #periods: readonly Period[];
  #topics: ReadonlySet<string>;
  /** Another node may still store messages by other rules. */
  #isMixed = false;

  /** @throws MAPPING_INVALID */
  constructor(rules: readonly MappingRule[], catchAll: string) {
    this.current = new RuleSet(rules, catchAll);
    this.#periods = [{ rules: this.current }];
    this.#topics = this.current.topics;
  }

  get rules(): readonly MappingRule[] {
    return this.current.rules;
  }

  get catchAll(): string {
    return this.current.catchAll;
  }

  /** The catch-all topics and the targets of the rules, in all periods. */
  get topics(): ReadonlySet<string> {
    return this.#topics;
  }

  /** Whether messages may be stored by other rules than the current ones. */
  get hasChanged(): boolean {
    return this.#periods.length > 1;
  }

  /** `periods` are in the order in which they began. The current rules always apply to new records. */
  setPeriods(periods: readonly Period[]): void {
    const hasCurrent = periods.some(({ rules, ends }) => rules === this.current && ends === undefined);
    this.#periods = hasCurrent ? periods : [...periods, { rules: this.current }];
    this.#topics = new Set(this.#periods.flatMap(({ rules }) => [...rules.topics]));
    this.#isMixed = this.#periods.filter(({ ends }) => ends === undefined).length > 1;
  }

  /** `exists` says whether a topic has this MQTT name. */
  destination(name: string, exists: (topic: string) => boolean): Destination {
    const destination = this.current.destination(name, exists);
    return this.#isMixed ? { ...destination, isAmbiguous: true } : destination;
  }

  /** For a record that is appended now. Use {@link at} for a stored one. */
  nameOf(topic: NamedTopic, key: string | undefined): string | undefined {
    return this.current.nameOf(topic, key);
  }

  stores(topic: NamedTopic, key: string | undefined, name: string): boolean {
    return this.current.stores(topic, key, name);
  }

  mayHold(topic: NamedTopic, filter: string): boolean {
    return this.#periods.some((period) => includesTopic(period, topic) && period.rules.mayHold(topic, filter));
  }

  /** Those of {@link topics} that `filter` reads, whether they exist yet or not. */
  configured(filter: string): string[] {
    return [...new Set(this.#periods.flatMap(({ rules }) => rules.configured(filter)))];
  }

  /** Every set of rules by which the topic's records may be named. */
  rulesOf(topic: NamedTopic): RuleSet[] {
    return this.#periods.flatMap((period) => (includesTopic(period, topic) ? period.rules : []));
  }

  /** Names the record at this offset. */
  at(shard: Place, offset: number): Naming {
    if (!this.hasChanged) return this.current;
    const all = this.#periods.filter((period) => period.ends === undefined || offset < endOf(period, shard));
    return all.length === 1 ? this.current : firstOf(all.map(({ rules }) => rules));
  }

  /** A number that is lower for a record that was stored before a change of the rules than for one after it. */
  periodOf(shard: Place, offset: number): number {
    const at = this.#periods.findIndex((period) => offset < endOf(period, shard));
    return at < 0 ? this.#periods.length : at;
  }
}

function includesTopic({ ends }: Period, { id = '' }: NamedTopic): boolean {
  return ends === undefined || id in ends;
}

function endOf({ ends }: Period, { topic: { id = '' }, index }: Place): number {
  return ends?.[id]?.[index] ?? 0;
}

function firstOf(namings: readonly Naming[]): Naming {
  return {
    nameOf: (topic, key) =>
      namings.reduce<string | undefined>((name, each) => name ?? each.nameOf(topic, key), undefined),
    stores: (topic, key, name) => namings.some((each) => each.stores(topic, key, name)),
    mayHold: (topic, filter) => namings.some((each) => each.mayHold(topic, filter)),
  };
}
