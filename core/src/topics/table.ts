/**
 * This node's view of the topics in Meta, kept up to date by a watch.
 *
 *     topic/<name>        name, id, shards, overrides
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
import { flatName, type Topic, type TopicOverrides } from '../topic.ts';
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
}

export const topicCodec: RowCodec<TopicRow> = rowCodec('T', 1, (json) => {
  const { id, name, shards } = json;
  if (typeof id !== 'string' || typeof name !== 'string' || typeof shards !== 'number')
    throw new Error('a field is missing');
  const { overrides, mirror, promoted, lowered } = json as Partial<TopicRow>; // validated before it was written
  const optional = { ...(mirror && { mirror }), ...(promoted && { promoted }), ...(lowered && { lowered }) };
  return withGuessedOrigin({ id, name, shards, overrides: overrides ?? {}, ...optional });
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
  const { id, name, shards, promoted } = row;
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
  };
}

export class TopicTable {
  readonly #options: Pick<FollowedRowsOptions<TopicRow>, 'meta' | 'clock' | 'random' | 'logger'>;
  #policy: TopicPolicy;
  readonly #byName = new Map<string, KnownTopic>();
  readonly #byId = new Map<string, KnownTopic>();
  /** Topic names that contain a dot, keyed by their {@link flatName}. */
  readonly #dotted = new Map<string, readonly string[]>();
  readonly #listeners = new Set<(event: TopicEvent) => void>();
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
      took: (name, known) => this.#applyRow(name, known),
    });
  }

  /** Resolves when the watch has ended. */
  async close(): Promise<void> {
    await this.#rows?.close();
  }

  get revision(): number {
    return this.#rows?.revision ?? 0;
  }

  get(name: string): KnownTopic | undefined {
    return this.#byName.get(name);
  }

  byId(id: string): KnownTopic | undefined {
    return this.#byId.get(id);
  }

  withSameFlatName(name: string): Topic[] {
    const flat = flatName(name);
    return [flat, ...(this.#dotted.get(flat) ?? [])].flatMap((one) => this.#byName.get(one)?.topic ?? []);
  }

  *all(): Iterable<Topic> {
    for (const known of this.#byName.values()) yield known.topic;
  }

  *rows(): Iterable<TopicRow> {
    for (const known of this.#byName.values()) yield known.row;
  }

  /** Read from Meta now, so it includes what the watch has not delivered yet. */
  async currentRows(): Promise<TopicRow[]> {
    const rows: TopicRow[] = [];
    for await (const { key, value } of rowsOf(this.#options.meta, TOPICS)) rows.push(topicCodec.decode(value, key));
    return rows;
  }

  listen(listener: (event: TopicEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Applies a row that this node has just written, without waiting for the watch. */
  put(row: TopicRow, revision: number): Topic {
    this.#rows?.take(row.name, row, revision);
    return this.#byName.get(row.name)?.topic ?? topicOf(row, this.#policy);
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
    for (const { topic, row, revision } of [...this.#byName.values()]) {
      const changed = topicOf(row, policy);
      if (isDeepStrictEqual([topic.settings, topic.origins], [changed.settings, changed.origins])) continue;
      this.#countUses(topic, -1);
      this.#countUses(changed, 1);
      this.#byName.set(row.name, { topic: changed, row, revision });
      this.#byId.set(row.id, { topic: changed, row, revision });
      this.#emit({ type: 'altered', topic: changed });
      changes.push({ before: topic, after: changed });
    }
    return changes;
  }

  #applyRow(name: string, known: FollowedRow<TopicRow> | undefined): void {
    if (name.includes('.')) this.#indexDotted(name, known !== undefined);
    const before = this.#byName.get(name);
    if (!isInternal(name)) this.shards += (known?.row.shards ?? 0) - (before?.row.shards ?? 0);
    if (before !== undefined) this.#countUses(before.topic, -1);
    const isSame = before !== undefined && before.row.id === known?.row.id;
    if (before !== undefined && !isSame) {
      this.#byName.delete(name);
      this.#byId.delete(before.row.id);
      this.#emit({ type: 'deleted', topic: before.topic });
    }
    if (known === undefined) return;
    const topic = topicOf(known.row, this.#policy);
    this.#countUses(topic, 1);
    this.#byName.set(name, { topic, ...known });
    this.#byId.set(known.row.id, { topic, ...known });
    this.#emit({ type: isSame ? 'altered' : 'created', topic });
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

  #emit(event: TopicEvent): void {
    for (const listener of this.#listeners) listener(event);
  }
}

function addCount(counts: Map<string, number>, key: string, change: number): void {
  const count = (counts.get(key) ?? 0) + change;
  if (count === 0) counts.delete(key);
  else counts.set(key, count);
}
