/**
 * Lets a backup of Meta continue in stores that the original has changed since. Segments that were merged, moved or
 * sealed meanwhile are found through the newest manifests. It runs before any shard is opened, and can be repeated.
 */
import { withAppendedSegments } from '../../archive/appended-segments.ts';
import { readSchemas } from '../../archive/archived-schemas.ts';
import { joinTiers, tierLookup } from '../../archive/join-tiers.ts';
import type { ArchivedTopic } from '../../archive/manifest.ts';
import { putManifestRow } from '../../archive/restore.ts';
import { hasRole } from '../../broker/roles.ts';
import { NODES, nodeCodec } from '../../membership/rows.ts';
import { rowsOf } from '../../meta/rows-of.ts';
import { type SkippedShard, skipShards } from '../../recovery/lost-commits.ts';
import { skipsFor } from '../../recovery/skips.ts';
import { skipIds } from '../../recovery/write-plan.ts';
import { StorageError } from '../../runtime/errors.ts';
import { TOPICS, topicCodec, topicKey, topicOf } from '../../topics/table.ts';
import { isOwnFolder, type ResumeOptions, resumeShard } from './resume-shard.ts';
import { resumeTopic } from './resume-topic.ts';
import { isKeyValueStore } from './stored-segments.ts';

const POSITIONS = '__groups';
/** How long the other nodes may take to start. */
const NODES_TIMEOUT_MS = 10 * 60_000;

/** @returns the names of the archived topics that cannot be added to the backup */
export async function resumeFromBackup(options: ResumeOptions): Promise<string[]> {
  const { meta, random, engines, logger } = options;
  const stores = await withAppendedSegments(options.stores, options.clock);
  const absent = stores.flatMap(({ manifest }) => manifest.otherArchives ?? []).find((name) => !engines.has(name));
  if (absent !== undefined)
    throw new StorageError('ENGINE_UNKNOWN', `the original may have moved records to the instance ${absent}`, {
      hint: `Add engines.${absent} to the configuration, and start the node in the same way again`,
    });
  const tierOf = tierLookup(stores);
  const hasManifest = (name: string): boolean => stores.some(({ instance }) => instance === name);
  const hasLostNodes = await lacksJournalNodes(options);
  const retriesUntil = hasLostNodes ? 0 : options.clock.monotonic() + NODES_TIMEOUT_MS;
  const remaining = new Map(joinTiers(stores).map(({ topic }) => [topic.id, topic]));
  for (const topic of remaining.values()) await resumeTopic(options, topic);
  const keepsPositions = await hasSharedPositions(options, [...remaining.values()]);
  const shared = {
    ...options,
    tierOf,
    hasManifest,
    hasLostNodes,
    keepsPositions,
    retriesUntil,
    absentNodes: new Set<number>(),
  };
  const resumed: SkippedShard[] = [];
  for await (const { key, value } of rowsOf(meta, TOPICS)) {
    const row = topicCodec.decode(value, key);
    const { id: topicId, name, shards, mirror } = row;
    const topic = remaining.get(topicId);
    remaining.delete(topicId);
    const isMirror = mirror !== undefined;
    const isCompacted = [topicOf(row, options.policy), topic].some((one) => one && one.settings.cleanup !== 'delete');
    const ofTopic = {
      ...shared,
      topicId,
      name,
      isCompacted,
      engine: topic?.settings.engine ?? '',
      isMirror,
      copiedTo: row.promoted?.ends ?? [],
    };
    const archived = new Map(topic?.shards.map((one) => [one.shard, one]));
    for (let shard = 0; shard < shards; shard++) {
      await resumeShard(ofTopic, shard, archived.get(shard));
      // a mirror fetches the same records again
      resumed.push({ topicId, shard, keepsOffsets: isMirror });
    }
  }
  const skips = skipsFor('takeover', { times: options.takeovers, ms: options.clock.wall() - options.backupAt });
  await skipIds(options, skips, await readSchemas(stores));
  await skipShards(options, resumed, skips);
  for (const store of stores)
    if (isOwnFolder(store)) await putManifestRow({ meta, random, ...store });
    else
      logger.warn(
        { engine: store.instance, folder: store.reader.cluster },
        'this folder was copied, and is now unused',
      );
  return [...remaining.values()].map(({ name }) => name);
}

async function hasSharedPositions(
  { meta, policy, engines }: ResumeOptions,
  archived: readonly ArchivedTopic[],
): Promise<boolean> {
  const found = await meta.get(topicKey(POSITIONS));
  const instance = found && engines.get(topicOf(topicCodec.decode(found.value, found.key), policy).settings.engine);
  if (instance !== undefined && (instance.engine.shelf !== undefined || isKeyValueStore(instance))) return true;
  return archived.some(({ name, shards }) => name === POSITIONS && shards.some(({ segments }) => segments.length > 0));
}

/** After `cluster recover`, the lost members are still registered, but will never answer. */
async function lacksJournalNodes({ meta, members }: ResumeOptions): Promise<boolean> {
  for await (const { key, value } of members ? rowsOf(meta, NODES) : []) {
    const node = nodeCodec.decode(value, key);
    const wasMember = node.state !== 'removed' && hasRole(node, 'meta') && hasRole(node, 'journal');
    if (wasMember && !members?.includes(Number(key.slice(NODES.length)))) return true;
  }
  return false;
}
