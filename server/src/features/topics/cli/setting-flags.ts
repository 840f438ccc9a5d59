/** Topic settings on the command line: their flags, and the text form of their values. */
import type { ArchiveTier } from '@robustmq/core';
import { didYouMean, formatUnit, missingUnit, parseUnit } from '@robustmq/core/internal/cli';
import type { Json } from '@robustmq/core/internal/config';
import type { Call, Command } from '../../../cli/command.ts';
import { usage } from '../../../cli/parse.ts';
import { mirrorView } from '../../mirror/cli/topic-view.ts';
import { tableView } from '../../tables/cli/topic-view.ts';
import type { SettingFlag, TopicView } from './topic-view.ts';

const NO_TIERS = 'none';

export const TOPIC_VIEWS: readonly TopicView[] = [tableView, mirrorView];

/** Flags for topic settings, and the setting each stands for. */
export const SETTING_FLAGS: Readonly<Record<string, SettingFlag>> = {
  engine: { value: 'INSTANCE', help: 'Engine instance for new segments', path: ['engine'] },
  'engine-settings': {
    value: 'JSON',
    help: 'Settings of the engine for this topic, such as {"replicas":5}',
    path: ['engineSettings'],
  },
  shards: {
    value: 'N',
    help: 'Number of shards (Kafka partitions); can be increased later',
    path: ['shards'],
  },
  retention: {
    value: 'TIME',
    help: 'How long records are kept, such as 7d, or never',
    path: ['retention', 'ms'],
    hint: 'Use a duration such as 7d, or never',
  },
  'retention-bytes': {
    value: 'SIZE',
    help: 'Maximum size of a shard, such as 10GiB, or unlimited',
    path: ['retention', 'bytes'],
    hint: 'Use a size such as 10GiB, or unlimited',
  },
  'segment-bytes': { value: 'SIZE', help: 'Size at which a segment is sealed', path: ['segment', 'bytes'] },
  'segment-time': { value: 'TIME', help: 'Age at which a segment is sealed', path: ['segment', 'ms'] },
  cleanup: { value: 'POLICY', help: 'delete, compact, or compact,delete', path: ['cleanup'] },
  protected: {
    value: 'BOOL',
    help: 'true: refuse to delete the topic, and any request or change that deletes its records; false: allow them',
    path: ['protected'],
  },
  'archive-to': {
    value: 'INSTANCE',
    help: "Engine instance to archive old segments to; none moves them back to the topic's engine",
    path: ['archive', 'to'],
  },
  'archive-after': {
    value: 'TIME',
    help: 'Archive a segment this long after its last append, such as 10m',
    path: ['archive', 'after'],
  },
  'archive-within': {
    value: 'TIME',
    help: 'Make every record restorable from the archive within this time, such as 1m; never: use --archive-after',
    path: ['archive', 'within'],
    hint: 'Use a duration such as 1m, or never',
  },
  'archive-tiers': {
    value: 'LIST',
    help: 'Colder tiers after --archive-to, each with its age, such as cold:30d,frozen:365d; or none',
    path: ['archive', 'tiers'],
  },
  'keep-local': {
    value: 'TIME',
    help: "Keep a copy on the topic's own engine this long, such as 1h; never: as long as the retention",
    path: ['archive', 'keepLocal'],
    hint: 'Use a duration such as 1h, or never',
  },
  ...Object.assign({}, ...TOPIC_VIEWS.map(({ settingFlags }) => settingFlags)),
  'dead-letter-topic': {
    value: 'TOPIC',
    help: 'Topic for messages that consumers reject or fail to process too often',
    path: ['deadLetterTopic'],
  },
  'max-deliveries': { value: 'N', help: 'Maximum delivery attempts per message', path: ['maxDeliveries'] },
  'max-message-bytes': { value: 'SIZE', help: 'Largest batch a client may send', path: ['maxMessageBytes'] },
  'value-schema': {
    value: 'SUBJECT',
    help: 'Reject values that do not match this subject; none disables the check',
    path: ['valueSchema'],
  },
  'key-schema': {
    value: 'SUBJECT',
    help: 'Reject keys that do not match this subject; none disables the check',
    path: ['keySchema'],
  },
  'schema-framing': {
    value: 'KIND',
    help: 'confluent: validated payloads must begin with a schema id; plain: they have no id; any: either',
    path: ['schemaFraming'],
  },
  'message-ttl': {
    value: 'TIME',
    help: 'Records without their own expiry expire this long after their timestamp, or never',
    path: ['messageTtlMs'],
    hint: 'Use a duration such as 5m, or never',
  },
};

