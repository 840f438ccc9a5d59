import { isDeepStrictEqual } from 'node:util';
import type { ArchivedTopic } from '../archive/manifest.ts';
import { putTopic } from '../archive/restore.ts';
import type { StorageOptions } from '../storage-options.ts';
import { mergeOverrides } from '../topics/settings.ts';
import { topicCodec, topicKey, topicOf } from '../topics/table.ts';
import { instancesOf } from '../topics/tiers.ts';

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
    await putTopic(options, topic, false);
  if (row?.id !== topic.id) return;
  const [own, newer] = [topicOf(row, policy).settings.retention, topic.settings.retention];
  const retention = { ms: larger(own.ms, newer.ms), bytes: larger(own.bytes, newer.bytes) };
  const isRaised = !isDeepStrictEqual(retention, own);
  if (!isRaised && row.shards >= topic.shardCount) return;
  const shards = Math.max(row.shards, topic.shardCount);
  const overrides = isRaised ? mergeOverrides(row.overrides, { retention }) : row.overrides;
  await meta.commit({ id: random.uuid(), puts: [{ key, value: topicCodec.encode({ ...row, shards, overrides }) }] });
  logger.warn({ topic: topic.name, shards, retention }, 'the topic keeps settings that were raised after the backup');
}

/** A negative limit is unlimited. */
function larger(a: number, b: number): number {
  return a < 0 || b < 0 ? -1 : Math.max(a, b);
}
