/** The configs that only a mirror is told: what a standby cluster needs, and Kafka has no name for. */

import { leavesMqttName } from '@robustmq/broker-common/internal/topics';
import type { Topic } from '@robustmq/core';
import { claimAnnotations, NO_MQTT_NAME } from '@robustmq/core/internal/archive';
import { getTopicHold, holdAnnotations, isHeldByQueue, valueAt } from '@robustmq/core/internal/settings';
import { servicesOf } from '@robustmq/core/internal/storage';
import type { RequestContext } from '../api/api.ts';
import { MIRROR_CLIENT_ID } from '../fetch/for-mirror.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { CONFIG_TYPES } from './config-value.ts';
import { type ShownConfig, SOURCES } from './topic-configs.ts';

/** Followed by the path of a setting. The value is JSON. */
export const SETTING_PREFIX = 'robustmq.setting.';
export const RULE_PREFIX = 'robustmq.overridden-rule.';
export const ANNOTATION_PREFIX = 'robustmq.annotation.';
/** Set for the topic of a queue. It is all that a mirror is told if it may not describe the cluster. */
export const QUEUE_CONFIG = 'robustmq.queue';
/** The name of a broker resource. Each of its configs names state that no mirror copies. */
export const UNCOPIED_STATE = 'robustmq.uncopied-state';
/** Followed by an internal topic, the name of a broker resource. Its configs are the topics that it has state for. */
export const STATE_PREFIX = 'robustmq.state-in.';

/** The settings that a standby takes over. `maxMessageBytes` is always told, so it shows that a source tells them. */
export const STANDBY_SETTINGS: ReadonlyMap<string, 'string' | 'number' | 'boolean'> = new Map([
  ['maxMessageBytes', 'number'],
  ['valueSchema', 'string'],
  ['keySchema', 'string'],
  ['schemaFraming', 'string'],
  ['messageTtlMs', 'number'],
  ['deadLetterTopic', 'string'],
  ['maxDeliveries', 'number'],
  ['protected', 'boolean'],
  ['minDirtyRatio', 'number'],
  ['segment.bytes', 'number'],
  ['segment.ms', 'number'],
]);

/** A default of these only tunes its own cluster. */
const TUNING = /^(minDirtyRatio|engineSettings|segment\.|(archive|table)\.(?!to$))/;
const STORAGE = /^(engineSettings|archive\.|table\.)/;
/** Kafka's are told as configs. The others describe this cluster's state, or need a broker that serves the topic. */
const LOCAL_ANNOTATION = /^(kafka|amqp|mqtt|later|robust(?!\.(large-messages|usedSchemas)$))\./;
/** A config's value has at most 32 KiB. A shard without an offset is held from its start. */
const MAX_HELD_SHARDS = 1000;

export function standbyConfigs(topic: Topic, context: RequestContext): ShownConfig[] {
  const mayRead = () =>
    context.services.authorizer.wouldAllow(context.principal, 'read', { type: 'topic', name: topic.name });
  // an annotation names the user who set the dead-letter topic
  if (!isTrustedMirror(context) || !mayRead())
    return context.clientId === MIRROR_CLIENT_ID && isHeldByQueue(topic) ? [config(QUEUE_CONFIG, 'true')] : [];
  const settings = Object.entries(topic.origins).flatMap(([path, origin]) => {
    const value = valueAt(topic.settings, path);
    const isTold = STANDBY_SETTINGS.has(path) || (STORAGE.test(path) && value !== 'none');
    if (!isTold || value === undefined || (origin === 'default' && TUNING.test(path))) return [];
    return config(SETTING_PREFIX + path, JSON.stringify(value));
  });
  const annotations = Object.entries(annotationsOf(topic));
  const rule = Object.entries(servicesOf(context.services.storage).mirrors.overriddenRule(topic)).flatMap(
    ([path, value]) =>
      value === undefined || STORAGE.test(path) ? [] : config(RULE_PREFIX + path, JSON.stringify(value)),
  );
  return [...settings, ...rule, ...annotations.map(([name, value]) => config(ANNOTATION_PREFIX + name, String(value)))];
}

export async function uncopiedStateConfigs(context: RequestContext): Promise<ShownConfig[] | KafkaFailure> {
  if (!isTrustedMirror(context))
    return failure('CLUSTER_AUTHORIZATION_FAILED', 'only a mirror that may describe the cluster is told this');
  try {
    return (await servicesOf(context.services.storage).mirrors.uncopiedState()).map((what) => config(what, 'true'));
  } catch {
    return failure('REQUEST_TIMED_OUT', 'the metadata service is unavailable');
  }
}

export function isTrustedMirror({ clientId, services, principal }: RequestContext): boolean {
  return clientId === MIRROR_CLIENT_ID && services.authorizer.wouldAllow(principal, 'describe', { type: 'cluster' });
}

function annotationsOf(topic: Topic): Readonly<Record<string, string | null>> {
  const hold = getTopicHold(topic);
  return {
    ...Object.fromEntries(Object.entries(topic.annotations ?? {}).filter(([name]) => !LOCAL_ANNOTATION.test(name))),
    ...(leavesMqttName(topic) && NO_MQTT_NAME),
    ...claimAnnotations(topic),
    ...(hold?.from && holdAnnotations({ ...hold, isRestored: true, from: hold.from.slice(0, MAX_HELD_SHARDS) })),
  };
}

/** Shown as a default, because a mirror takes any other config for one of Kafka's. */
export function config(name: string, value: string): ShownConfig {
  return {
    name,
    value,
    readOnly: true,
    configSource: SOURCES.default,
    isSensitive: false,
    configType: CONFIG_TYPES.string,
    documentation: '',
    synonyms: [],
  };
}