/** The settings that `--reset` accepts: all except the shard count, which cannot be reduced. */
const RESETTABLE_SETTINGS = Object.values(SETTING_FLAGS)
  .map(({ path }) => path.join('.'))
  .filter((path) => path !== 'shards')
  .concat('deleteRetentionMs', 'minCompactionLagMs', 'maxCompactionLagMs', 'minDirtyRatio');

export function settingsOf(call: Call, command: Command): Record<string, Json> {
  const settings: Record<string, Json> = {};
  for (const [flag, setting] of Object.entries(SETTING_FLAGS)) {
    const text = call.flags.get(flag);
    if (text !== undefined) setPath(settings, setting.path, settingFrom(flag, setting, text, command));
  }
  for (const path of call.flags.all('reset')) {
    if (!RESETTABLE_SETTINGS.includes(path))
      throw usage(
        command,
        `--reset can't be ${JSON.stringify(path)}`,
        didYouMean(path, RESETTABLE_SETTINGS) ?? `Use one of ${RESETTABLE_SETTINGS.toSorted().join(', ')}`,
      );
    setPath(settings, path.split('.'), null);
  }
  return settings;
}

function settingFrom(flag: string, { value: kind, hint }: SettingFlag, text: string, command: Command): Json {
  // "none" disables the setting for other flags, but here it would be taken as a topic name
  if (flag === 'dead-letter-topic' && text === 'none')
    throw usage(
      command,
      `--${flag} can't be "none"`,
      'Remove the setting with: topic alter TOPIC --reset deadLetterTopic',
    );
  if (flag === 'archive-tiers') return parseTiers(text, command);
  if (kind === 'JSON')
    try {
      return JSON.parse(text);
    } catch {
      throw usage(command, `--${flag} must be JSON`, `Quote it for the shell: '{"replicas":5}'`);
    }
  if (kind === 'BOOL') {
    if (text === 'true' || text === 'false') return text === 'true';
    throw usage(command, `--${flag} can't be ${JSON.stringify(text)}`, 'Use true or false');
  }
  if (kind !== 'TIME' && kind !== 'SIZE' && kind !== 'N') return text;
  const unit = kind === 'TIME' ? 'ms' : 'bytes';
  const value = kind === 'N' ? (/^[0-9]+$/.test(text) ? Number(text) : undefined) : parseUnit(unit, text, flag);
  if (value === undefined)
    throw usage(command, `--${flag} can't be ${JSON.stringify(text)}`, missingUnit(unit, text) ?? hint);
  return value;
}

function setPath(settings: Record<string, Json>, path: readonly string[], value: Json): void {
  const [first = '', second] = path;
  if (second === undefined) settings[first] = value;
  // merge into a section that an earlier flag may have created
  else settings[first] = { ...((settings[first] ?? {}) as Record<string, Json>), [second]: value };
}

export function formatSettingValue(path: string, value: Json): string {
  // the node has validated the list
  if (path === 'archive.tiers') return formatTiers(value as ReturnType<typeof parseTiers>);
  if (typeof value !== 'number') return typeof value === 'string' ? value : JSON.stringify(value);
  const flag = Object.values(SETTING_FLAGS).find((one) => one.path.join('.') === path);
  if (flag?.value === 'TIME' || /(^|\.)ms$|Ms$|^archive\./.test(path)) return formatUnit('ms', value);
  return /(^|\.)bytes$|Bytes$/.test(path) ? formatUnit('bytes', value) : String(value);
}

/** @throws USAGE */
function parseTiers(text: string, command: Command): { to: string; after: number }[] {
  if (text === NO_TIERS) return [];
  return text.split(',').map((tier) => {
    const [, to, age = ''] = /^([^:]+):(.+)$/.exec(tier.trim()) ?? [];
    const after = parseUnit('ms', age);
    if (to !== undefined && after !== undefined && after > 0) return { to, after };
    throw usage(
      command,
      `--archive-tiers can't be ${JSON.stringify(text)}`,
      missingUnit('ms', age) ?? 'List instances and ages, such as cold:30d,frozen:365d, or use none',
    );
  });
}

function formatTiers(tiers: readonly ArchiveTier[]): string {
  return tiers.map(({ to, after }) => `${to}:${formatUnit('ms', after)}`).join(',') || NO_TIERS;
}
