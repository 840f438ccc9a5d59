import { Ajv } from 'ajv';
import { isHeldTopic } from '../broker/internal-names.ts';
import type { EngineInfo, EngineInstance } from '../engine/instance.ts';
import { isWeaker } from '../engine/instance.ts';
import { StorageError } from '../runtime/errors.ts';
import { formatUnit } from '../runtime/units.ts';
import { isInternal } from '../settings/internal.ts';
import { asksForTable, MAX_TABLE_EVERY_MS, MIN_TABLE_EVERY_MS } from '../settings/tables/settings.ts';
import { instancesOf, MAX_COLDER_TIERS, MAX_WITHIN_MS, MIN_WITHIN_MS } from '../settings/tiers.ts';
import type { StorageOptions } from '../shard/options.ts';
import { NO_ARCHIVE, type Topic, type TopicOverrides, type TopicSettings } from '../topic.ts';
import { checkTableStore } from './table-store.ts';

const TOPIC_NAME_PATTERN = /^[A-Za-z0-9._-]{1,249}$/;
const MAX_SHARDS = 10_000;
const MIN_SEGMENT_BYTES = 1024;
const MIN_TABLE_RETENTION_MS = 86_400_000;

/** @throws TOPIC_INVALID */
export function checkTopicName(name: string): void {
  if (!TOPIC_NAME_PATTERN.test(name) || name === '.' || name === '..')
    throw new StorageError('TOPIC_INVALID', `${JSON.stringify(name.slice(0, 300))} is not a valid topic name`, {
      hint: 'Use 1 to 249 letters, digits, ".", "_" and "-", but not "." or ".."',
    });
}

/** Where a node can store a topic's data. */
export interface Stores extends Pick<StorageOptions, 'lacksTableDirectory'> {
  readonly engines: ReadonlyMap<string, EngineInfo>;
}

/**
 * Checks that a request results in valid settings that the stores support. A rule or the defaults have no `topic`.
 * @throws TOPIC_INVALID, ENGINE_UNKNOWN, NOT_SUPPORTED
 */
export function checkRequest(request: TopicOverrides, settings: TopicSettings, stores: Stores, topic?: string): void {
  checkWithin(request, settings, stores.engines);
  checkSettings(settings, stores.engines);
  checkTiersApply(request, settings);
  // a missing table store must not block other changes of a topic
  if (topic !== undefined && request.table === undefined) return;
  if (topic !== undefined && isInternal(topic) && asksForTable(request))
    throw new StorageError('TOPIC_INVALID', `${topic} is an internal topic, so it cannot have a table`);
  checkTableStore(settings, stores.engines, stores.lacksTableDirectory);
}

/** Like the colder tiers, `archive.within` is ignored without an archive, unless the request itself sets it. */
function checkWithin(request: TopicOverrides, { archive }: TopicSettings, engines: Stores['engines']): void {
  const within = request.archive?.within ?? archive.within ?? -1;
  if (within === -1) return;
  checkIntegerRange('archive.within', within, MIN_WITHIN_MS, MAX_WITHIN_MS);
  if (archive.to === NO_ARCHIVE)
    throw new StorageError('TOPIC_INVALID', 'archive.within is set, but archive.to is none', {
      hint: 'Name the archive with archive.to (--archive-to)',
    });
  if (engines.get(archive.to)?.hasMinimumDuration === true)
    throw new StorageError(
      'NOT_SUPPORTED',
      `archive.within is set, but ${archive.to} bills a minimum storage duration`,
      {
        hint: 'Use a standard storage class for archive.to, and list this instance in archive.tiers',
      },
    );
}

