/**
 * Pure functions that resolve a topic's settings. The topic's own settings override those of the first matching rule,
 * which override the cluster defaults.
 */

import { NO_ARCHIVE, type TopicOverrides, type TopicSettings } from '../topic.ts';
import { isInternal } from './internal.ts';
import { DEFAULT_MESSAGE_BYTES, type TopicPolicy, type TopicRule } from './policy.ts';
import { queueOfSeparateTopic } from './separate-queues.ts';
import { deleteRetentionOf } from './stored/group-tombstones.ts';
import { NO_TABLE, TABLE_DIRECTORY } from './tables/settings.ts';
import { DEFAULT_KEEP_LOCAL_MS, instancesOf } from './tiers.ts';

export interface ResolvedSettings {
  readonly settings: TopicSettings;
  readonly origins: Readonly<Record<string, string>>;
}

/**
 * This annotation raises the default of `maxMessageBytes`. Unlike a setting, it still lets the topic move to an engine
 * with a lower limit.
 */
const LARGE_MESSAGES_ANNOTATION = 'robust.large-messages';
const LARGE_MESSAGE_BYTES = 16 * 1024 * 1024;
/**
 * Set for a durable queue, for retries and for dead letters. Such a topic never inherits an engine that loses its
 * records when the node stops.
 */
export const DURABLE_ANNOTATION = 'robust.durable';

export const SETTING_PATHS: readonly string[] = [
  'engine',
  'engineSettings',
  'shards',
  'retention.ms',
  'retention.bytes',
  'segment.bytes',
  'segment.ms',
  'protected',
  'cleanup',
  'deleteRetentionMs',
  'minCompactionLagMs',
  'maxCompactionLagMs',
  'minDirtyRatio',
  'maxMessageBytes',
  'valueSchema',
  'keySchema',
  'schemaFraming',
  'messageTtlMs',
  'deadLetterTopic',
  'maxDeliveries',
  'archive.to',
  'archive.after',
  'archive.within',
  'archive.keepLocal',
  'archive.tiers',
  'table.to',
  'table.every',
  'table.retention',
  'table.schema',
] as const;

/** The settings that name engine instances, each with its values that do not. A list names one in each entry's `to`. */
export const INSTANCE_SETTINGS: ReadonlyMap<string, readonly string[]> = new Map([
  ['engine', []],
  ['archive.to', [NO_ARCHIVE]],
  ['archive.tiers', []],
  ['table.to', [TABLE_DIRECTORY, NO_TABLE]],
]);

interface NamedInstance {
  readonly name: string;
  readonly path: readonly (string | number)[];
  readonly keywords: readonly string[];
}

