/**
 * An archive has no consumer positions, so after a restore every consumer looks new, even one with a backlog. The same
 * holds for the queues of a standby cluster.
 */
import type { Shard, ShardOffsets } from '../shard.ts';
import type { Topic, TopicOverrides } from '../topic.ts';

const ANNOTATION = 'robust.restored';
const STARTS_ANNOTATION = 'robust.restored-from';
const TIME_ANNOTATION = 'robust.restored-at';
const ORIGINAL_ANNOTATION = 'robust.original';

/** The topic and snapshot from which a topic was restored into a running cluster. */
export interface Original {
  readonly id: string;
  readonly name?: string;
  readonly takenAt: number;
  /** The sum of its shards' end offsets. */
  readonly end: number;
}

interface Saved {
  readonly id: string;
  readonly shards: readonly { readonly end: number }[];
}

export function originalAnnotation(
  saved: Saved & Pick<Topic, 'name'>,
  takenAt: number,
): Readonly<Record<string, string>> {
  return { [ORIGINAL_ANNOTATION]: JSON.stringify({ id: saved.id, name: saved.name, takenAt, end: endOf(saved) }) };
}

export function originalOf({ annotations }: Pick<TopicOverrides, 'annotations'>): Original | undefined {
  return JSON.parse(annotations?.[ORIGINAL_ANNOTATION] ?? 'null') ?? undefined;
}

/** Whether the restore from `original` went as far as a snapshot's topic does. */
export function hasAllOf(original: Original | undefined, saved: Saved): boolean {
  return original?.id === saved.id && original.end >= endOf(saved);
}

/**
 * Marks a topic as restored. `nextOffsets` has each shard's offset for the first record after the restore.
 * Consumers skip the records before `starts`.
 */
export function restoreAnnotations(
  nextOffsets: readonly number[],
  starts?: readonly number[],
): Readonly<Record<string, string>> {
  return { [ANNOTATION]: JSON.stringify(nextOffsets), ...(starts && { [STARTS_ANNOTATION]: JSON.stringify(starts) }) };
}

/**
 * Where a durable consumer starts that has neither a position nor a choice of its own. Undefined if the protocol's
 * default applies: the shard was not restored, or has since dropped a record that was written after the restore.
 */
export function startAfterRestore({ topic, index }: Shard, { logStart }: ShardOffsets): number | undefined {
  const { mirror, promoted } = topic;
  if (mirror?.details?.kind === 'robustmq') return logStart;
  if (promoted?.kind === 'robustmq' && logStart <= (promoted.ends[index] ?? -1)) return logStart;
  return restoredStartOf(topic, index, logStart);
}

/** {@link startAfterRestore} for a shard that is not open. */
export function restoredStartOf(
  topic: Pick<Topic, 'annotations'>,
  index: number,
  logStart: number,
): number | undefined {
  const next = restoredEndsOf(topic)[index];
  if (next === undefined || logStart > next) return undefined;
  return Math.max(logStart, JSON.parse(topic.annotations?.[STARTS_ANNOTATION] ?? '[]')[index] ?? 0);
}

export function restoreTimeAnnotation(wall: number): Readonly<Record<string, string>> {
  return { [TIME_ANNOTATION]: String(Math.floor(wall)) };
}

/** When the topic was last restored, or taken over from a cluster of ours, without the positions of its readers. */
export function arrivedAt({ annotations, promoted }: Topic): number | undefined {
  const restoredAt = annotations?.[TIME_ANNOTATION];
  if (restoredAt === undefined) return promoted?.kind === 'robustmq' ? promoted.at : undefined;
  return Math.max(Number(restoredAt), promoted?.at ?? 0);
}

export function isRestored({ annotations }: Pick<TopicOverrides, 'annotations'>): boolean {
  return typeof annotations?.[ANNOTATION] === 'string';
}

/** By shard: the offset that follows its restored records. Empty unless the topic was restored from an archive. */
export function restoredEndsOf(topic: Pick<Topic, 'annotations'>): readonly number[] {
  return JSON.parse(topic.annotations?.[ANNOTATION] ?? '[]');
}

/** Where a subscription starts in a topic that is newer than itself. It has seen a restored topic's records before. */
export function firstNewOffset({ topic, index }: Pick<Shard, 'topic' | 'index'>): number {
  return topic.annotations?.[ORIGINAL_ANNOTATION] === undefined ? 0 : (restoredEndsOf(topic)[index] ?? 0);
}

function endOf({ shards }: Saved): number {
  return shards.reduce((sum, { end }) => sum + end, 0);
}
