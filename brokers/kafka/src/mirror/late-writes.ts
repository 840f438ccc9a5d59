import { readHeader, type Topic } from '@robustmq/core';
import { selects } from '@robustmq/core/internal/mirror';
import type { SourceConfig } from '@robustmq/core/internal/settings';
import type { MirrorHead } from '@robustmq/core/internal/shard';
import { ERRORS } from '../error-codes.ts';
import type { SourceClient } from './client/source-client.ts';
import { isResponsible, type MirrorContext } from './context.ts';
import { reasonOf } from './errors.ts';
import type { Finding } from './findings.ts';
import {
  completeHead,
  findDivergence,
  lateFrom,
  type PromotedHead,
  readLate,
  routesOfPromoted,
} from './late-records.ts';
import { offsetAtSource } from './read-source.ts';
import { listOffsets, type Route, type SourceView } from './source-view.ts';

interface Watched {
  /** By partition: the source's end when it last had nothing late. */
  readonly checked: number[];
  /** Late records stay late until they are copied, which moves `from`. It is -1 if they may yet be aborted. */
  late?: { readonly partition: number; readonly from: number; readonly error: string } | undefined;
}

const REPLACED = {
  partition: -1,
  from: -1,
  error:
    "the source has another topic of this name than the one that was promoted. If you do not need its records, leave it out of the source's topics",
};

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
    return [...this.#byTopicId].flatMap(([id, { late }]) => (late === undefined ? [] : [[id, late.error] as const]));
  }

  async round(view: SourceView): Promise<void> {
    const all = [...this.#context.storage.topics()].filter(({ promoted }) => promoted?.source === this.#config.name);
    const isWatched = ({ id, name }: Topic): boolean =>
      selects(this.#config.topics, name) && (view.topics.has(name) || this.#byTopicId.get(id)?.late !== undefined);
    const topics = isResponsible(this.#context, all) ? all.filter(isWatched) : [];
    this.#byTopicId = new Map(topics.map((topic) => [topic.id, this.#watched(topic)]));
    await this.compare(view, topics);
  }

  /** Checks these promoted topics now. Works on any node. */
  async compare(view: SourceView, topics: readonly Topic[]): Promise<Finding[]> {
    const endOf = await listOffsets(
      this.#client,
      topics.flatMap((topic) => this.#routesOf(view, topic)),
      'end',
    );
    const unlisted = topics
      .map(({ name }) => name)
      .filter((name) => !view.topics.has(name) && selects(this.#config.topics, name));
    const asked = unlisted.length > 0 ? (await this.#client.metadata(unlisted)).topics : [];
    const hidden = new Set(
      asked.flatMap(({ name, errorCode }) => (errorCode === ERRORS.UNKNOWN_TOPIC_OR_PARTITION ? [] : name)),
    );
    const findings: Finding[] = [];
    for (const topic of topics) {
      const watched = this.#watched(topic);
      const found = (kind: Finding['kind'], message: string): number =>
        findings.push({ check: 'records', kind, topic: topic.name, message });
      const isGone = !view.topics.has(topic.name) && !hidden.has(topic.name);
      if (watched.late === REPLACED || isGone) watched.late = undefined;
      if (view.topics.has(topic.name) && selects(this.#config.topics, topic.name) && !routesOfPromoted(view, topic))
        watched.late = REPLACED;
      if (hidden.has(topic.name))
        found('unknown', "the source hides it from the mirror's user, so late changes cannot be seen");
      let heads: MirrorHead[] | undefined;
      for (const route of this.#routesOf(view, topic))
        try {
          const { partition } = route;
          const end = endOf(route);
          if (end === (watched.checked[partition] ?? 0) || partition !== (watched.late?.partition ?? partition))
            continue;
          heads ??= await this.#context.mirrors.headsOf(topic);
          const head = await completeHead(this.#context, topic, partition, heads[partition]);
          if (watched.late?.from !== lateFrom(head)) watched.late = await this.#findLate(topic, route, head, end);
          if (watched.late === undefined) watched.checked[partition] = end;
        } catch (error) {
          found('unknown', `its source cannot be checked for late records: ${reasonOf(error)}`);
        }
      if (watched.late !== undefined) found('different', watched.late.error);
    }
    return findings;
  }

  #watched({ id, promoted }: Topic): Watched {
    return this.#byTopicId.get(id) ?? { checked: promoted?.wasForced ? [] : [...(promoted?.ends ?? [])] };
  }

  #routesOf(view: SourceView, topic: Topic): Route[] {
    return selects(this.#config.topics, topic.name) ? (routesOfPromoted(view, topic) ?? []) : [];
  }

  async #findLate(promoted: Topic, route: Route, head: PromotedHead, end: number): Promise<Watched['late']> {
    const { topic, partition } = route;
    const diverged = await findDivergence(this.#context, this.#client, promoted, route, Math.min(end, head.end));
    if (diverged !== undefined) return { partition, from: lateFrom(head), error: diverged };
    const stable = await offsetAtSource(this.#client, route, 'stable');
    for (let at = lateFrom(head); at < end;) {
      const isCommitted = at < stable;
      // behind an open transaction, only new records are known to be late
      if (!isCommitted) at = Math.max(at, head.end);
      const options = { client: this.#client, signal: this.#context.signal, isCommitted };
      const { batches, next, deleted, damage } = await readLate(options, route, head, at);
      const offset = deleted > 0 || damage !== undefined ? at : batches[0] && readHeader(batches[0]).baseOffset;
      if (offset !== undefined) {
        const what =
          offset < head.end
            ? 'committed a transaction that the promotion aborted'
            : 'records that were not copied before the promotion';
        const error = `the source has ${deleted > 0 ? 'deleted records that may have been late' : what}, in partition ${partition} from offset ${offset}. Move the producer here, then run: robust-server mirror copy-late ${topic}`;
        return { partition, from: isCommitted ? lateFrom(head) : -1, error };
      }
      at = next > at ? next : end;
    }
    return undefined;
  }
}
