/**
 * Remembers which archived topics share a transactional producer. A restore hides a producer's transactions from the
 * first one that any of its topics lacks, so each of these topics is only as far as the slowest.
 */

import type { EngineInstance } from '../engine/instance.ts';
import type { StorageProblem } from '../engine/status.ts';
import { FollowedRows, type FollowedRowsOptions } from '../meta/followed-rows.ts';
import { rowCodec } from '../meta/row.ts';
import { formatUnit } from '../runtime/units.ts';
import type { Topic } from '../topic.ts';
import { listOfTopics } from '../topics/policy-risks.ts';
import type { TopicTable } from '../topics/table.ts';

/** `<topic id>/<topic id>` follows. Snapshots leave out this prefix. */
const PREFIX = 'cluster/linked/';
const HOUR_MS = 3_600_000;
const REFRESH_MS = 6 * HOUR_MS;
/** A link is kept for this long beyond the archive delays of its topics. */
const KEEP_MS = 7 * 24 * HOUR_MS;
const MAX_PRODUCERS = 10_000;
/** A maintenance round asks for the group of each shard. */
const CACHE_MS = 1000;

interface Link {
  /** Wall time in ms. */
  readonly at: number;
}

interface LinkedTopicsOptions extends Pick<FollowedRowsOptions<Link>, 'meta' | 'clock' | 'random' | 'logger'> {
  readonly table: Pick<TopicTable, 'byId'>;
  readonly engines: ReadonlyMap<string, EngineInstance>;
}

export class LinkedTopics {
  readonly #options: LinkedTopicsOptions;
  /** By producer, one of its topics. All others are linked to that one. */
  readonly #anchors = new Map<number, string>();
  readonly #writing = new Set<string>();
  #rows: FollowedRows<Link> | undefined;
  #cached: { readonly at: number; readonly byId: Map<string, readonly Topic[]> } | undefined;
  #prunedAt = Number.NEGATIVE_INFINITY;

  constructor(options: LinkedTopicsOptions) {
    this.#options = options;
  }

  async open(changed: () => void): Promise<void> {
    const codec = rowCodec<Link>('K', 1, ({ at }) => ({ at: Number(at) }));
    const took = (): void => {
      this.#cached = undefined;
    };
    this.#rows = await FollowedRows.open({ ...this.#options, prefix: PREFIX, codec, changed, took });
    took();
  }

  async close(): Promise<void> {
    await this.#rows?.close();
  }

  committed(producerId: number, topicIds: readonly string[]): void {
    const { clock, table } = this.#options;
    const known = this.#anchors.get(producerId);
    const anchor = known !== undefined && table.byId(known) ? known : (topicIds.toSorted()[0] ?? '');
    if (this.#anchors.size >= MAX_PRODUCERS) this.#anchors.clear();
    this.#anchors.set(producerId, anchor);
    const at = Math.floor(clock.wall());
    for (const id of topicIds) {
      const key = [anchor, id].sort().join('/');
      if (id !== anchor && at - (this.#rows?.get(key)?.at ?? 0) > REFRESH_MS) this.#write(key, { at });
    }
    if (at - this.#prunedAt < REFRESH_MS) return;
    this.#prunedAt = at;
    for (const [key, link] of this.#rows?.entries() ?? []) if (!this.#topicsOf(key, link)) this.#write(key, undefined);
  }

  /** The topics that are linked, directly or through others. */
  groups(): (readonly Topic[])[] {
    const byTopic = new Map<Topic, Topic[]>();
    for (const [key, link] of this.#rows?.entries() ?? []) {
      const pair = this.#topicsOf(key, link)?.map((topic) => byTopic.get(topic) ?? [topic]) ?? [];
      const [small, large] = pair.sort((a, b) => a.length - b.length);
      if (small === undefined || large?.[0] === undefined || small === large) continue;
      large.push(...small);
      for (const topic of [large[0], ...small]) byTopic.set(topic, large);
    }
    return [...new Set(byTopic.values())];
  }

  /** The topic and all that are linked to it. */
  groupOf(topicId: string): readonly Pick<Topic, 'id'>[] {
    const at = this.#options.clock.monotonic();
    if (this.#cached === undefined || at - this.#cached.at >= CACHE_MS)
      this.#cached = { at, byId: new Map(this.groups().flatMap((group) => group.map(({ id }) => [id, group]))) };
    return this.#cached.byId.get(topicId) ?? [{ id: topicId }];
  }

  /** For how long a restore may miss the topic's records according to its settings. Undefined without an archive. */
  delayOf({ settings: { engine, archive } }: Topic): number | undefined {
    const { engines } = this.#options;
    if (engines.get(engine)?.engine.shelf !== undefined) return 0;
    return engines.get(archive.to)?.engine.shelf && (archive.within ?? archive.after);
  }

  warnings(): StorageProblem[] {
    return this.groups().flatMap((group) => {
      const byDelay = Map.groupBy(group, (topic) => this.delayOf(topic) ?? 0);
      const longest = Math.max(...byDelay.keys());
      const slow = byDelay.get(longest) ?? [];
      const names = (topics: readonly Topic[]): string => listOfTopics(topics.map(({ name }) => name).sort());
      const fast = group.filter((topic) => this.delayOf(topic) !== longest);
      if (fast.length === 0) return [];
      const detail = `a restore would hide up to ${formatUnit('ms', longest)} of transactions in ${names(fast)}, because they also write to ${names(slow)}. Give these topics the same archive delay`;
      return { code: 'ARCHIVE_OVERDUE', where: slow[0]?.settings.archive.to ?? '', detail };
    });
  }

  #topicsOf(key: string, { at }: Link): Topic[] | undefined {
    const { table, clock } = this.#options;
    const topics = key.split('/').flatMap((id) => table.byId(id)?.topic ?? []);
    const delays = topics.flatMap((topic) => this.delayOf(topic) ?? []);
    return delays.length === 2 && clock.wall() - at < KEEP_MS + Math.max(...delays) ? topics : undefined;
  }

  /** After a failure, the producer's next commit tries again. */
  #write(key: string, link: Link | undefined): void {
    if (this.#rows === undefined || this.#writing.has(key)) return;
    this.#writing.add(key);
    const done = (): void => void this.#writing.delete(key);
    this.#rows.change(key, () => link).then(done, done);
  }
}
