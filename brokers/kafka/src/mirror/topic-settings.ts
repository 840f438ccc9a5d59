/** Which of a source topic's configs become settings here. */
import type { Topic } from '@robustmq/core';
import { BATCH_LOG_OVERHEAD } from '@robustmq/core/internal/batch';
import type { SourceSettings } from '@robustmq/core/internal/mirror';
import { valueAt } from '@robustmq/core/internal/settings';
import { ANNOTATION_PREFIX, RULE_PREFIX, SETTING_PREFIX, STANDBY_SETTINGS } from '../admin/standby-configs.ts';
import { isSetting, TOPIC_CONFIGS } from '../admin/topic-config-table.ts';
import { overridesOf, SOURCES, shownValue, topicConfig } from '../admin/topic-configs.ts';
import type { SourceResponse } from './client/apis.ts';
import { kindOf, type TopicConfigs, TTL_CONFIG } from './source-details.ts';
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
/** The settings that decide which records a topic accepts and keeps, each with the others that can change it here. */
const RECORD_SETTINGS: ReadonlyMap<string, readonly string[]> = new Map([
  ['cleanup', []],
  ['retention.ms', ['cleanup']],
  ['retention.bytes', ['cleanup', 'retention.ms']],
  ['deleteRetentionMs', []],
  ['minCompactionLagMs', ['maxCompactionLagMs']],
  ['maxCompactionLagMs', ['minCompactionLagMs']],
  ['maxMessageBytes', []],
  ['messageTtlMs', []],
  ['valueSchema', []],
  ['keySchema', []],
  ['schemaFraming', []],
]);
/** Other brokers' schema validation, and the setting that replaces it here. */
const VALIDATION_CONFIGS: ReadonlyMap<string, string> = new Map([
  ['confluent.key.schema.validation=true', 'keySchema'],
  ['confluent.value.schema.validation=true', 'valueSchema'],
]);
const LOCAL_REASON = 'each cluster has its own value; set it in a topic rule';
const UNTOLD: SettingNotTaken = {
  name: 'valueSchema, keySchema, schemaFraming, deadLetterTopic, maxDeliveries, archive, table',
  value: 'unknown',
  reason: "the source does not tell them, nor its queues. Upgrade it, and let the mirror's user describe the cluster",
};

type Config = TopicConfigs[number];

/** Leaves out the defaults that only tune the source. */
export function relevantConfigs({ configs }: SourceResponse<'DescribeConfigs'>['results'][number]): TopicConfigs {
  return configs
    .flatMap(({ name, value, configSource, isDefault }) => {
      const isOwn = configSource < 0 ? !isDefault : configSource === SOURCES.topic;
      if (value === null || !(isOwn || ALWAYS_TAKEN.includes(name) || name.startsWith('robustmq.'))) return [];
      return isOwn ? { name, value } : { name, value, isDefault: true as const };
    })
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

export function settingsOf(configs: TopicConfigs): SourceSettings {
  const overrides = overridesOf(configs.filter((config) => refusalOf(config) === undefined));
  // only a reset gives null, apart from annotations that are not needed
  return JSON.parse(JSON.stringify(overrides, (_, value: unknown) => value ?? undefined));
}

export function settingsNotTaken(configs: TopicConfigs, topic: Topic): SettingNotTaken[] {
  const { kind, isComplete } = kindOf(configs);
  const told = new Set(configs.map(({ name }) => name));
  const listed = configs.flatMap((config) => {
    if (config.name.startsWith(SETTING_PREFIX)) return settingNotTaken(config, topic);
    if (config.name.startsWith(RULE_PREFIX)) return [];
    if (config.name.startsWith(ANNOTATION_PREFIX) || (config.name === 'robustmq.engine' && config.isDefault)) return [];
    return told.has(SETTING_PREFIX + pathOf(config.name)) ? [] : configNotTaken(config, topic);
  });
  // nobody chose a default size limit for this topic, and a record above ours would have stopped the mirror
  const inheritsSize = configs.some(({ name, isDefault }) => name === 'max.message.bytes' && isDefault);
  const judged = listed.map(({ isDifference, ...one }) =>
    isDifference && !(inheritsSize && one.name === 'max.message.bytes') ? { ...one, isDifference } : one,
  );
  return kind === 'robustmq' && !isComplete ? [...judged, UNTOLD] : judged;
}

function settingNotTaken({ name, value: json }: Config, topic: Topic): SettingNotTaken[] {
  const path = name.slice(SETTING_PREFIX.length);
  const here = valueAt(topic.settings, path);
  if (JSON.stringify(here) === json) return [];
  const kafkaName = TOPIC_CONFIGS.find((config) => pathOf(config.name) === path)?.name;
  const shown = { name: kafkaName ?? path, value: json.replace(/^"(.*)"$/, '$1') };
  if (!STANDBY_SETTINGS.has(path)) return [{ ...shown, reason: LOCAL_REASON }];
  return [{ ...shown, reason: madeHere(here), ...(isDifference(path, json, topic) && { isDifference: true }) }];
}

function configNotTaken(config: Config, topic: Topic): SettingNotTaken[] {
  const { name, value } = config;
  const known = topicConfig(name);
  const here = 'error' in known ? undefined : shownValue(known, topic);
  if (here === value || here === value.replaceAll(' ', '')) return [];
  const path = pathOf(name) ?? VALIDATION_CONFIGS.get(`${name}=${value}`);
  const annotation = `kafka.${name}`;
  const isChosen = topic.annotations?.[annotation] !== topic.mirror?.taken.annotations?.[annotation];
  const differs = path ? isDifference(path, value, topic) : name.startsWith('message.timestamp.') && !isChosen;
  const reason = (name === TTL_CONFIG ? undefined : refusalOf(config)) ?? madeHere(here);
  return [{ name, value, reason, ...(differs && { isDifference: true }) }];
}

function pathOf(name: string): string | undefined {
  const known = topicConfig(name);
  return 'error' in known || !isSetting(known.behavior) ? undefined : known.behavior.path;
}

function madeHere(value: unknown): string {
  return `the topic, a rule or the engine makes it ${value ?? 'unset'} here`;
}

/** Whether the topic accepts or keeps other records than with the source's value, although nobody chose that. */
function isDifference(path: string, value: string, { settings, origins }: Topic): boolean {
  const causes = RECORD_SETTINGS.get(path);
  if (causes === undefined) return false;
  if ([path, ...causes].some((one) => !/^(default$|source )/.test(origins[one] ?? 'default'))) return false;
  // to Kafka, any negative limit is none
  if (path.startsWith('retention.')) return !(Number(value) < 0 && valueAt(settings, path) === -1);
  // Kafka's default exceeds 1 MiB, the least that an engine accepts, only by a batch's prefix
  return path !== 'maxMessageBytes' || Math.abs(Number(value) - settings.maxMessageBytes) > BATCH_LOG_OVERHEAD;
}

function refusalOf({ name, value }: Config): string | undefined {
  if (name.startsWith('robustmq.')) return LOCAL_REASON;
  const replacement = VALIDATION_CONFIGS.get(`${name}=${value}`);
  if (replacement !== undefined) return `set ${replacement} instead`;
  if (name === 'min.insync.replicas' || name.endsWith('.throttled.replicas')) return 'the engine replicates the topic';
  if (name === 'segment.bytes' && Number(value) < MIN_SEGMENT_BYTES) return `the minimum is ${MIN_SEGMENT_BYTES}`;
  const overrides = overridesOf([{ name, value }]);
  return 'error' in overrides ? overrides.message : undefined;
}
