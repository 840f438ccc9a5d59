import type { Topic } from '@robustmq/core';
import { JSON_CODEC, Service } from '@robustmq/core/internal/cluster';
import { byName, type MirrorContext, otherNodes } from './context.ts';
import type { Followers } from './followers.ts';
import { keyError } from './hole-watch.ts';
import type { Source } from './source.ts';
import type { MirroredShardStatus, MirroredTopicStatus, MirrorStatus } from './status.ts';
import { settingsNotTaken } from './topic-settings.ts';

const TIMEOUT_MS = 3000;

interface NodeReport {
  /** By topic id. */
  readonly shards: Readonly<Record<string, readonly MirroredShardStatus[]>>;
  /** By source. Only the node that copies the positions has one. */
  readonly groupsErrors: readonly { readonly name: string; readonly groupsError?: string | undefined }[];
  /** By the id of a promotion, or of a promoted topic. */
  readonly errors: readonly (readonly [id: string, error: string])[];
}

/** Builds the status of this node and of the cluster. */
export class Reports {
  /** By id: why this node cannot finish an interrupted promotion. */
  promotionErrors: ReadonlyMap<string, string> = new Map();
  readonly close: () => void;
  readonly #context: MirrorContext;
  readonly #sources: ReadonlyMap<string, Source>;
  readonly #followers: Followers;
  readonly #service: Service<null, NodeReport>;

  constructor(context: MirrorContext, sources: ReadonlyMap<string, Source>, followers: Followers) {
    this.#context = context;
    this.#sources = sources;
    this.#followers = followers;
    this.#service = new Service(context.nodes, 'robust.mirror.shards', { request: JSON_CODEC, response: JSON_CODEC });
    this.close = this.#service.serve(() => this.#report());
  }

  ofNode(): MirrorStatus {
    return this.#status(new Map(this.#errors()), (topic) => this.#followers.statusOf(topic));
  }

  async ofCluster(): Promise<MirrorStatus> {
    const self = this.#context.node.id;
    const nodes = [self, ...otherNodes(this.#context)];
    const { responses } = await this.#service.gather(self, nodes, null, { timeoutMs: TIMEOUT_MS });
    const reports = responses.map(({ response }) => response);
    const errorsById = new Map(reports.flatMap((report) => report.errors));
    const { sources, topics } = this.#status(errorsById, (topic) => {
      const reported = Map.groupBy(
        reports.flatMap(({ shards }) => shards[topic.id] ?? []),
        ({ shard }) => shard,
      );
      return Array.from({ length: topic.shards }, (_, shard) => {
        const { node } = this.#context.storage.ownerOf(topic, shard);
        const error =
          node < 0 ? 'the shard has no owner' : `node ${node} is down, or its configuration lacks the source`;
        return reported.get(shard)?.find((one) => one.node === node) ?? { shard, node, error };
      });
    });
    const errors = reports.flatMap(({ groupsErrors }) => groupsErrors).filter(({ groupsError }) => groupsError);
    return { sources: sources.map((one) => ({ ...one, ...errors.find(({ name }) => name === one.name) })), topics };
  }

  /** The sources in the other nodes' configurations. Undefined unless all of them answer. */
  async sourcesElsewhere(): Promise<string[] | undefined> {
    const { responses, failed } = await this.#service.callAll(otherNodes(this.#context), null, {
      timeoutMs: TIMEOUT_MS,
    });
    if (failed.length > 0) return undefined;
    return responses.flatMap(({ response }) => response.groupsErrors.map(({ name }) => name));
  }

  #report(): NodeReport {
    const mirrored = [...this.#context.storage.topics()].filter(({ mirror }) => mirror !== undefined);
    return {
      shards: Object.fromEntries(mirrored.map((topic) => [topic.id, this.#followers.statusOf(topic)])),
      groupsErrors: [...this.#sources].map(([name, source]) => ({ name, groupsError: source.status().groupsError })),
      errors: this.#errors(),
    };
  }

  #errors(): NodeReport['errors'] {
    const late = [...this.#sources.values()].flatMap((one) => [
      ...one.lateWrites.errors(),
      ...one.lateCommits.errors(),
    ]);
    const errors = new Map(this.promotionErrors);
    for (const [id, error] of late) errors.set(id, errors.has(id) ? `${errors.get(id)}. Also, ${error}` : error);
    return [...errors];
  }

  #status(errors: ReadonlyMap<string, string>, shardsOf: (topic: Topic) => MirroredShardStatus[]): MirrorStatus {
    const topics = [...this.#context.storage.topics()].filter(({ mirror, promoted }) => mirror ?? promoted);
    return {
      sources: [...this.#sources.values()].map((source) => source.status()),
      topics: topics.sort(byName).map((topic) => {
        const status = this.#topicStatus(topic, topic.mirror ? shardsOf(topic) : []);
        return { ...status, error: errors.get(topic.mirror?.promotion?.id ?? topic.id) ?? status.error };
      }),
    };
  }

  #topicStatus(topic: Topic, shards: MirroredShardStatus[]): MirroredTopicStatus {
    const { name, mirror, promoted } = topic;
    if (mirror === undefined)
      return { topic: name, source: promoted?.source ?? '', state: 'promoted', settingsNotTaken: [], shards };
    const { source, state, stop } = mirror;
    const discovered = this.#sources.get(source)?.discovery.topics.get(name);
    const failure = shards.find(({ error }) => error)?.error ?? discovered?.error;
    const records = shards.flatMap(({ lagRecords }) => lagRecords ?? []);
    const seconds = shards.flatMap(({ lagSeconds }) => lagSeconds ?? []);
    return {
      topic: name,
      source,
      state,
      stop,
      skipped: mirror.skipped,
      error: stop ? undefined : (failure ?? keyError(topic) ?? missingError(shards)),
      lagRecords: records.length < shards.length ? undefined : records.reduce((sum, one) => sum + one, 0),
      lagSeconds: seconds.length < shards.length ? undefined : Math.max(0, ...seconds),
      settingsNotTaken: settingsNotTaken(discovered?.configs ?? [], topic),
      shards,
    };
  }
}

function missingError(shards: readonly MirroredShardStatus[]): string | undefined {
  const { shard, missing } = shards.find((one) => one.missing) ?? {};
  if (missing === undefined) return undefined;
  return `partition ${shard} lacks offsets ${missing.from} to ${missing.end - 1}, which the source has. To copy them again, delete the topic here`;
}
