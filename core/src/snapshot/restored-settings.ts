/** Pure functions that compute the settings of a restored topic and the engines for its segments. */

import { isDeepStrictEqual } from 'node:util';
import type { EngineInstance } from '../engine/instance.ts';
import { internalEngine, isInternal } from '../settings/internal.ts';
import type { TopicPolicy } from '../settings/policy.ts';
import { withRetentionOrigin } from '../settings/retention-origin.ts';
import { mergeOverrides, resolveSettings } from '../settings/settings.ts';
import { tableSettingsOf } from '../settings/tables/settings.ts';
import { usableSettings } from '../settings/usable-settings.ts';
import type { TopicOverrides } from '../topic.ts';
import { topicOf } from '../topics/table.ts';
import type { SavedTopic } from './format.ts';

type Engines = ReadonlyMap<string, EngineInstance>;

/**
 * The topic's own overrides, plus every setting that the new configuration would change, so that a shorter retention
 * cannot delete restored data. If the topic's engine is not configured, rules and defaults choose one. A topic from a
 * cluster therefore returns to the journal once the node creates a cluster.
 */
export function restoredOverrides(topic: SavedTopic, policy: TopicPolicy, engines: Engines): TopicOverrides {
  const { name, settings } = topic;
  const resolved = topicOf({ ...topic, shards: settings.shards }, policy).settings;
  const { shards: _, table: _table, ...changed } = differences(settings, resolved);
  const own = settings.retention.ms === resolved.retention.ms ? topic.overrides : withRetentionOrigin(topic.overrides);
  const table = tableSettingsOf(settings);
  if (table && !isDeepStrictEqual(table, tableSettingsOf(resolved))) changed.table = { ...settings.table, ...table };
  let overrides = mergeOverrides(own, changed);
  if (!engines.has(settings.engine)) {
    const engine = isInternal(name) ? internalEngine(engines, policy.defaults.engine) : null;
    overrides = mergeOverrides(overrides, { engine, engineSettings: engine === null ? null : {} });
  }
  const wanted = resolveSettings(name, overrides, policy).settings;
  return mergeOverrides(overrides, differences(usableSettings(wanted, engines), wanted));
}

/**
 * A memory engine would lose the records when the restore ends. They are restored to disk instead, and only new records
 * go to memory.
 */
export function durableEngine(name: string, engines: Engines, isCluster = false): string {
  return engines.get(name)?.capabilities.durability === 'none' ? internalEngine(engines, name, isCluster) : name;
}

function differences(was: object, now: object): Record<string, unknown> {
  const others = new Map<string, unknown>(Object.entries(now));
  return Object.fromEntries(
    Object.entries(was).flatMap(([key, value]) => {
      const other = others.get(key);
      if (isDeepStrictEqual(value, other)) return [];
      const isSection =
        key !== 'engineSettings' && !Array.isArray(value) && value instanceof Object && other instanceof Object;
      return [[key, isSection ? differences(value, other) : value]];
    }),
  );
}
