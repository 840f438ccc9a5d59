import type { NamedTopic, RuleSet } from './rule-set.ts';

/** By topic id, an offset in each shard. */
export type Offsets = Readonly<Record<string, readonly number[]>>;

/** A time in which some node stored messages by one set of rules. */
export interface Period {
  readonly rules: RuleSet;
  /**
   * Where the rules' topics ended before the first message was stored by them. Absent until then, and null if that is
   * not known.
   */
  readonly starts?: Offsets | null | undefined;
  /** Where the topics ended once no node used the rules any more. Absent until then. */
  readonly ends?: Offsets | undefined;
}

/** A shard of a topic. */
export interface Place {
  readonly topic: NamedTopic;
  readonly index: number;
}

export function includesTopic({ ends }: Period, { id = '' }: NamedTopic): boolean {
  return ends === undefined || id in ends;
}

export function isBeforeEnd({ ends }: Period, shard: Place, offset: number): boolean {
  return ends === undefined || offset < offsetIn(ends, shard);
}

/** Whether the record is known to be newer than the period's start, in one of its own topics. */
export function isAfterStart({ rules, starts }: Period, shard: Place, offset: number): boolean {
  return !!starts && rules.topics.has(shard.topic.name) && offset >= offsetIn(starts, shard);
}

/** Whether the record is known to be older than the period's start, in one of its own topics. */
export function isBeforeStart({ rules, starts }: Period, shard: Place, offset: number): boolean {
  return rules.topics.has(shard.topic.name) && offset < offsetIn(starts, shard);
}

/** 0 for a topic or shard that was created later. */
export function offsetIn(offsets: Period['starts'], { topic: { id = '' }, index }: Place): number {
  return offsets?.[id]?.[index] ?? 0;
}
