/**
 * Every Kafka topic config and how this broker handles it, in the alphabetical order that tools show.
 *
 * - `Setting`: the config maps to a topic setting with a different name.
 * - `FixedConfig`: the behavior is the same for every topic. Values that request that behavior, or only tune Kafka's
 *   storage, are accepted and stored for tools that compare what they set with what they read back. Other values are
 *   rejected with a reason. Timestamp configs are stored the same way, and Produce enforces them.
 */
import type { TopicOverrides, TopicSettings } from '@robustmq/core';
import { type ConfigType, formatInteger, LONG_MAX, listFrom, parseInteger } from './config-value.ts';

export interface TopicConfig {
  readonly name: string;
  readonly type: ConfigType;
  readonly about: string;
  /** The Kafka broker config that provides the default. */
  readonly broker?: string;
  /** Shown only if set. Kafka 4 removed the config, but clients and mirrors of older clusters still send it. */
  readonly retired?: true;
  readonly behavior: Setting | FixedConfig;
}

/** A config that maps to a topic setting. */
export interface Setting {
  /** The setting's key in `Topic.origins`. */
  readonly path: string;
  /** @returns the overrides to apply, or an error message */
  parse(value: string): TopicOverrides | string;
  /** The overrides that reset the setting to its default. */
  readonly reset: TopicOverrides;
  show(settings: TopicSettings): string;
}

export interface FixedConfig {
  readonly defaultValue: string;
  accepts(value: string): boolean;
  /** The error message for a value that is not accepted. */
  readonly rejectionMessage: string;
}

