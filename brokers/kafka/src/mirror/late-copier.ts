import { codecOf, StorageError, type Topic } from '@robustmq/core';
import { decodeRecordsAsync, encodeBatch, readHeader } from '@robustmq/core/batch';
import { JSON_CODEC, Service } from '@robustmq/core/internal';
import type { MirrorContext } from './context.ts';
import { notReady } from './errors.ts';
import { lateFrom, readLate, routesOfPromoted } from './late-records.ts';
import type { Source } from './source.ts';
import { listOffsets, type Route } from './source-view.ts';
import type { LateCopy } from './status.ts';

interface Step {
  readonly topicId: string;
  readonly route: Route;
}

type Progress = LateCopy & { readonly next: number };

/**
 * Appends the late records of a promoted topic as ordinary records. Each shard's owner copies one response at a time
 * and then stores its position, so a crash repeats at most that response.
 */
export class LateCopier {
  readonly close: () => void;
  readonly #context: MirrorContext;
  readonly #sources: ReadonlyMap<string, Source>;
  readonly #service: Service<Step, Progress>;

  constructor(context: MirrorContext, sources: ReadonlyMap<string, Source>) {
    this.#context = context;
    this.#sources = sources;
    this.#service = new Service(context.nodes, 'robust.mirror.late', { request: JSON_CODEC, response: JSON_CODEC });
    this.close = this.#service.serve((step) => this.#copyPage(step));
  }

  async copy(topic: Topic, checkMayContinue: () => void): Promise<LateCopy> {
    const { storage, mirrors, node } = this.#context;
    const source = this.#sourceOf(topic);
    const routes = routesOfPromoted(await source.refresh(), topic);
    if (routes === undefined)
      throw notReady(`the source does not show the topic that ${topic.name} was copied from`, 'Nothing was copied');
    if (routes.length > topic.shards)
      throw notReady(
        `the source has added partitions to ${topic.name}`,
        `First run: robust-server topic alter ${topic.name} --shards ${routes.length}`,
      );
    const endOf = await listOffsets(source.client, routes, 'end');
    const stableOf = await listOffsets(source.client, routes, 'stable');
    const heads = await mirrors.headsOf(topic);
    const total = { records: 0, deleted: 0 };
    for (const route of routes)
      for (
        let at = lateFrom({ end: topic.promoted?.ends[route.partition] ?? 0, ...heads[route.partition] });
        at < stableOf(route);
      ) {
        checkMayContinue();
        const owner = storage.ownerOf(topic, route.partition).node;
        const step = { topicId: topic.id, route };
        const { records, deleted, next } = await (owner === node.id
          ? this.#copyPage(step)
          : this.#service.call(owner, step, { timeoutMs: 2 * source.config.timeoutMs }));
        if (next <= at)
          throw notReady(
            `the source does not deliver offset ${at} of partition ${route.partition}`,
            'Repeat the command',
          );
        total.records += records;
        total.deleted += deleted;
        at = next;
      }
    const open = routes.find((route) => stableOf(route) < endOf(route));
    if (open === undefined) return total;
    throw notReady(
      `${total.records} records were copied, but partition ${open.partition} has an open transaction at the source`,
      'Repeat the command when it has ended',
    );
  }

  async #copyPage({ topicId, route }: Step): Promise<Progress> {
    const { storage, mirrors, signal } = this.#context;
    const topic = storage.topicById(topicId);
    if (topic === undefined) throw new StorageError('TOPIC_UNKNOWN', `there is no topic ${route.topic}`);
    const options = { client: this.#sourceOf(topic).client, signal, isCommitted: true };
    const shard = storage.shard(topic, route.partition);
    let progress = { records: 0, deleted: 0, next: 0 };
    await mirrors.copyLate(shard, async (stored) => {
      const head = { end: topic.promoted?.ends[route.partition] ?? 0, ...stored };
      const from = lateFrom(head);
      const { batches, next, deleted } = await readLate(options, route, head, from);
      const copies: Uint8Array[] = [];
      for (const batch of batches) {
        const records = (await decodeRecordsAsync(batch)).filter(({ offset }) => offset >= from);
        if (records.length > 0) copies.push(encodeBatch(records, { codec: codecOf(readHeader(batch)) ?? 'none' }));
      }
      progress = { records: copies.reduce((sum, copy) => sum + readHeader(copy).recordCount, 0), deleted, next };
      if (copies.length > 0) await shard.append(copies, { signal });
      return next;
    });
    return progress;
  }

  #sourceOf({ name, promoted }: Topic): Source {
    if (promoted === undefined)
      throw new StorageError('INVALID_ARGUMENT', `the topic ${name} has not been promoted`, {
        hint: 'A mirror copies all records by itself',
      });
    const source = this.#sources.get(promoted.source);
    if (source !== undefined) return source;
    throw notReady(`the configuration lacks the source ${promoted.source}`, 'Add it to sources on every node');
  }
}
