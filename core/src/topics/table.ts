/**
 * This node's view of the topics in Meta, kept up to date by a watch.
 *
 *     topic/<name>        name, id, shards, overrides; it stays while a deletion can be undone (kept-topics.ts)
 *     live/<id>           exists as long as the topic does; guards every commit of its shards
 *     deleting/<id>       a deleted topic that still has segments
 *     retired/<name>      a promoted mirror that was deleted, and must not be copied again
 */

import { isDeepStrictEqual } from 'node:util';
import type { TopicEvent } from '../adapter.ts';
import type { MirrorRow, Promoted } from '../broker/mirrored.ts';
import { type FollowedRow, FollowedRows, type FollowedRowsOptions } from '../meta/followed-rows.ts';
import { type RowCodec, rowCodec } from '../meta/row.ts';
import { rowsOf } from '../meta/rows-of.ts';
import type { Lowered } from '../settings/deletes-more.ts';
import { isInternal } from '../settings/internal.ts';
import type { TopicPolicy } from '../settings/policy.ts';
import { mergeOverrides, resolveSettings, valueAt } from '../settings/settings.ts';
import { instancesOf } from '../settings/tiers.ts';
import { carriesBuiltInRetention } from '../settings/written-retention.ts';
import { flatName, type Topic, type TopicOverrides, type UndoState } from '../topic.ts';
import { resolveMirror } from './mirrored/settings.ts';
import { withGuessedOrigin } from './stored/carried-retention.ts';

export interface TopicRow {
  readonly id: string;
  readonly name: string;
  readonly shards: number;
  readonly overrides: TopicOverrides;
  readonly mirror?: MirrorRow | undefined;
  readonly promoted?: Promoted | undefined;
  readonly lowered?: Lowered | undefined;
  readonly undo?: UndoState | undefined;
}

export const topicCodec: RowCodec<TopicRow> = rowCodec('T', 1, (json) => {
  const { id, name, shards } = json;
  if (typeof id !== 'string' || typeof name !== 'string' || typeof shards !== 'number')
    throw new Error('a field is missing');
  const { overrides, mirror, promoted, lowered, undo } = json as Partial<TopicRow>; // validated before it was written
  const optional = { ...(mirror && { mirror }), ...(promoted && { promoted }), ...(lowered && { lowered }) };
  return withGuessedOrigin({ id, name, shards, overrides: overrides ?? {}, ...optional, ...(undo && { undo }) });
});

export const TOPICS = 'topic/';

export function topicKey(name: string): string {
  return `${TOPICS}${name}`;
}

export function deletingKey(id: string): string {
  return `deleting/${id}`;
}

/** Reserves the name for a running restore. */
export function restoringKey(name: string): string {
  return `cluster/topic-restores/running/${name}`;
}

export function retiredKey(name: string): string {
  return `retired/${name}`;
}

export interface KnownTopic extends FollowedRow<TopicRow> {
  readonly topic: Topic;
}

/** Resolves a row into the topic that brokers see, using the given policy. */
export function topicOf(row: TopicRow, policy: TopicPolicy): Topic {
  const { id, name, shards, promoted, undo } = row;
  const mirror = row.mirror && resolveMirror(row.mirror, resolveSettings(name, row.overrides, policy), policy);
  const overrides = mirror === undefined ? row.overrides : mergeOverrides(mirror.taken, row.overrides);
  const { settings, origins: found } = resolveSettings(name, overrides, policy);
  const origins = carriesBuiltInRetention(row.overrides) ? { ...found, 'retention.ms': 'default' } : found;
  const { annotations } = overrides;
  const taken = mirror && Object.keys(origins).filter((path) => valueAt(mirror.taken, path) !== undefined);
  return {
    id,
    name,
    shards,
    internal: isInternal(name),
    settings: { ...settings, shards },
    origins: taken
      ? { ...origins, ...Object.fromEntries(taken.map((path) => [path, `source ${mirror.source}`])) }
      : origins,
    // merged annotations contain no null
    ...(annotations !== undefined && { annotations: annotations as Record<string, string> }),
    ...(mirror && { mirror }),
    ...(promoted && { promoted }),
    ...(undo && { undo }),
  };
}

/** The topics as one kind of user sees them. */
export class TopicView {
  readonly #byName = new Map<string, KnownTopic>();
  readonly #byId = new Map<string, KnownTopic>();
  readonly #listeners = new Set<(event: TopicEvent) => void>();

  get(name: string): KnownTopic | undefined {
    return this.#byName.get(name);
  }

  byId(id: string): KnownTopic | undefined {
    return this.#byId.get(id);
  }