export const TOPIC_CONFIGS: readonly TopicConfig[] = [
  {
    name: 'cleanup.policy',
    type: 'list',
    broker: 'log.cleanup.policy',
    about: 'delete: delete old segments; compact: keep the newest record of each key; both with a comma',
    behavior: {
      path: 'cleanup',
      parse: (value) =>
        CLEANUP[listFrom(value).toSorted().join(',')] ?? 'expected delete, compact, or both with a comma',
      reset: { cleanup: null },
      show: (settings) => settings.cleanup,
    },
  },
  compressionLevelConfig('compression.gzip.level', '-1', [-1, 9]),
  compressionLevelConfig('compression.lz4.level', '9', [1, 17]),
  compressionLevelConfig('compression.zstd.level', '3', [-131_072, 22]),
  {
    name: 'compression.type',
    type: 'string',
    broker: 'compression.type',
    about: 'No effect: batches are stored and served with the compression that the producer used',
    behavior: oneOf('producer', 'uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'),
  },
  integerSetting('delete.retention.ms', 'long', 0, 'How long a compacted topic keeps a tombstone', {
    broker: 'log.cleaner.delete.retention.ms',
    path: 'deleteRetentionMs',
    set: (deleteRetentionMs) => ({ deleteRetentionMs }),
    get: (settings) => settings.deleteRetentionMs,
  }),
  {
    name: 'file.delete.delay.ms',
    type: 'long',
    broker: 'log.segment.delete.delay.ms',
    about: 'No effect: the node setting storage.deleteGraceMs controls how long a dropped segment is kept',
    behavior: anyInteger('60000', 'long', 0),
  },
  flushConfig('flush.messages', 'log.flush.interval.messages', 1),
  flushConfig('flush.ms', 'log.flush.interval.ms', 0),
  throttledReplicasConfig('follower.replication.throttled.replicas'),
  {
    name: 'index.interval.bytes',
    type: 'int',
    broker: 'log.index.interval.bytes',
    about: 'No effect: the engine manages its own indexes',
    behavior: anyInteger('4096', 'int', 0),
  },
  throttledReplicasConfig('leader.replication.throttled.replicas'),
  tieredStorageConfig('local.retention.bytes', 'long', anyInteger('-2', 'long', -2), 'log.local.retention.bytes'),
  tieredStorageConfig('local.retention.ms', 'long', anyInteger('-2', 'long', -2), 'log.local.retention.ms'),
  integerSetting(
    'max.compaction.lag.ms',
    'long',
    1,
    'Compact once a record has waited this long, regardless of the dirty ratio',
    {
      broker: 'log.cleaner.max.compaction.lag.ms',
      path: 'maxCompactionLagMs',
      set: (maxCompactionLagMs) => ({ maxCompactionLagMs }),
      get: (settings) => settings.maxCompactionLagMs ?? Number.MAX_SAFE_INTEGER,
    },
  ),
  integerSetting('max.message.bytes', 'int', 0, 'Maximum batch size, as sent by the producer', {
    broker: 'message.max.bytes',
    path: 'maxMessageBytes',
    set: (maxMessageBytes) => ({ maxMessageBytes }),
    get: (settings) => settings.maxMessageBytes,
  }),
  {
    name: 'message.downconversion.enable',
    type: 'boolean',
    retired: true,
    about: 'Batches are never converted for consumers of old message formats',
    behavior: oneOf('false', 'true'),
  },
  {
    name: 'message.format.version',
    type: 'string',
    retired: true,
    about: 'Batches have message format 2, which Kafka has had since 0.11',
    behavior: {
      defaultValue: '3.0-IV1',
      accepts: (value) => /^(0\.11|[1-9]\d*\.\d+)/.test(value),
      rejectionMessage: 'only message format 2 is supported, which requires 0.11 or later',
    },
  },
  timestampLimit('message.timestamp.after.max.ms', 'log.message.timestamp.after.max.ms'),
  timestampLimit('message.timestamp.before.max.ms', 'log.message.timestamp.before.max.ms'),
  { ...timestampLimit('message.timestamp.difference.max.ms'), retired: true },
  {
    name: 'message.timestamp.type',
    type: 'string',
    broker: 'log.message.timestamp.type',
    about: 'CreateTime: records keep the timestamp set by the producer; LogAppendTime: the node sets the timestamp',
    behavior: {
      defaultValue: 'CreateTime',
      accepts: (value) => value === 'CreateTime' || value === 'LogAppendTime',
      rejectionMessage: 'expected CreateTime or LogAppendTime',
    },
  },
  {
    name: 'min.cleanable.dirty.ratio',
    type: 'double',
    broker: 'log.cleaner.min.cleanable.ratio',
    about: 'Compact a topic once this share of its bytes is new',
    behavior: {
      path: 'minDirtyRatio',
      parse(value) {
        const minDirtyRatio = /^\d*\.?\d+(e-?\d+)?$/i.test(value) ? Number(value) : Number.NaN;
        return minDirtyRatio >= 0 && minDirtyRatio <= 1 ? { minDirtyRatio } : 'expected a number from 0 to 1';
      },
      reset: { minDirtyRatio: null },
      show: (settings) => String(settings.minDirtyRatio),
    },
  },
  integerSetting(
    'min.compaction.lag.ms',
    'long',
    0,
    'Keep each record at least this long before compaction may drop it',
    {
      broker: 'log.cleaner.min.compaction.lag.ms',
      path: 'minCompactionLagMs',
      set: (minCompactionLagMs) => ({ minCompactionLagMs }),
      get: (settings) => settings.minCompactionLagMs,
    },
  ),
  {
    name: 'min.insync.replicas',
    type: 'int',
    broker: 'min.insync.replicas',
    about: 'Durability depends on the engine of the topic; 2 is accepted if the engine survives the loss of a node',
    behavior: {
      ...anyInteger('1', 'int', 1, 2),
      rejectionMessage: 'expected 1 or 2; a larger quorum is a setting of the topic’s engine',
    },
  },
  {
    name: 'preallocate',
    type: 'boolean',
    broker: 'log.preallocate',
    about: 'No effect: the engine manages its own files',
    behavior: oneOf('false', 'true'),
  },
  tieredStorageConfig('remote.log.copy.disable', 'boolean', oneOf('false', 'true')),
  tieredStorageConfig('remote.log.delete.on.disable', 'boolean', oneOf('false', 'true')),
  tieredStorageConfig(
    'remote.storage.enable',
    'boolean',
    onlyValue('false', 'old segments are moved by the topic’s archive: robust-server topic alter --archive-to'),
  ),
  integerSetting('retention.bytes', 'long', -1, 'How many bytes a partition may keep; -1: no limit', {
    broker: 'log.retention.bytes',
    path: 'retention.bytes',
    set: (bytes) => ({ retention: { bytes } }),
    get: (settings) => settings.retention.bytes,
  }),
  integerSetting('retention.ms', 'long', -1, 'How long records are kept; -1: forever', {
    broker: 'log.retention.ms',
    path: 'retention.ms',
    set: (ms) => ({ retention: { ms } }),
    get: (settings) => settings.retention.ms,
  }),
  {
    name: 'robustmq.engine',
    type: 'string',
    about: 'Engine instance for new segments',
    behavior: {
      path: 'engine',
      parse: (value) => (value === '' ? 'expected the name of an engine instance' : { engine: value }),
      reset: { engine: null },
      show: (settings) => settings.engine,
    },
  },
  integerSetting(
    'robustmq.message.ttl.ms',
    'long',
    -1,
    'Time to live of records that have no expiry of their own; -1: never expire',
    {
      path: 'messageTtlMs',
      set: (messageTtlMs) => ({ messageTtlMs }),
      get: (settings) => settings.messageTtlMs ?? -1,
    },
  ),
  {
    name: 'robustmq.protected',
    type: 'boolean',
    about: 'Refuse to delete the topic, and any request or change that deletes its records',
    behavior: {
      path: 'protected',
      parse: (value) => (/^(true|false)$/i.test(value) ? { protected: /^t/i.test(value) } : 'expected true or false'),
      reset: { protected: null },
      show: (settings) => String(settings.protected === true),
    },
  },
  integerSetting('segment.bytes', 'int', 1, 'Size at which a segment is sealed', {
    broker: 'log.segment.bytes',
    path: 'segment.bytes',
    set: (bytes) => ({ segment: { bytes } }),
    get: (settings) => settings.segment.bytes,
  }),
  {
    name: 'segment.index.bytes',
    type: 'int',
    broker: 'log.index.size.max.bytes',
    about: 'No effect: the engine manages its own indexes',
    behavior: anyInteger('10485760', 'int', 4),
  },
  {
    name: 'segment.jitter.ms',
    type: 'long',
    broker: 'log.roll.jitter.ms',
    about: 'No effect: no jitter is subtracted from segment.ms',
    behavior: anyInteger('0', 'long', 0),
  },
  integerSetting('segment.ms', 'long', 1, 'Age at which a segment is sealed', {
    broker: 'log.roll.ms',
    path: 'segment.ms',
    set: (ms) => ({ segment: { ms } }),
    get: (settings) => settings.segment.ms,
  }),
  {
    name: 'unclean.leader.election.enable',
    type: 'boolean',
    broker: 'unclean.leader.election.enable',
    about:
      'No effect: a partition that lacks acknowledged records is never served, unless the operator accepts the loss',
    behavior: oneOf('false', 'true'),
  },
];