function checkSettings(settings: TopicSettings, engines: ReadonlyMap<string, EngineInfo>): void {
  const engine = engines.get(settings.engine);
  if (engine === undefined)
    throw new StorageError('ENGINE_UNKNOWN', `no engine instance is named ${JSON.stringify(settings.engine)}`, {
      hint: `Configured instances: ${[...engines.keys()].join(', ')}`,
    });
  if (!engine.capabilities.append)
    throw new StorageError('NOT_SUPPORTED', `engine ${settings.engine} accepts whole segments only, not appends`, {
      hint: 'Use it as a cold tier',
    });
  checkIntegerRange('shards', settings.shards, 1, MAX_SHARDS);
  checkIntegerRange('retention.ms', settings.retention.ms, -1, Number.MAX_SAFE_INTEGER);
  checkIntegerRange('retention.bytes', settings.retention.bytes, -1, Number.MAX_SAFE_INTEGER);
  checkIntegerRange('segment.bytes', settings.segment.bytes, MIN_SEGMENT_BYTES, Number.MAX_SAFE_INTEGER);
  checkIntegerRange('segment.ms', settings.segment.ms, 1, Number.MAX_SAFE_INTEGER);
  checkIntegerRange('deleteRetentionMs', settings.deleteRetentionMs, 0, Number.MAX_SAFE_INTEGER);
  checkIntegerRange('minCompactionLagMs', settings.minCompactionLagMs, 0, Number.MAX_SAFE_INTEGER);
  const { maxCompactionLagMs = Number.MAX_SAFE_INTEGER, minCompactionLagMs } = settings;
  checkIntegerRange('maxCompactionLagMs', maxCompactionLagMs, Math.max(1, minCompactionLagMs), Number.MAX_SAFE_INTEGER);
  if (!(settings.minDirtyRatio >= 0 && settings.minDirtyRatio <= 1))
    throw new StorageError('TOPIC_INVALID', `minDirtyRatio is ${settings.minDirtyRatio}, it must be from 0 to 1`);
  checkIntegerRange('messageTtlMs', settings.messageTtlMs ?? -1, -1, Number.MAX_SAFE_INTEGER);
  checkIntegerRange('maxDeliveries', settings.maxDeliveries ?? 1, 1, 32_767);
  if (settings.deadLetterTopic !== undefined) checkDeadLetterTopic(settings.deadLetterTopic);
  checkIntegerRange('maxMessageBytes', settings.maxMessageBytes, 1, Number.MAX_SAFE_INTEGER);
  if (settings.maxMessageBytes > engine.capabilities.maxBatchBytes)
    throw new StorageError(
      'NOT_SUPPORTED',
      `maxMessageBytes is ${settings.maxMessageBytes}, engine ${settings.engine} takes batches of up to ${engine.capabilities.maxBatchBytes}`,
    );
  if (!['delete', 'compact', 'compact,delete'].includes(settings.cleanup))
    throw new StorageError('TOPIC_INVALID', `cleanup is ${JSON.stringify(settings.cleanup)}`, {
      hint: 'Use "delete", "compact" or "compact,delete"',
    });
  checkEngineSettings(settings, engine);
  checkArchive(settings, engines);
  const { every = MIN_TABLE_EVERY_MS, retention = -1 } = settings.table ?? {};
  checkIntegerRange('table.every', every, MIN_TABLE_EVERY_MS, MAX_TABLE_EVERY_MS);
  checkIntegerRange('table.retention', retention, -1, Number.MAX_SAFE_INTEGER);
  if (retention >= 0 && retention < MIN_TABLE_RETENTION_MS)
    throw new StorageError(
      'TOPIC_INVALID',
      `table.retention is ${formatUnit('ms', retention)}, it must be at least 1d`,
      {
        hint: 'A table drops whole days. Write a duration such as 7d, or never',
      },
    );
}

function checkDeadLetterTopic(name: string): void {
  checkTopicName(name);
  if (isInternal(name))
    throw new StorageError('TOPIC_INVALID', `deadLetterTopic is ${name}, which is an internal topic`, {
      hint: 'Use a different topic name',
    });
}