export function resolveSettings(name: string, overrides: TopicOverrides, policy: TopicPolicy): ResolvedSettings {
  const rule = ruleOf(name, overrides, policy.rules);
  const queue = queueOfSeparateTopic(name, overrides);
  const configured = (settings: TopicOverrides): TopicOverrides =>
    queue === undefined ? settings : withNameInSubjects(settings, queue);
  const isUnfit = ({ engine }: TopicOverrides): boolean =>
    overrides.annotations?.[DURABLE_ANNOTATION] === 'true' && !!engine && policy.isVolatile?.(engine) === true;
  let ofRule = configured(rule?.overrides ?? {});
  if (isUnfit(ofRule)) ofRule = { ...ofRule, engine: null, engineSettings: null };
  let defaults = configured(policy.defaults);
  if (isUnfit(defaults) && policy.durableEngine)
    defaults = { ...defaults, engine: policy.durableEngine(), engineSettings: {} };
  const origins: Record<string, string> = {};
  const values: Record<string, unknown> = {};
  for (const path of SETTING_PATHS) {
    const own = overrideAt(overrides, path);
    const fromRule = overrideAt(ofRule, path);
    if (own !== undefined && own !== null) {
      values[path] = own;
      origins[path] = 'topic';
    } else if (rule !== undefined && fromRule !== undefined && fromRule !== null) {
      values[path] = fromRule;
      origins[path] = `rule ${rule.match}`;
    } else {
      values[path] = valueAt(defaults, path);
      origins[path] = 'default';
    }
  }
  const table = {
    ...(values['table.to'] !== undefined && { to: values['table.to'] }),
    ...(values['table.every'] !== undefined && { every: values['table.every'] }),
    ...(values['table.retention'] !== undefined && { retention: values['table.retention'] }),
    ...(values['table.schema'] !== undefined && { schema: values['table.schema'] }),
  };
  // a default interval or retention alone must not give every topic a table
  const hasTable = Object.keys(table).some((key) => key === 'to' || origins[`table.${key}`] !== 'default');
  const settings = {
    engine: values.engine,
    engineSettings: values.engineSettings,
    shards: values.shards,
    retention: { ms: values['retention.ms'], bytes: values['retention.bytes'] },
    segment: { bytes: values['segment.bytes'], ms: values['segment.ms'] },
    // brokers delete their own state
    ...(values.protected !== undefined && !isInternal(name) && { protected: values.protected }),
    cleanup: values.cleanup,
    deleteRetentionMs: deleteRetentionOf(name, values.deleteRetentionMs),
    minCompactionLagMs: values.minCompactionLagMs,
    ...(values.maxCompactionLagMs !== undefined && { maxCompactionLagMs: values.maxCompactionLagMs }),
    minDirtyRatio: values.minDirtyRatio,
    maxMessageBytes: values.maxMessageBytes,
    ...(values.valueSchema !== undefined && { valueSchema: values.valueSchema }),
    ...(values.keySchema !== undefined && { keySchema: values.keySchema }),
    ...(values.schemaFraming !== undefined && { schemaFraming: values.schemaFraming }),
    // a default meant for users' messages must not expire the brokers' state
    ...(values.messageTtlMs !== undefined && !isInternal(name) && { messageTtlMs: values.messageTtlMs }),
    ...(values.deadLetterTopic !== undefined && { deadLetterTopic: values.deadLetterTopic }),
    ...(values.maxDeliveries !== undefined && { maxDeliveries: values.maxDeliveries }),
    archive: {
      to: values['archive.to'],
      after: values['archive.after'],
      keepLocal: values['archive.keepLocal'],
      ...withinOf(values, origins),
      ...(values['archive.tiers'] !== undefined && { tiers: values['archive.tiers'] }),
    },
    ...(hasTable && !isInternal(name) && { table }),
  } as TopicSettings; // each path was taken from a value of the same shape
  if (origins.maxMessageBytes !== 'default' || settings.maxMessageBytes !== DEFAULT_MESSAGE_BYTES)
    return { settings, origins };
  const isLarge = overrides.annotations?.[LARGE_MESSAGES_ANNOTATION] === 'true';
  const limits = instancesOf(settings).flatMap((instance) => policy.batchBytesOf?.(instance) ?? []);
  const maxMessageBytes = Math.min(isLarge ? LARGE_MESSAGE_BYTES : DEFAULT_MESSAGE_BYTES, ...limits);
  return { settings: { ...settings, maxMessageBytes }, origins };
}

/** The first rule that matches the topic's name, or the name of the queue whose separate topic it is. */
export function ruleOf(name: string, overrides: TopicOverrides, rules: readonly TopicRule[]): TopicRule | undefined {
  const queue = queueOfSeparateTopic(name, overrides);
  return rules.find(({ match }) => globMatches(match, name) || (queue !== undefined && globMatches(match, queue)));
}

/** Replaces `%t` in each subject with the name. */
export function withNameInSubjects<Settings extends TopicOverrides>(settings: Settings, name: string): Settings {
  const resolved: Record<string, unknown> = Object.fromEntries(Object.entries(settings));
  for (const path of ['keySchema', 'valueSchema', 'table.schema']) {
    const subject = valueAt(resolved, path);
    if (typeof subject === 'string') setAt(resolved, path, subject.replaceAll('%t', name));
  }
  return resolved as Settings; // only strings were replaced
}

/** `archive.within` if it applies, with the default of `keepLocal` that keeps the disks small. */
function withinOf(values: Record<string, unknown>, origins: Record<string, string>): Partial<TopicSettings['archive']> {
  const within = Number(values['archive.within'] ?? -1);
  if (within === -1 || values['archive.to'] === NO_ARCHIVE) return {};
  const isDefault = origins['archive.keepLocal'] === 'default' && values['archive.keepLocal'] === DEFAULT_KEEP_LOCAL_MS;
  return { within, ...(isDefault && { keepLocal: Math.min(2 * within, DEFAULT_KEEP_LOCAL_MS) }) };
}