const CLEANUP: Readonly<Record<string, TopicOverrides>> = {
  delete: { cleanup: 'delete' },
  compact: { cleanup: 'compact' },
  'compact,delete': { cleanup: 'compact,delete' },
};

export function isSetting(behavior: Setting | FixedConfig): behavior is Setting {
  return 'path' in behavior;
}

function integerSetting(
  name: string,
  type: 'int' | 'long',
  min: number,
  about: string,
  at: {
    readonly broker?: string;
    readonly path: string;
    readonly set: (value: number | null) => TopicOverrides;
    readonly get: (settings: TopicSettings) => number;
  },
): TopicConfig {
  const parse = (text: string): TopicOverrides | string => {
    const value = parseInteger(type, text, min);
    return typeof value === 'string' ? value : at.set(value);
  };
  const show = (settings: TopicSettings): string => formatInteger(at.get(settings));
  const behavior = { path: at.path, parse, reset: at.set(null), show };
  return { name, type, about, ...(at.broker === undefined ? {} : { broker: at.broker }), behavior };
}

function onlyValue(defaultValue: string, rejectionMessage: string): FixedConfig {
  return { defaultValue, rejectionMessage, accepts: (value) => value === defaultValue };
}

function oneOf(defaultValue: string, ...others: readonly string[]): FixedConfig {
  const all = [defaultValue, ...others];
  return {
    defaultValue,
    rejectionMessage: `expected one of ${all.join(', ')}`,
    accepts: (value) => all.includes(value),
  };
}

function anyInteger(
  defaultValue: string,
  type: 'int' | 'long',
  min: number,
  max = Number.POSITIVE_INFINITY,
): FixedConfig {
  const accepts = (text: string): boolean => {
    const value = parseInteger(type, text, min);
    return typeof value === 'number' && value <= max;
  };
  const range = Number.isFinite(max) ? `from ${min} to ${max}` : `of at least ${min}`;
  return { defaultValue, accepts, rejectionMessage: `expected a whole number ${range}` };
}

function compressionLevelConfig(
  name: string,
  defaultValue: string,
  [min, max]: readonly [number, number],
): TopicConfig {
  const about = 'No effect: the broker does not recompress batches';
  return { name, type: 'int', broker: name, about, behavior: anyInteger(defaultValue, 'int', min, max) };
}

function flushConfig(name: string, broker: string, min: number): TopicConfig {
  const about = 'No effect: a record is acknowledged only once it is as durable as the topic’s engine makes it';
  return { name, type: 'long', broker, about, behavior: anyInteger(LONG_MAX, 'long', min) };
}

function throttledReplicasConfig(name: string): TopicConfig {
  return {
    name,
    type: 'list',
    about: 'Nothing is copied between replicas, so there is nothing to throttle',
    behavior: {
      defaultValue: '',
      accepts: (value) => /^(\*|(\d+:\d+(,\d+:\d+)*)?)$/.test(value),
      rejectionMessage: 'expected * or a list of partition:broker',
    },
  };
}

function tieredStorageConfig(name: string, type: ConfigType, behavior: FixedConfig, broker?: string): TopicConfig {
  return {
    name,
    type,
    ...(broker === undefined ? {} : { broker }),
    about: 'Old segments go to another engine when the topic has an archive (robust-server topic alter --archive-to)',
    behavior,
  };
}

function timestampLimit(name: string, broker?: string): TopicConfig {
  return {
    name,
    type: 'long',
    ...(broker === undefined ? {} : { broker }),
    about: 'A batch is rejected if a record timestamp differs from the clock of the node by more than this',
    behavior: anyInteger(LONG_MAX, 'long', 0),
  };
}
