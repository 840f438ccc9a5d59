/**
 * Chooses the snapshot from which a topic is restored, and names the others that its user may have meant. It walks
 * back through the snapshots, and counts for the last one before each loss the records that the topic lacks now.
 */

import { headCodec } from '../../chain/chain.ts';
import { retainedFrom } from '../../chain/retained-from.ts';
import type { EngineInstance } from '../../engine/instance.ts';
import type { Meta } from '../../meta/port.ts';
import { rowsOf } from '../../meta/rows-of.ts';
import { RobustError } from '../../runtime/errors.ts';
import { deletesMore, deletingChanges, type Lowered } from '../../settings/deletes-more.ts';
import type { TopicPolicy } from '../../settings/policy.ts';
import type { Topic } from '../../topic.ts';
import { hasAllOf, originalOf } from '../../topics/restored-start.ts';
import { topicCodec, topicKey, topicOf } from '../../topics/table.ts';
import type { SavedSegment, SavedTopic } from '../format.ts';
import { isRemovedEarly, onlyExpires } from '../removed-early.ts';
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
  /** By shard: where its lost records end, if they are the oldest. */
  readonly below?: readonly number[] | undefined;
}

export interface ChoiceRequest {
  readonly name: string;
  readonly at?: number | undefined;
  readonly live?: Version | undefined;
  /** Wall time. */
  readonly now: number;
  /** See `keptTopics`. */
  readonly kept: ReadonlySet<string>;
  readonly engines: ReadonlyMap<string, EngineInstance>;
}

interface Loss {
  readonly label: string;
  /** Which records may have gone: those below the log start of then or of now, or those of these segments. */
  readonly takes: 'trimmed' | 'oldest' | ((segment: SavedSegment) => boolean);
}

interface Version extends Pick<SavedTopic, 'id' | 'settings' | 'overrides'> {
  readonly lowered?: Lowered | undefined;
  readonly trimmedAt?: number;
  readonly shards: readonly { readonly logStart: number }[];
}

/** The topic as it is now, in the form that a snapshot would have. */
export async function liveVersion(meta: Meta, policy: TopicPolicy, name: string): Promise<Version | undefined> {
  const found = await meta.get(topicKey(name));
  if (found === undefined) return undefined;
  const row = topicCodec.decode(found.value, found.key);
  const shards = Array.from({ length: row.shards }, () => ({ logStart: 0 }));
  let trimmedAt = 0;
  for await (const { key, value } of rowsOf(meta, `shard/${row.id}/`)) {
    const head = headCodec.decode(value, key);
    shards[Number(key.split('/')[2])] = { logStart: retainedFrom(head) };
    trimmedAt = Math.max(trimmedAt, head.trims?.last ?? 0);
  }
  return { ...row, settings: topicOf(row, policy).settings, shards, trimmedAt };
}

/** With a time, the only choice is the newest snapshot that has the name. */
export async function chooseSnapshot(
  snapshots: AsyncIterable<SnapshotTopics> | Iterable<SnapshotTopics>,
  request: ChoiceRequest,
): Promise<[Choice, ...Choice[]]> {
  const { name, at, live, now, kept } = request;
  const choices: Choice[] = [];
  let [newer, newerAt, latest, restores] = [live, now, live, 0];
  /** By shard: the log start after the trims that follow this snapshot with no expiry between them. */
  let trimmedTo = startsOf(live);
  for await (const snapshot of snapshots) {
    const { folder, manifest } = snapshot;
    const saved = snapshot.topics.find((one) => one.name === name);
    if (saved === undefined) continue;
    if (at !== undefined) return [{ ...snapshot, saved, label: NEWEST, lost: 0, restores }];
    const { takenAt = manifest.takenAt } = choices.find(({ lost }) => lost > 0)?.manifest ?? {};
    if (choices.length >= MAX_CHOICES && manifest.takenAt < takenAt - INCIDENT_MS) break;
    if (saved.id !== newer?.id) latest = saved;
    if (newer && originalOf(newer.overrides)?.id === saved.id) restores++;
    const { label: cause, takes } = (await lossBetween({ ...snapshot, saved }, newer, newerAt, request)) ?? {};
    const below = takes === 'trimmed' ? trimmedTo : takes === 'oldest' ? startsOf(latest) : undefined;
    const { ms } = saved.settings.retention;
    const lostTo = (one: SavedSegment): number => {
      if (typeof takes === 'function') return takes(one) ? one.end : 0;
      return ms >= 0 && one.appendedAt + ms < now ? 0 : (below?.[one.shard] ?? 0);
    };
    const lost = takes ? (await countSaved(folder, saved, kept.has(saved.id), lostTo)).records : 0;
    const label = (lost > 0 && cause) || otherLabel({ ...snapshot, saved }, choices);
    if (label) choices.push({ ...snapshot, saved, label, lost, restores, below });
    const [next, reached] = [saved.id === newer?.id ? startsOf(newer) : [], trimmedTo];
    trimmedTo = startsOf(saved).map((start, shard) => (below || start === next[shard] ? (reached[shard] ?? 0) : start));
    // manual snapshots do not record trims
    const trimmedAt = saved.id === newer?.id && (newer.trimmedAt ?? 0) < manifest.takenAt ? newer.trimmedAt : 0;
    [newer, newerAt] = [{ ...saved, trimmedAt: saved.trimmedAt ?? trimmedAt ?? 0 }, manifest.takenAt];
  }
  const [newest, ...older] = choices;
  if (newest !== undefined) {
    const first = largestLoss(choices.filter(({ lost }) => lost > 0)) ?? newest;
    const others = [newest, ...older.sort((a, b) => b.lost - a.lost)].filter((one) => one !== first);
    return [first, ...others.slice(0, MAX_CHOICES - 1)];
  }
  const when = at === undefined ? '' : ` up to ${new Date(at).toISOString()}`;
  throw new RobustError('SNAPSHOT_UNKNOWN', `no snapshot${when} has the topic ${name}`, {
    hint: 'Check the name. `robust-server snapshot ls` lists the snapshots',
  });
}

