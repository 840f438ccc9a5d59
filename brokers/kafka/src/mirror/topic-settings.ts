/** Which of a source topic's configs become settings here. */
import type { Topic } from '@robustmq/core';
import type { SourceSettings } from '@robustmq/core/internal';
import { overridesOf, SOURCES, shownValue, topicConfig } from '../admin/topic-configs.ts';
import type { SourceResponse } from './client/apis.ts';
import type { SettingNotTaken } from './status.ts';

/** These decide which records a topic accepts and keeps, so the source's defaults count too. */
const ALWAYS_TAKEN = [
  'cleanup.policy',
  'delete.retention.ms',
  'max.compaction.lag.ms',
  'max.message.bytes',
  'message.timestamp.type',
  'min.compaction.lag.ms',
  'retention.bytes',
  'retention.ms',
];
const MIN_SEGMENT_BYTES = 1024;

export type TopicConfigs = readonly { readonly name: string; readonly value: string }[];

/** Leaves out the defaults that only tune the source. */
export function relevantConfigs({ configs }: SourceResponse<'DescribeConfigs'>['results'][number]): TopicConfigs {
  return configs
    .flatMap(({ name, value, configSource, isDefault }) => {
      const isOwn = configSource < 0 ? !isDefault : configSource === SOURCES.topic;
      return value !== null && (isOwn || ALWAYS_TAKEN.includes(name)) ? { name, value } : [];
    })
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

export function settingsOf(configs: TopicConfigs): SourceSettings {
  const overrides = overridesOf(configs.filter((config) => refusalOf(config) === undefined));
  // only a reset gives null, apart from annotations that are not needed
  return JSON.parse(JSON.stringify(overrides, (_, value: unknown) => value ?? undefined));
}

export function settingsNotTaken(configs: TopicConfigs, topic: Topic): SettingNotTaken[] {
  return configs.flatMap((config) => {
    const known = topicConfig(config.name);
    const here = 'error' in known ? undefined : shownValue(known, topic);
    if (here === config.value) return [];
    return { ...config, reason: refusalOf(config) ?? `the topic, a rule or the engine makes it ${here} here` };
  });
}

function refusalOf({ name, value }: TopicConfigs[number]): string | undefined {
  if (name.startsWith('robustmq.')) return 'each cluster has its own value; set it in a topic rule';
  if (name === 'min.insync.replicas' || name.endsWith('.throttled.replicas')) return 'the engine replicates the topic';
  if (name === 'segment.bytes' && Number(value) < MIN_SEGMENT_BYTES) return `the minimum is ${MIN_SEGMENT_BYTES}`;
  const overrides = overridesOf([{ name, value }]);
  return 'error' in overrides ? overrides.message : undefined;
}