  *all(): Iterable<Topic> {
    for (const known of this.#byName.values()) yield known.topic;
  }

  *rows(): Iterable<TopicRow> {
    for (const known of this.#byName.values()) yield known.row;
  }

  listen(listener: (event: TopicEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** @param isSame whether it continues the topic that has the name now */
  protected set(name: string, known: KnownTopic | undefined, isSame: boolean): void {
    const before = this.#byName.get(name);
    if (before !== undefined && !isSame) {
      this.#byName.delete(name);
      this.#byId.delete(before.row.id);
      this.#emit({ type: 'deleted', topic: before.topic });
    }
    if (known === undefined) return;
    this.#byName.set(name, known);
    this.#byId.set(known.row.id, known);
    this.#emit({ type: isSame ? 'altered' : 'created', topic: known.topic });
  }

  #emit(event: TopicEvent): void {
    for (const listener of this.#listeners) listener(event);
  }
}

class StoredTopics extends TopicView {
  take(name: string, known: KnownTopic | undefined): void {
    this.set(name, known, known !== undefined && this.get(name)?.row.id === known.row.id);
  }
}

/** It shows the topics that clients have. */
export class TopicTable extends TopicView {
  readonly #stored = new StoredTopics();
  readonly #options: Pick<FollowedRowsOptions<TopicRow>, 'meta' | 'clock' | 'random' | 'logger'>;
  #policy: TopicPolicy;
  /** Topic names that contain a dot, keyed by their {@link flatName}. */
  readonly #dotted = new Map<string, readonly string[]>();
  #rows: FollowedRows<TopicRow> | undefined;
  /** The number of shards of all topics except the internal ones. */
  shards = 0;
  /** The number of topics that name each instance as their engine. */
  readonly engineUses: Map<string, number> = new Map();
  /** The number of topics that name each instance as their engine or as an archive tier. */
  readonly instanceUses: Map<string, number> = new Map();
  /** The number of mirrors of each source. */
  readonly mirrorsBySource: Map<string, number> = new Map();
  /** The number of promoted topics of each source. */
  readonly promotedBySource: Map<string, number> = new Map();

  constructor(
    options: Pick<FollowedRowsOptions<TopicRow>, 'meta' | 'clock' | 'random' | 'logger'>,
    policy: TopicPolicy,
  ) {
    super();
    this.#options = options;
    this.#policy = policy;
  }

  async start(): Promise<void> {
    const { meta, clock, random, logger } = this.#options;
    this.#rows = await FollowedRows.open({
      meta,
      clock,
      random,
      logger,
      prefix: TOPICS,
      codec: topicCodec,
      took: (name, known) => this.#take(name, known && { ...known, topic: topicOf(known.row, this.#policy) }),
    });
  }

  /** Resolves when the watch has ended. */
  async close(): Promise<void> {
    await this.#rows?.close();
  }

  get revision(): number {
    return this.#rows?.revision ?? 0;
  }

  /** The topics that have shards, which includes the deleted ones that are kept for an undo. */
  get stored(): TopicView {
    return this.#stored;
  }

  withSameFlatName(name: string): Topic[] {
    const flat = flatName(name);
    return [flat, ...(this.#dotted.get(flat) ?? [])].flatMap((one) => this.get(one)?.topic ?? []);
  }

  /** Read from Meta now, so it includes what the watch has not delivered yet. */
  async currentRows(): Promise<TopicRow[]> {
    const rows: TopicRow[] = [];
    for await (const { key, value } of rowsOf(this.#options.meta, TOPICS)) rows.push(topicCodec.decode(value, key));
    return rows.filter(({ undo }) => undo?.deletedAt === undefined);
  }

  /** Applies a row that this node has just written, without waiting for the watch. */
  put(row: TopicRow, revision: number): Topic {
    this.#rows?.take(row.name, row, revision);
    return this.get(row.name)?.topic ?? topicOf(row, this.#policy);
  }

  remove(name: string, revision: number): void {
    this.#rows?.take(name, undefined, revision);
  }

  get policy(): TopicPolicy {
    return this.#policy;
  }

  /** Replaces the policy, and emits `altered` for each topic whose settings change. @returns those topics */
  setPolicy(policy: TopicPolicy): { readonly before: Topic; readonly after: Topic }[] {
    const changes: { before: Topic; after: Topic }[] = [];
    this.#policy = policy;
    for (const { name } of [...this.#stored.rows()]) {
      const known = this.#stored.get(name) as KnownTopic; // it was just listed
      const [before, after] = [known.topic, topicOf(known.row, policy)];
      if (isDeepStrictEqual([before.settings, before.origins], [after.settings, after.origins])) continue;
      this.#take(name, { ...known, topic: after });
      if (this.get(name) !== undefined) changes.push({ before, after });
    }
    return changes;
  }

  #take(name: string, stored: KnownTopic | undefined): void {
    const { deletedAt, recreated, turn } = stored?.row.undo ?? {};
    const [before, known] = [this.get(name), deletedAt === undefined ? stored : undefined];
    if (name.includes('.')) this.#indexDotted(name, known !== undefined);
    if (!isInternal(name)) this.shards += (known?.row.shards ?? 0) - (before?.row.shards ?? 0);
    if (before !== undefined) this.#countUses(before.topic, -1);
    if (known !== undefined) this.#countUses(known.topic, 1);
    // a watch that has fallen behind skips the deletion
    const isRecreated = recreated !== undefined && turn !== before?.row.undo?.turn;
    this.#stored.take(name, stored);
    this.set(name, known, before !== undefined && before.row.id === known?.row.id && !isRecreated);
  }

  #countUses({ settings, mirror, promoted }: Topic, change: 1 | -1): void {
    if (mirror !== undefined) addCount(this.mirrorsBySource, mirror.source, change);
    if (promoted !== undefined) addCount(this.promotedBySource, promoted.source, change);
    addCount(this.engineUses, settings.engine, change);
    for (const instance of instancesOf(settings)) addCount(this.instanceUses, instance, change);
  }

  #indexDotted(name: string, exists: boolean): void {
    const flat = flatName(name);
    const others = this.#dotted.get(flat)?.filter((one) => one !== name) ?? [];
    if (exists || others.length > 0) this.#dotted.set(flat, exists ? [...others, name] : others);
    else this.#dotted.delete(flat);
  }
}

function addCount(counts: Map<string, number>, key: string, change: number): void {
  const count = (counts.get(key) ?? 0) + change;
  if (count === 0) counts.delete(key);
  else counts.set(key, count);
}
