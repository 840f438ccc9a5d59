/** Reads the topics of a running cluster, which may be deleted or change their owners at any time. */

import { NAME_INDEX_TOPIC } from '../broker/internal-names.ts';
import type { Meta } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { sleep } from '../runtime/async/sleep.ts';
import { isStorageError, StorageError } from '../runtime/errors.ts';
import type { Clock } from '../runtime/world.ts';
import type { Storage } from '../storage/interface.ts';
import type { Topic, TopicOverrides } from '../topic.ts';
import { TOPICS, topicCodec } from '../topics/table.ts';
import { snapshotDisturbedError } from './cut.ts';
import type { SavedTopic } from './format.ts';

/** How long to retry a shard whose owner is down. Another node takes it over within seconds, if any can. */
const SHARD_TIMEOUT_MS = 10_000;
const RETRY_MS = 200;

export interface LiveCluster {
  readonly storage: Storage;
  readonly meta: Meta;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

export interface TopicAtCut extends Topic {
  readonly overrides: TopicOverrides;
  readonly stored: Pick<SavedTopic, 'mirror' | 'promoted' | 'lowered'>;
}

/** Reads the topics from Meta, since this node's view may lag. @throws SNAPSHOT_DISTURBED */
export async function readTopics(cluster: LiveCluster, beforeCut: readonly TopicAtCut[] = []): Promise<TopicAtCut[]> {
  const { meta, storage } = cluster;
  const mirrors = new Set(beforeCut.flatMap(({ id, stored }) => (stored.mirror ? id : [])));
  const topics: TopicAtCut[] = [];
  for await (const { key, value } of rowsOf(meta, TOPICS)) {
    const { id, name, shards, overrides, mirror, promoted, lowered, undo } = topicCodec.decode(value, key);
    if (undo?.deletedAt !== undefined) continue;
    if (name === NAME_INDEX_TOPIC) continue; // rebuilt from the log
    if (mirror === undefined && mirrors.has(id)) throw snapshotDisturbedError(`the mirror ${name} was promoted`);
    await unlessDeleted(cluster, id, async () => {
      const topic = await withRetries(cluster, name, async () => {
        const known = storage.topicById(id);
        if (known !== undefined && known.shards >= shards) return known;
        const retryable =
          !(await storage.isDeleted(id)) && (storage.keptTopic(id)?.undo?.turn ?? -1) < (undo?.turn ?? 0);
        throw new StorageError('TOPIC_UNKNOWN', 'this node does not know the topic yet', { retryable });
      });
      topics.push({ ...topic, overrides, stored: { mirror, promoted, lowered } });
    });
  }
  return topics;
}

/** Ignores any error if the topic has been deleted meanwhile; it is left out of the snapshot. */
export async function unlessDeleted(
  { storage }: LiveCluster,
  topicId: string,
  work: () => Promise<void>,
): Promise<void> {
  try {
    await work();
  } catch (error) {
    if (!storage.keptTopic(topicId) && !(await storage.isDeleted(topicId).catch(() => false))) throw error;
  }
}

/** @throws the error of `ask`, prefixed with `about` */
export async function withRetries<T>({ clock, signal }: LiveCluster, about: string, ask: () => Promise<T>): Promise<T> {
  for (const until = clock.monotonic() + SHARD_TIMEOUT_MS; ; await sleep({ clock, signal }, RETRY_MS))
    try {
      return await ask();
    } catch (error) {
      if (!isStorageError(error)) throw error;
      if (error.retryable && !signal.aborted && clock.monotonic() < until) continue;
      const { code, message, hint } = error;
      throw new StorageError(code, `${about} cannot be read: ${message}`, { cause: error, ...(hint && { hint }) });
    }
}

export function isCompacted({ settings }: Pick<Topic, 'settings'>): boolean {
  return settings.cleanup !== 'delete';
}

export function indexesOf({ shards }: Pick<Topic, 'shards'>): number[] {
  return Array.from({ length: shards }, (_, index) => index);
}