/** The defaults and each rule's settings, with a name for messages. */
export function settingsOfPolicy({ defaults, rules }: TopicPolicy): (readonly [name: string, TopicOverrides])[] {
  // a default interval or retention alone gives no topic a table
  const { table, ...others } = defaults;
  const withoutTable = table?.schema === undefined ? others : { ...others, table: { ...table, to: NO_TABLE } };
  return [
    ['the defaults', table?.to === undefined ? withoutTable : defaults],
    ...rules.map(({ match, overrides }) => [`topic rule ${match}`, overrides] as const),
  ];
}

/** The engine instances that some topic settings name. The settings may be partial, and not yet validated. */
export function namedInstances(settings: unknown): NamedInstance[] {
  return [...INSTANCE_SETTINGS].flatMap(([setting, keywords]) => {
    const [keys, value] = [setting.split('.'), valueAt(settings, setting)];
    const paths = Array.isArray(value) ? value.map((_, index) => [...keys, index, 'to']) : [keys];
    return paths.flatMap((path) => {
      const name = valueAt(settings, path.join('.'));
      return typeof name === 'string' && !keywords.includes(name) ? { name, path, keywords } : [];
    });
  });
}

/** Applies `changes` to a topic's overrides. `null` removes a setting. */
export function mergeOverrides(before: TopicOverrides, changes: TopicOverrides): TopicOverrides {
  const merged: Record<string, unknown> = {};
  for (const path of SETTING_PATHS) {
    const changed = overrideAt(changes, path);
    const value = changed === undefined ? valueAt(before, path) : changed;
    if (value !== undefined && value !== null) setAt(merged, path, value);
  }
  const annotations = { ...before.annotations, ...changes.annotations };
  const kept = Object.entries(annotations).filter(([, value]) => value !== null);
  if (kept.length > 0) merged.annotations = Object.fromEntries(kept);
  return merged as TopicOverrides; // built path by path
}

/** Overrides that set these paths. Having no tiers takes an empty list, since the defaults may have some. */
export function overridesOf(values: ReadonlyMap<string, unknown>): TopicOverrides {
  const overrides: Record<string, unknown> = {};
  for (const [path, value] of values) setAt(overrides, path, value ?? (path === 'archive.tiers' ? [] : null));
  return overrides;
}

export function setAt(overrides: Record<string, unknown>, path: string, value: unknown): void {
  const [section, key] = path.split('.') as [string, string | undefined]; // a path has one or two parts
  overrides[section] = key === undefined ? value : { ...(overrides[section] as object | undefined), [key]: value };
}

/** `*` matches any number of characters, `?` matches one, and everything else matches itself. */
export function globMatches(pattern: string, name: string): boolean {
  let p = 0;
  let n = 0;
  let star = -1;
  let retry = 0;
  while (n < name.length) {
    if (p < pattern.length && pattern[p] === '*') {
      star = p++;
      retry = n;
    } else if (p < pattern.length && (pattern[p] === '?' || pattern[p] === name[n])) {
      p++;
      n++;
    } else if (star >= 0) {
      p = star + 1;
      n = ++retry;
    } else {
      return false;
    }
  }
  while (pattern[p] === '*') p++;
  return p === pattern.length;
}

/**
 * `table: {}` is short for `table: { to: directory }`. This does not apply to the defaults, where a mistyped
 * environment variable can leave an empty section.
 */
function overrideAt(overrides: TopicOverrides, path: string): unknown {
  const { table } = overrides;
  return path === 'table.to' && table && Object.keys(table).length === 0 ? TABLE_DIRECTORY : valueAt(overrides, path);
}

export function valueAt(value: unknown, path: string): unknown {
  let found: unknown = value;
  for (const key of path.split('.')) {
    if (typeof found !== 'object' || found === null) return undefined;
    found = (found as Record<string, unknown>)[key]; // checked above to be an object
  }
  return found;
}
