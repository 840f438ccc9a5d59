/**
 * Chooses the snapshot from which a topic is restored, and names the others that its user may have meant. It walks
 * back through the snapshots, and counts for the last one before each loss the records that the topic lacks now.
 */
import { headCodec } from '../../chain/chain.ts';
import type { Meta } from '../../meta/port.ts';
import { rowsOf } from '../../meta/rows-of.ts';
import { RobustError } from '../../runtime/errors.ts';
import { deletesMore } from '../../settings/deletes-more.ts';
import type { TopicPolicy } from '../../settings/policy.ts';
import { hasAllOf, originalOf } from '../../topics/restored-start.ts';
import { topicCodec, topicKey, topicOf } from '../../topics/table.ts';
import type { SavedTopic } from '../format.ts';
import { countSaved, type FoundTopic, type SnapshotTopics } from './find.ts';

const MAX_CHOICES = 4;
/** Losses this close together may be one mistake, and the attempts to mend it. */
const INCIDENT_MS = 6 * 3_600_000;
export const NEWEST = 'the newest';

export interface Choice extends FoundTopic {
  /** What sets it apart. */
  readonly label: string;
  /** An upper limit for the records that only this snapshot and older ones have. */
  readonly lost: number;
  /** How many restores have followed it. */
  readonly restores: number;
}

type Version = Pick<SavedTopic, 'id' | 'settings' | 'overrides' | 'lowered' | 'trimmedAt'> & {
  readonly shards: readonly { readonly logStart: number }[];
};

/** The topic as it is now, in the form that a snapshot would have. */
export async function liveVersion(meta: Meta, policy: TopicPolicy, name: string): Promise<Version | undefined> {
  const found = await meta.get(topicKey(name));
  if (found === undefined) return undefined;
  const row = topicCodec.decode(found.value, found.key);
  const shards = Array.from({ length: row.shards }, () => ({ logStart: 0 }));
  let trimmedAt = 0;
  for await (const { key, value } of rowsOf(meta, `shard/${row.id}/`)) {
    const { logStart, trims } = headCodec.decode(value, key);
    shards[Number(key.split('/')[2])] = { logStart };
    trimmedAt = Math.max(trimmedAt, trims?.last ?? 0);
  }
  return { ...row, settings: topicOf(row, policy).settings, shards, trimmedAt };
}

/** With a time, the only choice is the newest snapshot that has the name. */
export async function chooseSnapshot(
  snapshots: AsyncIterable<SnapshotTopics>,
  name: string,
  at: number | undefined,
  live: Version | undefined,
): Promise<[Choice, ...Choice[]]> {
  const choices: Choice[] = [];
  let [newer, latest, restores] = [live, live, 0];
  for await (const snapshot of snapshots) {
    const { folder, manifest } = snapshot;
    const saved = snapshot.topics.find((one) => one.name === name);
    if (saved === undefined) continue;
    if (at !== undefined) return [{ ...snapshot, saved, label: NEWEST, lost: 0, restores }];
    const { takenAt = manifest.takenAt } = choices.find(({ lost }) => lost > 0)?.manifest ?? {};
    if (choices.length >= MAX_CHOICES && manifest.takenAt < takenAt - INCIDENT_MS) break;
    if (saved.id !== newer?.id) latest = saved;
    if (newer && originalOf(newer.overrides)?.id === saved.id) restores++;
    const [loss, takes] = lossBetween(saved, newer, manifest.takenAt) ?? [];
    const below = takes === 'oldest' ? latest?.shards.map(({ logStart }) => logStart) : undefined;
    const lost = loss ? (await countSaved(folder, saved, true, below)).records : 0;
    const isManual = [snapshot, ...choices].findLastIndex((one) => one.manifest.scheduled === undefined) === 0;
    const label = (lost > 0 && loss) || (choices.length === 0 ? NEWEST : isManual && 'a manual one');
    if (label) choices.push({ ...snapshot, saved, label, lost, restores });
    // manual snapshots do not record trims
    const trimmedAt = saved.id === newer?.id && (newer.trimmedAt ?? 0) < manifest.takenAt ? newer.trimmedAt : 0;
    newer = { ...saved, trimmedAt: saved.trimmedAt ?? trimmedAt ?? 0 };
  }
  const first = largestLoss(choices.filter(({ lost }) => lost > 0)) ?? choices[0];
  if (first !== undefined) return [first, ...choices.filter((one) => one !== first).slice(0, MAX_CHOICES - 1)];
  const when = at === undefined ? '' : ` up to ${new Date(at).toISOString()}`;
  throw new RobustError('SNAPSHOT_UNKNOWN', `no snapshot${when} has the topic ${name}`, {
    hint: 'Check the name. `robust-server snapshot ls` lists the snapshots',
  });
}

/** @returns a label for the older snapshot, and which of its records may have gone */
function lossBetween(
  older: SavedTopic,
  newer: Version | undefined,
  takenAt: number,
): [string, 'any' | 'oldest'] | undefined {
  if (newer === undefined) return [NEWEST, 'any'];
  if (older.id !== newer.id)
    return hasAllOf(originalOf(newer.overrides), older)
      ? undefined
      : ['before it was deleted and created again', 'any'];
  const takes = deletesMore(older, newer);
  if (takes) return ['before its settings deleted more', takes];
  const isTrimmed = (newer.trimmedAt ?? 0) > Math.max(older.trimmedAt ?? 0, takenAt - 1);
  return isTrimmed ? ['before records were deleted', 'oldest'] : undefined;
}

/** The latest loss, unless an earlier one of the same incident was more than twice as large. */
function largestLoss([latest, ...earlier]: readonly Choice[]): Choice | undefined {
  if (latest === undefined) return undefined;
  const since = latest.manifest.takenAt - INCIDENT_MS;
  return earlier
    .filter(({ manifest, restores }) => manifest.takenAt >= since && restores === latest.restores)
    .reduce((chosen, one) => (one.lost > 2 * chosen.lost ? one : chosen), latest);
}