function checkArchive(settings: TopicSettings, engines: ReadonlyMap<string, EngineInfo>): void {
  const { to, after, keepLocal, tiers = [] } = settings.archive;
  checkIntegerRange('archive.after', after, 1, Number.MAX_SAFE_INTEGER);
  checkIntegerRange('archive.keepLocal', keepLocal, 0, Number.MAX_SAFE_INTEGER);
  if (tiers.length > MAX_COLDER_TIERS)
    throw new StorageError(
      'TOPIC_INVALID',
      `archive.tiers has ${tiers.length} tiers, the limit is ${MAX_COLDER_TIERS}`,
    );
  if (to === NO_ARCHIVE) return;
  checkArchiveInstance('archive.to', to, settings, engines);
  for (const [index, tier] of tiers.entries()) {
    const path = `archive.tiers[${index}]`;
    checkIntegerRange(`${path}.after`, tier.after, 1, Number.MAX_SAFE_INTEGER);
    if (instancesOf(settings).indexOf(tier.to) < index + 2)
      throw new StorageError(
        'TOPIC_INVALID',
        `${path}.to is ${tier.to}, which is the topic's engine or an earlier tier`,
        {
          hint: 'Use a different engine instance for each tier',
        },
      );
    checkArchiveInstance(`${path}.to`, tier.to, settings, engines);
    const previous = tiers[index - 1] ?? { to, after: settings.archive.within ?? after };
    if (tier.after <= previous.after)
      throw new StorageError(
        'TOPIC_INVALID',
        `${path}.after is ${formatUnit('ms', tier.after)}, it must be more than the ${formatUnit('ms', previous.after)} of tier ${previous.to}`,
        { hint: "Every age counts from a segment's last append, so list the tiers in order of increasing age" },
      );
  }
}

function checkArchiveInstance(
  path: string,
  to: string,
  settings: TopicSettings,
  engines: ReadonlyMap<string, EngineInfo>,
): void {
  const target = engines.get(to);
  if (target === undefined)
    throw new StorageError('ENGINE_UNKNOWN', `no engine instance is named ${JSON.stringify(to)} (${path})`, {
      hint: `Configured instances: ${[...engines.keys()].join(', ')}`,
    });
  if (to === settings.engine)
    throw new StorageError(
      'TOPIC_INVALID',
      `engine and archive.to are both ${to}: a topic cannot be archived to its own engine`,
      {
        hint: 'Set archive.to to none (--archive-to none), or use another engine instance for one of the two',
      },
    );
  if (target.capabilities.maxBatchBytes < settings.maxMessageBytes)
    throw new StorageError(
      'NOT_SUPPORTED',
      `maxMessageBytes is ${settings.maxMessageBytes}, engine ${to} takes batches of up to ${target.capabilities.maxBatchBytes}`,
    );
  if (target.capabilities.durability === 'none')
    throw new StorageError(
      'NOT_SUPPORTED',
      `engine ${to} loses its data when the process ends, so it cannot be an archive`,
    );
}

/**
 * A topic's shard count can only grow. An internal topic's shard count is fixed, since the hash of an id selects the
 * shard.
 * @throws TOPIC_INVALID
 */
export function checkShards(changes: TopicOverrides, { shards, internal }: Topic): void {
  const wanted = changes.shards;
  if (wanted === undefined || wanted === shards) return;
  if (internal)
    throw new StorageError('TOPIC_INVALID', `this is an internal topic, so its shard count is fixed at ${shards}`);
  if (wanted === null || wanted < shards)
    throw new StorageError('TOPIC_INVALID', `the topic has ${shards} shards, and the number can only be increased`, {
      hint: 'To use fewer shards, create another topic and copy the records',
    });
}

/**
 * Colder tiers are ignored while a topic has no archive, so that `archive.to: none` is enough to turn archiving off. A
 * request that sets them for such a topic is a mistake.
 * @throws TOPIC_INVALID
 */
