/** The steps that take a deleted topic's row to `deleting/`, where `deleted-topics.ts` finds it. */

import { liveKey, type SegmentRow } from '../chain/chain.ts';
import { readTopicSegments } from '../chain/read-chains.ts';
import type { MetaCommitResult, MetaEntry } from '../meta/port.ts';
import { putAll } from '../meta/put-all.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { sleep } from '../runtime/async/sleep.ts';
import { mergeOverrides } from '../settings/settings.ts';
import type { ShardEnvironment } from '../shard/environment.ts';
import { keptRows } from '../shard/upkeep/keep.ts';
import { deletingKey, retiredKey, type TopicRow, topicCodec, topicKey } from './table.ts';

/** Marks a deleted topic whose segments get no references: it is erased, or they got theirs while it was kept. */
const NO_REFERENCES = 'robust.erase';
const SEAL_TIMEOUT_MS = 5000;
const POLL_MS = 20;

export interface StoredTopic {
  readonly row: TopicRow;
  /** Under `topic/` or `deleting/`. */
  readonly key: string;
  readonly revision: number;
}

/** Ends a topic's shards, and frees its name. Its segments stay for as long as the row's `undo.deletedAt` is kept. */
export function commitDeletion(
  { meta, random }: ShardEnvironment,
  { row, key, revision }: StoredTopic,
): Promise<MetaCommitResult> {
  const keys = [deletingKey(row.id), ...(row.promoted ? [retiredKey(row.name)] : [])];
  return meta.commit({
    id: random.uuid(),
    guards: [{ key, revision }],
    puts: keys.map((one) => ({ key: one, value: topicCodec.encode(row) })),
    deletes: key === topicKey(row.name) ? [key, liveKey(row.id)] : [],
  });
}

/** The row of a deletion that cannot be undone. */
export function finalRow({ undo, ...row }: TopicRow, addsReferences: boolean): TopicRow {
  const marked = addsReferences ? {} : { annotations: { [NO_REFERENCES]: 'true' } };
  return { ...row, overrides: mergeOverrides(row.overrides, marked) };
}

export function getsReferences({ overrides }: TopicRow): boolean {
  return overrides.annotations?.[NO_REFERENCES] === undefined;
}

/** Ends the undo of a deleted topic. @returns false if its row has changed */
export async function giveUpDeleted(
  environment: ShardEnvironment,
  stored: StoredTopic,
  erases = false,
): Promise<boolean> {
  if (!erases) await keepForBackups(environment, stored.row);
  return (await commitDeletion(environment, { ...stored, row: finalRow(stored.row, false) })).ok;
}

/** Manifests list a deleted topic's segments only if they have references. */
export async function keepForBackups(environment: ShardEnvironment, topic: TopicRow): Promise<void> {
  const rows = await readTopicSegments(environment.meta, topic.id);
  await putAll(environment, await keptRows(environment, topic, rows, topic.undo?.deletedAt ?? 0));
}

/** Waits briefly for the owners of a deleted topic's shards, since only they can record where those end. */
export async function untilSealed(environment: ShardEnvironment, topicId: string): Promise<void> {
  const { meta, clock, signal } = environment;
  const isOpen = ({ state }: SegmentRow): boolean => state === 'OPEN' || state === 'RECOVERING';
  const until = clock.monotonic() + SEAL_TIMEOUT_MS;
  while ((await readTopicSegments(meta, topicId)).keys().some(isOpen) && clock.monotonic() < until && !signal.aborted)
    await sleep(environment, POLL_MS);
}

export async function instancesOf({ meta }: ShardEnvironment, topicId: string): Promise<Set<string>> {
  const instances = new Set<string>();
  for (const prefix of segmentPrefixes(topicId))
    for await (const entry of rowsOf(meta, prefix)) instances.add(segmentIn(entry).instance);
  return instances;
}

export function segmentPrefixes(topicId: string): string[] {
  return [`chain/${topicId}/`, `copy/${topicId}/`];
}

/** The fields that chain rows and copy rows have in common. */
export function segmentIn({ value }: MetaEntry): Partial<SegmentRow> & Pick<SegmentRow, 'id' | 'instance'> {
  return JSON.parse(Buffer.from(value.subarray(4)).toString());
}
