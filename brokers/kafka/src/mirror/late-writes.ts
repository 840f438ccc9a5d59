import { globMatches } from '@robustmq/core';
import { isControl, readHeader } from '@robustmq/core/batch';
import type { SourceConfig } from '@robustmq/core/internal';
import type { SourceClient } from './client/source-client.ts';
import { isResponsible, type MirrorContext } from './context.ts';
import { readSource } from './read-source.ts';
import { listOffsets, type Route, type SourceView } from './source-view.ts';

interface Watched {
  /** By partition: below this offset, the source has only markers and what was copied. */
  readonly checked: number[];
  error?: string;
}

/** Watches the source of promoted topics, because no wait before a promotion can rule out a slow producer. */
export class LateWrites {
  readonly #context: MirrorContext;
  readonly #config: SourceConfig;
  readonly #client: SourceClient;
  #byTopicId = new Map<string, Watched>();

  constructor(context: MirrorContext, config: SourceConfig, client: SourceClient) {
    this.#context = context;
    this.#config = config;
    this.#client = client;
  }

  /** By topic id. Only the node that watches the source has any. */
  errors(): (readonly [id: string, error: string])[] {
    return [...this.#byTopicId].flatMap(([id, { error }]) => (error === undefined ? [] : [[id, error] as const]));
  }

  async round(view: SourceView): Promise<void> {
    const { storage, logger } = this.#context;
    const before = this.#byTopicId;
    this.#byTopicId = new Map();
    const routes: (Route & { readonly watched: Watched })[] = [];
    const topics = [...storage.topics()].filter(({ promoted }) => promoted?.source === this.#config.name);
    if (!isResponsible(this.#context, topics)) return;
    for (const { id, name: topic, promoted } of topics) {
      const listed = view.topics.get(topic);
      if (promoted?.clusterId !== view.clusterId || !listed) continue;
      if (promoted.topicId !== '' && promoted.topicId !== listed.topicId) continue;
      if (!this.#config.topics.some((pattern) => globMatches(pattern, topic))) continue;
      const watched = before.get(id) ?? { checked: [...promoted.ends] };
      this.#byTopicId.set(id, watched);
      for (const { partitionIndex: partition, leaderId: leader, leaderEpoch } of listed.partitions)
        if (leader >= 0) routes.push({ topic, topicId: listed.topicId, partition, leader, leaderEpoch, watched });
    }
    const failed = (err: unknown): undefined =>
      void logger.debug({ err }, 'a source cannot be checked for late writes');
    const endOf = await listOffsets(this.#client, routes, 'end').catch(failed);
    if (endOf !== undefined) for (const route of routes) await this.#check(route, route.watched, endOf).catch(failed);
  }

  async #check(route: Route, watched: Watched, endOf: (route: Route) => number): Promise<void> {
    const from = watched.checked[route.partition] ?? 0;
    if (watched.error !== undefined || endOf(route) <= from) return;
    const { batches, next } = await readSource({ client: this.#client, signal: this.#context.signal }, route, from);
    watched.checked[route.partition] = next;
    // the source still writes the markers of transactions that time out
    const late = batches.map((batch) => readHeader(batch)).find((header) => !isControl(header));
    if (late !== undefined)
      watched.error =
        `the source has records that were not copied before the promotion, in partition ${route.partition} from offset ${late.baseOffset}. ` +
        "Move their producer here, send them again, and then leave the topic out of the source's topics";
  }
}
