/** Chooses the snapshot from which a topic is restored, and names the others that its user may have meant. */
import type { Topic } from '../../adapter.ts';
import { RobustError } from '../../runtime/errors.ts';
import { deletesMore } from '../../settings/deletes-more.ts';
import { ORIGINAL_ANNOTATION } from '../../topics/restored-start.ts';
import type { SavedTopic } from '../format.ts';
import type { FoundTopic, SnapshotTopics } from './find.ts';

const MAX_CHOICES = 4;

export interface Choice extends FoundTopic {
  /** What sets it apart. */
  readonly label: string;
}

type Version = Pick<SavedTopic, 'id' | 'settings' | 'trimmedSince'> & { readonly original: string | undefined };

/**
 * The first is the newest snapshot that has the name. If the topic exists and no time is given, it is the last one
 * before the topic's latest loss, if there was any.
 */
export async function chooseSnapshot(
  snapshots: AsyncIterable<SnapshotTopics>,
  name: string,
  at: number | undefined,
  live: Topic | undefined,
): Promise<[Choice, ...Choice[]]> {
  const choices: Choice[] = [];
  let newer: Version | undefined = live && { ...live, original: live.annotations?.[ORIGINAL_ANNOTATION] };
  let beforeLoss: Choice | undefined;
  for await (const snapshot of snapshots) {
    const saved = snapshot.topics.find((one) => one.name === name);
    if (saved === undefined) continue;
    const loss = newer && lossBetween(saved, newer, snapshot.manifest.takenAt);
    const isManual = [snapshot, ...choices].findLastIndex(({ manifest }) => manifest.scheduled === undefined) === 0;
    const label = loss ?? (choices.length === 0 ? 'the newest' : isManual && 'a manual one');
    if (label) choices.push({ ...snapshot, saved, label });
    if (loss && live) beforeLoss ??= choices.at(-1);
    if (at !== undefined || choices.length >= MAX_CHOICES) break;
    newer = { ...saved, original: saved.overrides.annotations?.[ORIGINAL_ANNOTATION] ?? undefined };
  }
  const first = beforeLoss ?? choices[0];
  if (first !== undefined) return [first, ...choices.filter((one) => one !== first)];
  const when = at === undefined ? '' : ` up to ${new Date(at).toISOString()}`;
  throw new RobustError('SNAPSHOT_UNKNOWN', `no snapshot${when} has the topic ${name}`, {
    hint: 'Check the name. `robust-server snapshot ls` lists the snapshots',
  });
}

function lossBetween(older: SavedTopic, newer: Version, takenAt: number): string | undefined {
  if (older.shards.every(({ logStart, end }) => end <= logStart)) return undefined;
  if (older.id !== newer.id) return newer.original === older.id ? undefined : 'before it was deleted and created again';
  if ((newer.trimmedSince ?? 0) > Math.max(older.trimmedSince ?? 0, takenAt - 1)) return 'before records were deleted';
  return deletesMore(older.settings, newer.settings) && 'before its settings deleted more';
}
