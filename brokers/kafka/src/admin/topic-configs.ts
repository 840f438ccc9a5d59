import { isDeepStrictEqual } from 'node:util';
import { capMessageBytes, requestedMessageBytes } from '@robustmq/broker-common/internal/runtime';
import type { StorageAdapter, Topic, TopicOverrides, TopicSettings } from '@robustmq/core';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { CONFIG_TYPES, type ConfigType, listFrom } from './config-value.ts';
import { isSetting, TOPIC_CONFIGS, type TopicConfig } from './topic-config-table.ts';

const BY_NAME: ReadonlyMap<string, TopicConfig> = new Map(TOPIC_CONFIGS.map((config) => [config.name, config]));
/** Prefix of the topic annotations that store Kafka configs. */
const ANNOTATION_PREFIX = 'kafka.';
const TIMESTAMP_LIMITS = {
  before: `${ANNOTATION_PREFIX}message.timestamp.before.max.ms`,
  after: `${ANNOTATION_PREFIX}message.timestamp.after.max.ms`,
};
const TIMESTAMP_DIFFERENCE_LIMIT = `${ANNOTATION_PREFIX}message.timestamp.difference.max.ms`;

export function topicConfig(name: string): TopicConfig | KafkaFailure {
  return BY_NAME.get(name) ?? failure('INVALID_CONFIG', `Kafka has no topic config ${name}`);
}

export function hasLogAppendTime(topic: Topic): boolean {
  return topic.annotations?.[`${ANNOTATION_PREFIX}message.timestamp.type`] === 'LogAppendTime';
}

export function minInSyncReplicas(topic: Pick<Topic, 'annotations'>): number {
  return Number(topic.annotations?.[`${ANNOTATION_PREFIX}min.insync.replicas`] ?? 1);
}

/** The maximum difference between a record's timestamp and the current time. */
export function timestampLimitMs({ annotations }: Topic, side: 'before' | 'after'): number {
  const limit = annotations?.[TIMESTAMP_LIMITS[side]] ?? annotations?.[TIMESTAMP_DIFFERENCE_LIMIT];
  return limit === undefined ? Number.POSITIVE_INFINITY : Number(limit);
}

export type TimestampLimits = Readonly<Record<'before' | 'after', number>>;

interface TimestampRules {
  readonly isAppendTime: boolean;
  readonly limitsMs: TimestampLimits | undefined;
}

/** A changed topic is a new object. */
const timestampRules = new WeakMap<Topic, TimestampRules>();

export function timestampRulesOf(topic: Topic): TimestampRules {
  const known = timestampRules.get(topic);
  if (known !== undefined) return known;
  const [before, after] = [timestampLimitMs(topic, 'before'), timestampLimitMs(topic, 'after')];
  const limitsMs = Math.min(before, after) < Number.POSITIVE_INFINITY ? { before, after } : undefined;
  const rules = { isAppendTime: hasLogAppendTime(topic), limitsMs };
  timestampRules.set(topic, rules);
  return rules;
}

/** A value, or `null` for the default. */
export interface ConfigChange {
  readonly name: string;
  readonly value: string | null;
}

/** Converts config changes to topic overrides. */
export function overridesOf(changes: readonly ConfigChange[]): TopicOverrides | KafkaFailure {
  let overrides: TopicOverrides = {};
  for (const change of changes) {
    const config = topicConfig(change.name);
    if ('error' in config) return config;
    const one = overridesOfOne(config, change.value?.trim() ?? null);
    if (typeof one === 'string')
      return failure('INVALID_CONFIG', `${change.name} can't be ${JSON.stringify(change.value)}: ${one}`);
    overrides = merged(overrides, one);
  }
  return overrides;
}

/**
 * Lowers a `max.message.bytes` that the topic's engine cannot honor. Rejecting it would also discard the request's
 * other configs.
 * @param validate returns the topic as it would be with the given overrides
 * @throws whatever `validate` throws
 */
export async function withinBatchLimit(
  overrides: TopicOverrides,
  validate: (overrides: TopicOverrides) => Promise<Topic>,
  storage: StorageAdapter,
): Promise<TopicOverrides> {
  const limit =
    typeof overrides.maxMessageBytes === 'number'
      ? storage.placement.maxBatchBytes(await validate({ ...overrides, maxMessageBytes: 1 }))
      : undefined;
  return capMessageBytes(overrides, limit ?? Number.POSITIVE_INFINITY);
}