async function lossBetween(
  { folder, manifest, saved: older }: FoundTopic,
  newer: Version | undefined,
  newerAt: number,
  { now, engines }: ChoiceRequest,
): Promise<Loss | undefined> {
  const all = (): boolean => true;
  if (newer === undefined) return { label: NEWEST, takes: all };
  if (older.id !== newer.id)
    return hasAllOf(originalOf(newer.overrides), older)
      ? undefined
      : { label: 'before it was deleted and created again', takes: all };
  const [kind, label] = [deletesMore(older, newer), 'before its settings deleted more'];
  if (kind === 'any') {
    const { messageTtlMs: ttlMs = -1 } = newer.settings;
    const compacts = deletingChanges(older, newer).some(({ takes }) => takes === 'compacted');
    const isExpiry = !compacts && ttlMs >= 0 && ttlMs !== older.settings.messageTtlMs;
    return { label, takes: isExpiry ? ({ appendedAt }) => appendedAt + ttlMs < now : all };
  }
  if (kind !== undefined) return { label: kind === 'purge' ? 'before its queue was purged' : label, takes: 'oldest' };
  const trimmed: Loss = { label: 'before records were deleted', takes: 'trimmed' };
  if ((newer.trimmedAt ?? 0) > Math.max(older.trimmedAt ?? 0, manifest.takenAt - 1)) return trimmed;
  if (older.shards.every(({ logStart }, shard) => logStart >= (newer.shards[shard]?.logStart ?? 0))) return undefined;
  const mayEvict = engines.get(older.settings.engine)?.capabilities.durability === 'none';
  // stored annotations contain no null
  if (mayEvict || !onlyExpires({ ...older, ...(older.overrides as Pick<Topic, 'annotations'>) })) return undefined;
  const removedTo = (one: SavedSegment): number => {
    const start = newer.shards[one.shard]?.logStart ?? 0;
    return isRemovedEarly(one, start, older.settings.retention.ms, newerAt) ? start : 0;
  };
  return (await countSaved(folder, older, true, removedTo)).records > 0 ? trimmed : undefined;
}

function startsOf(version: Version | undefined): number[] {
  return version?.shards.map(({ logStart }) => logStart) ?? [];
}

/** Why a snapshot that no loss follows is worth naming, if it is. */
function otherLabel(found: FoundTopic, newer: readonly Choice[]): string | undefined {
  if (newer.length === 0) return NEWEST;
  const isFirst = (holds: (one: FoundTopic) => boolean): boolean => holds(found) && !newer.some(holds);
  if (isFirst(({ saved }) => saved.shards.some(({ logStart, end }) => end > logStart))) return 'the last with records';
  return isFirst(({ manifest }) => manifest.scheduled === undefined) ? 'a manual one' : undefined;
}

/** The largest loss of the latest incident, if it includes the latest loss or is more than twice as large. */
function largestLoss([latest, ...earlier]: readonly Choice[]): Choice | undefined {
  if (latest === undefined) return undefined;
  const { below, saved, manifest, restores, lost } = latest;
  const includesLatest = (one: Choice): boolean =>
    one.saved.id === saved.id && below?.every((end, shard) => (one.saved.shards[shard]?.end ?? 0) >= end) === true;
  return earlier
    .filter((one) => one.manifest.takenAt >= manifest.takenAt - INCIDENT_MS && one.restores === restores)
    .filter((one) => one.lost > 2 * lost || includesLatest(one))
    .reduce((chosen, one) => (one.lost > chosen.lost ? one : chosen), latest);
}