function checkTiersApply({ archive }: TopicOverrides, settings: TopicSettings): void {
  if ((archive?.tiers ?? []).length > 0 && settings.archive.to === NO_ARCHIVE)
    throw new StorageError('TOPIC_INVALID', 'archive.tiers is set, but archive.to is none', {
      hint: 'Set the first tier with archive.to (--archive-to); archive.tiers lists the colder ones',
    });
}

/** Returns the reason if the new settings would put records on a less durable engine than the current settings do. */
export function weakerStorage(
  before: TopicSettings,
  after: TopicSettings,
  engines: ReadonlyMap<string, EngineInstance>,
): string | undefined {
  const moves: [from: string, to: string][] = [[before.engine, after.engine]];
  const [tiersBefore, tiers] = [instancesOf(before).slice(1), instancesOf(after).slice(1)];
  for (const [index, tier] of tiers.entries()) {
    // a tier receives data from everything warmer; only new pairs are checked
    const position = tiersBefore.indexOf(tier);
    if (position < 0) moves.push([after.engine, tier]);
    for (const warmer of tiers.slice(0, index))
      if (!tiersBefore.slice(0, Math.max(0, position)).includes(warmer)) moves.push([warmer, tier]);
  }
  // the data of a removed tier moves to the remaining tiers, or back to the engine
  for (const removed of tiersBefore.filter((tier) => !tiers.includes(tier)))
    for (const to of tiers.length > 0 ? tiers : [after.engine]) moves.push([removed, to]);
  for (const names of moves) {
    const [from, to] = names.map((name) => engines.get(name));
    if (from !== undefined && to !== undefined && isWeaker(to, from))
      return `engine ${to.name} promises ${to.capabilities.durability}, ${from.name} promises ${from.capabilities.durability}`;
  }
  return undefined;
}

/**
 * Brokers rebuild their state from the whole log of an internal topic, so nothing but compaction may remove its
 * records.
 * @throws TOPIC_INVALID
 */
export function checkInternalCleanup(before: Topic, { cleanup, retention }: TopicSettings): void {
  if (isHeldTopic(before.name) && (cleanup !== 'delete' || retention.ms >= 0 || retention.bytes >= 0))
    throw new StorageError('TOPIC_INVALID', `${before.name} is an internal topic without compaction or retention`, {
      hint: "The bridge's dropRefusedAfterMs limits how long messages are held",
    });
  if (before.internal && cleanup !== 'compact' && cleanup !== before.settings.cleanup)
    throw new StorageError('TOPIC_INVALID', `${before.name} is an internal topic, so its cleanup must be compact`, {
      hint: 'Retention would delete live groups, sessions or messages',
    });
}

function checkEngineSettings(settings: TopicSettings, engine: EngineInfo): void {
  const schema = engine.definition.segmentConfigSchema;
  if (schema === undefined) {
    if (Object.keys(settings.engineSettings).length === 0) return;
    throw new StorageError('TOPIC_INVALID', `engine ${engine.name} has no per-topic settings`, {
      hint: `Remove engineSettings.${Object.keys(settings.engineSettings)[0]}`,
    });
  }
  const ajv = new Ajv({ strict: false, allErrors: true });
  if (!ajv.validate(schema, settings.engineSettings))
    throw new StorageError(
      'TOPIC_INVALID',
      `engineSettings: ${ajv.errorsText(ajv.errors, { dataVar: 'engineSettings' })}`,
    );
  engine.definition.checkSegmentConfig?.(settings.engineSettings);
}

function checkIntegerRange(path: string, value: number, low: number, high: number): void {
  if (Number.isSafeInteger(value) && value >= low && value <= high) return;
  throw new StorageError(
    'TOPIC_INVALID',
    `${path} is ${value}, it must be a whole number from ${low}${high < 2 ** 50 ? ` to ${high}` : ''}`,
  );
}