function overridesOfOne({ name, type, behavior: means }: TopicConfig, given: string | null): TopicOverrides | string {
  if (isSetting(means)) {
    const overrides = given === null ? means.reset : means.parse(given);
    if (typeof overrides === 'string') return overrides;
    return {
      ...overrides,
      annotations: { [ANNOTATION_PREFIX + name]: given === null ? null : spellingOf(type, given) },
    };
  }
  const value = type === 'boolean' ? (given?.toLowerCase() ?? null) : given;
  if (value !== null && !means.accepts(value)) return means.rejectionMessage;
  return { annotations: { [ANNOTATION_PREFIX + name]: value } };
}

/**
 * Returns the client's spelling of a value if parsing would lose it, because tools compare strings: the order of a
 * list, `1.0`, or the digits of a long beyond 2^53.
 */
function spellingOf(type: ConfigType, given: string): string | null {
  if (type === 'list') return listFrom(given).join(',');
  return type === 'double' || (type === 'long' && !Number.isSafeInteger(Number(given))) ? given : null;
}

function merged(before: TopicOverrides, more: TopicOverrides): TopicOverrides {
  return {
    ...before,
    ...more,
    ...(more.retention && { retention: { ...before.retention, ...more.retention } }),
    ...(more.segment && { segment: { ...before.segment, ...more.segment } }),
    ...(more.annotations && { annotations: { ...before.annotations, ...more.annotations } }),
  };
}

/** Returns the topic's current value for the config, or undefined for a retired config that is not set. */
export function shownValue({ name, retired, behavior: means }: TopicConfig, topic: Topic): string | undefined {
  const stored = topic.annotations?.[ANNOTATION_PREFIX + name];
  if (!isSetting(means)) return stored ?? (retired ? undefined : means.defaultValue);
  const requested = name === 'max.message.bytes' ? requestedMessageBytes(topic) : undefined;
  const value = requested?.toString() ?? means.show(topic.settings);
  const isSpelling = stored !== undefined && isDeepStrictEqual(means.parse(stored), means.parse(value));
  return isSpelling ? stored : value;
}

export interface ShownConfig {
  readonly name: string;
  readonly value: string;
  readonly readOnly: boolean;
  readonly configSource: number;
  readonly isSensitive: boolean;
  readonly configType: number;
  readonly documentation: string;
  /** The effective value first, then the default. */
  readonly synonyms: readonly { readonly name: string; readonly value: string; readonly source: number }[];
}

/** Kafka's config source codes. */
export const SOURCES = { topic: 1, file: 4, default: 5 } as const;

/** Returns all configs of a topic as `DescribeConfigs` reports them. */
export function shownConfigs(topic: Topic, defaults: TopicSettings): readonly ShownConfig[] {
  return TOPIC_CONFIGS.flatMap((config) => {
    const value = shownValue(config, topic);
    if (value === undefined) return [];
    const { name, type, behavior: means, broker, about } = config;
    const source = sourceOf(config, topic);
    const own = source === SOURCES.default ? [] : [{ name, value, source }];
    const byDefault = isSetting(means) ? means.show(defaults) : means.defaultValue;
    return [
      {
        name,
        value,
        readOnly: false,
        configSource: source,
        isSensitive: false,
        configType: CONFIG_TYPES[type],
        documentation: about,
        synonyms: [...own, { name: broker ?? name, value: byDefault, source: SOURCES.default }],
      },
    ];
  });
}

function sourceOf({ name, behavior: means }: TopicConfig, topic: Topic): number {
  if (!isSetting(means))
    return topic.annotations?.[ANNOTATION_PREFIX + name] === undefined ? SOURCES.default : SOURCES.topic;
  const origin = topic.origins[means.path] ?? 'default';
  // Kafka has no name for a mirror's source, and tools copy only the configs of the topic
  if (origin === 'topic' || origin.startsWith('source ')) return SOURCES.topic;
  return origin === 'default' ? SOURCES.default : SOURCES.file;
}
