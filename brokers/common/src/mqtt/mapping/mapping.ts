import { type NamedRange, newestRange } from './named-ranges.ts';
import { includesTopic, isBeforeEnd, offsetIn, type Period, type Place } from './period.ts';
import { type Destination, type MappingRule, type NamedTopic, type Naming, RuleSet } from './rule-set.ts';

/**
 * Relates MQTT names to topics. A new message is stored by the current rules. A stored message keeps its name when the
 * rules change: it is named by the period in which it was stored.
 */
export class TopicMapping implements Naming {
  readonly current: RuleSet;
  #periods: readonly Period[];
  #topics: ReadonlySet<string>;
  /** Another node may still store new messages by other rules, or name them so. */
  #isMixed = false;
  /** By shard. They depend on the topic's annotations, so they are valid for one version of the topic. */
  #ranges = new WeakMap<Place, { readonly topic: NamedTopic; readonly newest: NamedRange }>();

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
    // a node that has not heard of the end of a later period would name a new message by it
    this.#isMixed = this.#periods.findIndex(({ ends }) => ends === undefined) < this.#periods.length - 1;
    this.#ranges = new WeakMap();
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

  reads(topic: NamedTopic): boolean {
    return this.rulesOf(topic).some((rules) => rules.reads(topic));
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
    return this.hasChanged ? this.#rangeAt(shard, offset).naming : this.current;
  }

  /** Where subscriptions without a position in the shard start: where a mapping first made it one of theirs. */
  startOf(shard: Place, filters: readonly string[]): number {
    const { topic } = shard;
    const isTheirs = (period: Period): boolean =>
      includesTopic(period, topic) && filters.some((filter) => period.rules.mayHold(topic, filter));
    const first = this.#periods.find(isTheirs);
    return offsetIn(first?.starts, shard);
  }

  /** The number of periods before that in which the message at this offset was stored. */
  periodOf(shard: Place, offset: number, name: string): number {
    const period = this.#rangeAt(shard, offset).periods.find(({ rules }) => rules.isTopicOf(name, shard.topic));
    return period === undefined ? 0 : this.#periods.indexOf(period);
  }

  /** Whether the shard may have messages with this name, at `from` or later, that are from an earlier period. */
  mayHaveEarlier(shard: Place, from: number, name: string, period: number): boolean {
    return this.#periods.some(
      (each, at) => at < period && isBeforeEnd(each, shard, from) && each.rules.isTopicOf(name, shard.topic),
    );
  }

  #rangeAt(shard: Place, offset: number): NamedRange {
    let known = this.#ranges.get(shard);
    if (known?.topic !== shard.topic) {
      known = { topic: shard.topic, newest: newestRange(this.#periods, shard) };
      this.#ranges.set(shard, known);
    }
    let range = known.newest;
    while (offset < range.from && range.previous !== undefined) range = range.previous;
    return range;
  }
}
