/** A restore that undoes a topic's removals in place. It is one commit, which each shard then follows. */
import { isDeepStrictEqual } from 'node:util';
import { isStorageError, StorageError } from '../../runtime/errors.ts';
import { SETTING_PATHS, valueAt } from '../../settings/settings.ts';
import type { InternalStorage } from '../../storage/interface.ts';
import { untilSealed } from '../../topics/deletion.ts';
import { checkShardLimit } from '../../topics/shard-limit.ts';
import { topicOf } from '../../topics/table.ts';
import type { Kept } from '../../topics/undo.ts';
import { RestoreRow, type TopicRestore } from './restore-row.ts';

const MAX_NAMED = 10;

export async function undoTopic(storage: InternalStorage, kept: Kept, isDryRun = false): Promise<TopicRestore> {
  const { environment, policy, services } = storage;
  const { name, id, shards } = kept.row;
  if (kept.state === 'deleted') {
    const existing = [...storage.topics()].reduce((sum, topic) => sum + (topic.internal ? 0 : topic.shards), 0);
    checkShardLimit(existing, shards, environment.tuning.maxShards);
    // only a sealed segment's records can be counted
    await untilSealed(environment, id);
  }
  const { topic, mutation } = services.keptTopics.plan(kept);
  const { records, bytes } = await services.keptTopics.amountOf(kept);
  const before = topicOf(kept.row, policy).settings;
  const changed = SETTING_PATHS.filter(
    (path) => !isDeepStrictEqual(valueAt(before, path), valueAt(topic.settings, path)),
  );
  const notes = changed.length === 0 ? [] : [`With the earlier value of ${changed.join(', ')}.`];
  const counts = {
    records,
    sharedBytes: bytes,
    bytes: 0,
    copiedBytes: 0,
    node: environment.nodeId,
    tries: 0,
    failures: 0,
  };
  const from = { name, id, takenAt: kept.at };
  const job = new RestoreRow(environment, { name, id, from, isUndo: true, state: 'planned', shards, notes, ...counts });
  if (isDryRun) return job.value;
  await job.change({ state: 'done', endedAt: environment.clock.wall() }, mutation).catch((error: unknown) => {
    if (!isStorageError(error, 'FENCED')) throw error;
    throw new StorageError('TOPIC_EXISTS', `topic ${name} is being restored`, { hint: 'Wait for the restore' });
  });
  const late = await services.keptTopics.untilApplied(topic);
  if (late.length === 0) return job.value;
  const named = [...late.slice(0, MAX_NAMED), ...(late.length > MAX_NAMED ? ['...'] : [])].join(', ');
  return { ...job.value, notes: [...notes, `These shards do not answer, and follow when they do: ${named}.`] };
}
