import { readHeader, StorageError, type Topic } from '@robustmq/core';
import { splitBatch, withoutProducer } from '@robustmq/core/internal/batch';
import { JSON_CODEC, Service } from '@robustmq/core/internal/cluster';
import { inTime, type MirrorContext } from './context.ts';
import { notReady, reasonOf } from './errors.ts';
import { isProblem } from './findings.ts';
import { completeHead, findDivergence, lateFrom, readLate, routesOfPromoted } from './late-records.ts';
import { READ_BYTES } from './read-source.ts';
import type { Source } from './source.ts';
import { listOffsets, type Route } from './source-view.ts';
import type { LateCopy, LateOptions } from './status.ts';

const MAX_REASONS = 10;

interface Step {
  readonly topicId: string;
  readonly route: Route;
  readonly acceptGap: boolean;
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

  async copy(topic: Topic, { acceptGap = false, checkMayContinue }: LateOptions = {}): Promise<LateCopy> {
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
    checkMayContinue?.();
    const how = { isWholeSource: false, isLate: true, signal: this.#context.signal };
    const schemas = await this.#context.compareSchemas?.(source.config.name, [topic.name], how);
    if (!acceptGap && schemas?.some(isProblem))
      throw notReady(
        'some schemas of the source cannot be copied, or its registry does not answer',
        'Late records may need them. Repeat the command, or add --accept-gap to continue without them',
      );
    const heads = await mirrors.headsOf(topic);
    const total = { records: 0, deleted: 0, skipped: 0 };
    const copyPartition = async (route: Route): Promise<void> => {
      const { partition } = route;
      const head = await completeHead(this.#context, topic, partition, heads[partition]);
      const diverged = await findDivergence(
        this.#context,
        source.client,
        topic,
        route,
        Math.min(endOf(route), head.end),
      );
      if (diverged !== undefined) throw new Error(diverged);
      const step = { topicId: topic.id, route, acceptGap };
      const timeoutMs = 2 * source.config.timeoutMs;
      for (let at = lateFrom(head); at < stableOf(route);) {
        checkMayContinue?.();
        const owner = storage.ownerOf(topic, partition).node;
        const page = await (owner === node.id
          ? inTime(this.#context.clock, timeoutMs, 'the shard', this.#copyPage(step))
          : this.#service.call(owner, step, { timeoutMs }));
        if (page.next <= at) throw new Error(`the source does not deliver offset ${at}`);
        for (const count of ['records', 'deleted', 'skipped'] as const) total[count] += page[count];
        at = page.next;
      }
      if (stableOf(route) < endOf(route)) throw new Error('it has an open transaction at the source');
    };
    const failures: string[] = [];
    for (const route of routes)
      await copyPartition(route).catch((error: unknown) =>
        failures.push(`partition ${route.partition} is unfinished: ${reasonOf(error)}`),
      );
    if (failures.length === 0) return total;
    const counts = `${total.records} records were copied, ${total.skipped} skipped and ${total.deleted} already deleted`;
    throw notReady(
      `${counts}, but ${failures.slice(0, MAX_REASONS).join('; ')}`,
      'Correct this and repeat the command',
    );
  }

  async #copyPage({ topicId, route, acceptGap }: Step): Promise<Progress> {
    const { storage, mirrors, signal } = this.#context;
    const topic = storage.topicById(topicId);
    if (topic === undefined) throw new StorageError('TOPIC_UNKNOWN', `there is no topic ${route.topic}`);
    const options = { client: this.#sourceOf(topic).client, signal, isCommitted: true };
    const shard = storage.shard(topic, route.partition);
    const maxBytes = topic.settings.maxMessageBytes;
    let progress = { records: 0, skipped: 0, deleted: 0, next: 0 };
    await mirrors.copyLate(shard, async (stored) => {
      const head = await completeHead(this.#context, topic, route.partition, stored);
      const from = lateFrom(head);
      const { batches, next, deleted, damage } = await readLate(options, route, head, from);
      if (damage !== undefined && !acceptGap)
        throw new StorageError('BATCH_INVALID', `the source has ${damage.what} at offset ${from}`, {
          hint: 'Repair it, or skip it with --accept-gap',
        });
      progress = { records: 0, skipped: damage === undefined ? 0 : damage.to - damage.from, deleted, next };
      const copies: Uint8Array[] = [];
      let bytes = 0;
      for await (const piece of piecesOf(batches, maxBytes, from)) {
        const { baseOffset, recordCount } = readHeader(piece);
        const isTooLarge = piece.length > maxBytes;
        if (bytes > 0 && (isTooLarge || bytes + piece.length > READ_BYTES)) {
          progress.next = baseOffset;
          break;
        }
        if (isTooLarge && !acceptGap)
          throw new StorageError(
            'BATCH_TOO_LARGE',
            `the record at offset ${baseOffset} has ${piece.length} bytes, but the topic accepts ${maxBytes}`,
            { hint: 'Raise its maxMessageBytes, or skip the record with --accept-gap' },
          );
        progress[isTooLarge ? 'skipped' : 'records'] += recordCount;
        bytes += piece.length;
        if (!isTooLarge) copies.push(await withoutProducer(piece));
      }
      if (copies.length > 0) await shard.append(copies, { signal });
      return progress.next;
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

async function* piecesOf(batches: readonly Uint8Array[], maxBytes: number, from: number): AsyncGenerator<Uint8Array> {
  for (const batch of batches) yield* await splitBatch(batch, maxBytes, from);
}
