import { isDeepStrictEqual } from 'node:util';
import type { ArchivedTopic } from '../../archive/manifest.ts';
import { putTopic } from '../../archive/restore.ts';
import type { TopicMirror } from '../../broker/mirrored.ts';
import { withRetentionOrigin } from '../../settings/retention-origin.ts';
import { mergeOverrides } from '../../settings/settings.ts';
import { instancesOf } from '../../settings/tiers.ts';
import type { StorageOptions } from '../../shard/options.ts';
import type { TopicSettings } from '../../topic.ts';
import { type TopicRow, topicCodec, topicKey, topicOf } from '../../topics/table.ts';

/** Repeats the changes without which a backup would drop archived records: new topics and shards, longer retention. */
export async function resumeTopic(
  options: Pick<StorageOptions, 'meta' | 'random' | 'engines' | 'policy' | 'logger'>,
  topic: ArchivedTopic,
): Promise<void> {
  const { meta, random, engines, policy, logger } = options;
  const key = topicKey(topic.name);
  const found = await meta.get(key);
  const row = found && topicCodec.decode(found.value, key);
  if (row === undefined && instancesOf(topic.settings).every((name) => engines.has(name)))
    await putTopic(options, topic, false, (made) => withMirrorState(made, topic));
  if (row?.id !== topic.id) return;
  const { settings: own, mirror } = topicOf(row, policy);
  const put = (changed: TopicRow) =>
    meta.commit({ id: random.uuid(), puts: [{ key, value: topicCodec.encode(changed) }] });
  if (mirror !== undefined && staysPromoted(topic)) {
    logger.warn({ topic: topic.name, ends: topic.promoted?.ends }, 'this mirror was promoted after the backup');
    await put(
      withMirrorState({ ...row, overrides: mergeOverrides(mirror.taken, withRetentionOrigin(row.overrides)) }, topic),
    );
    return await resumeTopic(options, topic);
  }
  const kept = keptByEither(own, topic.settings);
  const isRaised = kept.cleanup !== own.cleanup || !isDeepStrictEqual(kept.retention, own.retention);
  if (!isRaised && row.shards >= topic.shardCount) return;
  const shards = Math.max(row.shards, topic.shardCount);
  const overrides = isRaised ? mergeOverrides(withRetentionOrigin(row.overrides), kept) : row.overrides;
  await put({ ...row, shards, overrides });
  logger.warn({ topic: topic.name, shards, ...kept }, 'the topic keeps settings that were raised after the backup');
}

/** A mirror can fetch the records again that the store lacks, but not once records of its own follow them. */
function staysPromoted({ promoted, shards }: ArchivedTopic): boolean {
  const stored = new Map(shards.map(({ shard, segments, logStart }) => [shard, segments.at(-1)?.end ?? logStart]));
  const surplus = promoted?.ends.map((end, shard) => (stored.get(shard) ?? 0) - end);
  return surplus !== undefined && (surplus.some((count) => count > 0) || surplus.every((count) => count === 0));
}

/** Undefined unless the topic must follow its source. */
function mirrorOf(topic: ArchivedTopic): TopicMirror | undefined {
  if (topic.promoted === undefined) return topic.mirror;
  if (staysPromoted(topic)) return undefined;
  const { source, clusterId, topicId, hadOwnRetention: hasOwnRetention } = topic.promoted;
  // the promotion has not recorded which other settings were the source's
  const settings = hasOwnRetention ? {} : { retention: topic.settings.retention };
  return { source, clusterId, topicId, settings, taken: settings, hasOwnRetention, state: 'following' };
}

function withMirrorState(row: TopicRow, archived: ArchivedTopic): TopicRow {
  const following = mirrorOf(archived);
  if (following === undefined) return { ...row, mirror: undefined, promoted: archived.promoted };
  const { state: _, taken, hasOwnRetention, ...mirror } = following;
  // these settings keep following the source
  const isOwn = ([name]: [string, unknown]): boolean => (name === 'retention' ? hasOwnRetention : !(name in taken));
  const own = Object.fromEntries(Object.entries(row.overrides).filter(isOwn));
  const retention = Object.fromEntries(Object.keys(taken.retention ?? {}).map((limit) => [limit, null]));
  return { ...row, mirror, overrides: mergeOverrides(own, { retention }) };
}

/** Removes only the records that both settings would. */
export function keptByEither(a: TopicSettings, b: TopicSettings): Pick<TopicSettings, 'cleanup' | 'retention'> {
  const retention = { ms: larger(a.retention.ms, b.retention.ms), bytes: larger(a.retention.bytes, b.retention.bytes) };
  const modes = [a.cleanup, b.cleanup];
  if (!modes.includes('delete')) return { cleanup: modes.includes('compact') ? 'compact' : a.cleanup, retention };
  return { cleanup: 'delete', retention: modes.includes('compact') ? { ms: -1, bytes: -1 } : retention };
}

/** A negative limit is unlimited. */
function larger(a: number, b: number): number {
  return a < 0 || b < 0 ? -1 : Math.max(a, b);
}
