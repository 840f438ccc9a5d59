/** Reads what a source of ours tells beyond Kafka's configs. See admin/standby-configs.ts. */

import type { SourceDetails, SourceSettings } from '@robustmq/core/internal/mirror';
import { getTopicHold } from '@robustmq/core/internal/settings';
import {
  ANNOTATION_PREFIX,
  QUEUE_CONFIG,
  RULE_PREFIX,
  SETTING_PREFIX,
  STANDBY_SETTINGS,
} from '../admin/standby-configs.ts';

/** `isDefault`: the topic inherits the value at the source. */
export type TopicConfigs = readonly { readonly name: string; readonly value: string; readonly isDefault?: true }[];

export const TTL_CONFIG = 'robustmq.message.ttl.ms';
/** Shows a queue's topic at a source that does not send {@link QUEUE_CONFIG}: it has its own -1 for each of these. */
const QUEUE_CONFIGS = ['retention.ms', 'retention.bytes', TTL_CONFIG];
export const ASSUMED_QUEUE_ID = 'source';
const ASSUMED_QUEUE = {
  'robust.hold': JSON.stringify({ id: ASSUMED_QUEUE_ID, name: "the source's queue", isRestored: true }),
};

export function kindOf(configs: TopicConfigs): Omit<SourceDetails, 'settings'> {
  const has = (wanted: string): boolean => configs.some(({ name }) => name === wanted);
  return { kind: has('robustmq.engine') ? 'robustmq' : 'kafka', isComplete: has(`${SETTING_PREFIX}maxMessageBytes`) };
}

/** @throws if a value is malformed */
export function detailsOf(configs: TopicConfigs): SourceDetails {
  const { kind, isComplete } = kindOf(configs);
  const overriddenRule = Object.fromEntries(withPrefix(configs, RULE_PREFIX));
  const ownLimits = (['ms', 'bytes'] as const).filter(
    (limit) =>
      kind === 'robustmq' && configs.some(({ name, isDefault }) => name === `retention.${limit}` && !isDefault),
  );
  return {
    kind,
    isComplete,
    overriddenRule,
    ownLimits,
    settings: isComplete ? toldSettings(configs) : inferredSettings(configs),
  };
}

function toldSettings(configs: TopicConfigs): SourceSettings {
  const settings: Record<string, unknown> = {};
  const segment: Record<string, unknown> = {};
  for (const [path, text] of withPrefix(configs, SETTING_PREFIX)) {
    if (!STANDBY_SETTINGS.has(path)) continue;
    const value: unknown = JSON.parse(text);
    if (typeof value !== STANDBY_SETTINGS.get(path)) throw new Error(`the source's ${path} is invalid`);
    if (path.startsWith('segment.')) segment[path.slice('segment.'.length)] = value;
    else settings[path] = value;
  }
  const annotations = Object.fromEntries(withPrefix(configs, ANNOTATION_PREFIX));
  const hold = getTopicHold({ annotations });
  if (hold !== undefined && !(hold?.isRestored && (hold.from ?? []).every(Number.isSafeInteger)))
    throw new Error("the source's description of its queue is invalid");
  return { ...settings, segment, annotations };
}

function withPrefix(configs: TopicConfigs, prefix: string): [name: string, value: string][] {
  return configs
    .filter(({ name }) => name.startsWith(prefix))
    .map(({ name, value }) => [name.slice(prefix.length), value]);
}

function inferredSettings(configs: TopicConfigs): SourceSettings {
  const messageTtlMs = Math.min(
    Number(configs.find(({ name }) => name === TTL_CONFIG)?.value),
    Number.MAX_SAFE_INTEGER,
  );
  const unlimited = configs.filter(({ value, isDefault }) => value === '-1' && !isDefault).map(({ name }) => name);
  const isQueue =
    configs.some(({ name }) => name === QUEUE_CONFIG) || QUEUE_CONFIGS.every((name) => unlimited.includes(name));
  return { ...(messageTtlMs >= 0 && { messageTtlMs }), ...(isQueue && { annotations: ASSUMED_QUEUE }) };
}
