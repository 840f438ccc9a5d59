/** The row of a topic that is restored into a running cluster. Pure. */

import { claimAnnotations, retainedAnnotations } from '../../archive/archived-annotations.ts';
import type { EngineInstance } from '../../engine/instance.ts';
import { NO_MQTT_NAME } from '../../settings/mqtt-name.ts';
import type { TopicPolicy } from '../../settings/policy.ts';
import { withRetentionOrigin } from '../../settings/retention-origin.ts';
import { mergeOverrides } from '../../settings/settings.ts';
import { NO_TABLE, tableSettingsOf } from '../../settings/tables/settings.ts';
import { type TopicRow, topicOf } from '../../topics/table.ts';
import type { SavedTopic } from '../format.ts';
import { restoredOverrides } from '../restored-settings.ts';

/** These describe the topic's records or settings. The others belong to readers, which are not restored. */
const KEPT_ANNOTATIONS =
  /^(kafka\.|robust\.(emptied-at|large-messages|retention-origin|usedSchemas)$|queue\.dead-letter-author$)/;

/** The topic gets no table, because the table of the original may still exist. */
export function restoredRow(
  saved: SavedTopic,
  { id, name }: Pick<TopicRow, 'id' | 'name'>,
  policy: TopicPolicy,
  engines: ReadonlyMap<string, EngineInstance>,
): TopicRow {
  const original = topicOf(
    { ...saved, overrides: withRetentionOrigin(saved.overrides), shards: saved.shards.length },
    policy,
  );
  const annotations = {
    ...Object.fromEntries(Object.entries(original.annotations ?? {}).filter(([key]) => KEPT_ANNOTATIONS.test(key))),
    ...claimAnnotations(original),
    ...(name === saved.name ? retainedAnnotations(original) : NO_MQTT_NAME),
  };
  const { annotations: _, ...own } = saved.overrides;
  const renamed = { ...saved, name, mirror: undefined, overrides: { ...own, annotations } };
  const row = { id, name, shards: saved.shards.length, overrides: restoredOverrides(renamed, policy, engines) };
  const { settings } = topicOf(row, policy);
  // `%t` stands for the topic's name
  const subjects = (['keySchema', 'valueSchema'] as const).flatMap((key) =>
    name !== saved.name && settings[key]?.includes('%t') ? [[key, settings[key].replaceAll('%t', saved.name)]] : [],
  );
  const changes = { ...Object.fromEntries(subjects), ...(tableSettingsOf(settings) && { table: { to: NO_TABLE } }) };
  return { ...row, overrides: mergeOverrides(row.overrides, changes) };
}
