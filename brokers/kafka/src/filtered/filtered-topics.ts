/**
 * Topics read through a filter, such as `orders?region=eu`. Nothing is stored for them, because the name defines them
 * fully. Newer clients fetch by topic id, so each gets a hashed id that is the same on every node, and each node
 * remembers the names it issued ids for. A node that sees an unknown id asks the other nodes. If none knows it, as
 * after a restart, the client gets UNKNOWN_TOPIC_ID and looks up the name again.
 */

import { hash } from 'node:crypto';
import { otherNodeIds } from '@robustmq/broker-common/internal/net';
import { valueService } from '@robustmq/broker-common/internal/state';
import { filteredName, RecordFilter } from '@robustmq/broker-common/internal/topics';
import type { Nodes, RobustError, StorageAdapter, Topic } from '@robustmq/core';
import type { Service } from '@robustmq/core/internal/cluster';
import { lruCache } from '@robustmq/core/internal/runtime';
import { findOffsetsTopic } from '../offsets-topic/offsets-topic.ts';
import { readUuid } from '../wire/uuid.ts';
import { isView, type TopicView } from './topic-view.ts';

/**
 * A filtered topic. Its committed offsets are stored under its `id`, which is the id of `source` plus the filter
 * suffix, so they are dropped with the source topic.
 */
export interface FilteredTopic extends TopicView {
  readonly filter: RecordFilter;
}

/** The maximum number of entries in each cache: filtered topic names, and offset ranges without a match. */
const MAX_CACHE_ENTRIES = 10_000;
/** The maximum number of ids in one lookup on other nodes, and its timeout. */
const MAX_LOOKUP_IDS = 100;
const LOOKUP_TIMEOUT_MS = 1000;
/** The UUID version for custom formats. Real topics have random version 4 UUIDs. */
const UUID_VERSION = '8';

interface CachedFilter {
  readonly name: string;
  readonly filter: RecordFilter;
}

export class FilteredTopics {
  readonly #storage: StorageAdapter;
  readonly #cluster: { readonly nodes: Nodes; readonly node: number; readonly service: string } | undefined;
  /** The node-to-node service that resolves UUIDs to filtered topic names. */
  readonly #service: Service<readonly string[], readonly string[]>;
  /** The filtered topics that this node knows, by UUID. */
  readonly #known = lruCache<string, CachedFilter>(MAX_CACHE_ENTRIES);
  readonly #skipped = lruCache<string, number>(MAX_CACHE_ENTRIES);
  readonly #audiences = new WeakMap<object, number>();
  #audienceCount = 0;
  #unregisterService: (() => void) | undefined;

  constructor(
    storage: StorageAdapter,
    cluster?: { readonly nodes: Nodes; readonly node: number; readonly service: string },
  ) {
    this.#storage = storage;
    this.#cluster = cluster;
    this.#service = valueService(cluster?.nodes, cluster?.service ?? '');
    this.#unregisterService = this.#service.serve((uuids) =>
      uuids.flatMap((uuid) => this.#known.get(uuid)?.name ?? []),
    );
  }

  /** Returns the filtered view of `source` with this name. @returns FILTER_INVALID if the filter cannot be parsed */
  of(source: Topic, name: string): FilteredTopic | RobustError {
    const id = source.id + name.slice(source.name.length);
    const uuid = uuidOf(id);
    const filter = this.#known.get(uuid)?.filter ?? RecordFilter.parse(filteredName(name)?.filter ?? '');
    if (!(filter instanceof RecordFilter)) return filter;
    this.#known.set(uuid, { name, filter });
    return { ...source, id, name, source, filter, uuid };
  }

  nameOf(uuid: string): string | undefined {
    return this.#known.get(uuid)?.name;
  }

  /**
   * Asks the other nodes about unknown ids that may belong to filtered topics. Returns `undefined` if there is nothing
   * to look up. Never rejects.
   */
  resolveIds(refs: readonly { readonly topicId: string }[]): Promise<unknown> | undefined {
    const cluster = this.#cluster;
    if (cluster === undefined) return undefined;
    const isNew = ({ topicId }: { readonly topicId: string }): boolean =>
      topicId[14] === UUID_VERSION && !this.#known.has(topicId);
    if (!refs.some(isNew)) return undefined;
    const unknown = refs.filter(isNew).slice(0, MAX_LOOKUP_IDS);
    const uuids = unknown.map(({ topicId }) => topicId);
    const lookUpOn = async (node: number): Promise<void> => {
      for (const name of await this.#service.call(node, uuids, { timeoutMs: LOOKUP_TIMEOUT_MS })) {
        const source = this.#storage.topic(filteredName(name)?.source ?? '');
        if (source !== undefined) this.of(source, name);
      }
    };
    return Promise.allSettled(otherNodeIds(this.#storage, cluster.node).map((id) => lookUpOn(id)));
  }

  /**
   * Returns a number for a {@link BatchMapper.audience}, so that readers who see different records do not share skipped
   * ranges.
   */
  audienceId(audience: object | undefined): number {
    if (audience === undefined) return 0;
    const id = this.#audiences.get(audience) ?? ++this.#audienceCount;
    this.#audiences.set(audience, id);
    return id;
  }

  /** Returns where to resume for a client that fetches `from`, skipping a range already known to have no match. */
  resumeOffset(cacheKey: string, from: number): number {
    return this.#skipped.get(`${from} ${cacheKey}`) ?? from;
  }

  /** Remembers that nothing from `from` up to `to` matches, for a client that cannot be sent a marker. */
  pass(cacheKey: string, from: number, to: number): void {
    this.#skipped.set(`${from} ${cacheKey}`, to);
  }

  close(): void {
    this.#unregisterService?.();
    this.#unregisterService = undefined;
  }
}

export function isFiltered(topic: object): topic is FilteredTopic {
  return 'filter' in topic;
}

/** Returns the underlying topic, for properties that a view shares with its source: partitions, leaders and offsets. */
export function unfiltered<Found extends object>(found: Found): Found | Topic {
  return isView(found) ? found.source : found;
}

/** Resolves the id that committed offsets are stored under to the topic and the name it was read by. */
export function committedIn(
  storage: Pick<StorageAdapter, 'topic' | 'topicById'>,
  id: string,
): { readonly topic: Topic; readonly name: string } | undefined {
  const { source = id, suffix = '' } = filteredName(id) ?? {};
  const topic = storage.topicById(source) ?? findOffsetsTopic(storage, { topicId: source });
  return topic && { topic, name: topic.name + suffix };
}

/** Converts the id that committed offsets are stored under to the topic id that clients see. */
export function clientTopicId(id: string): string {
  return filteredName(id) === undefined ? id : uuidOf(id);
}

function uuidOf(id: string): string {
  const bytes = hash('sha256', id, 'buffer');
  bytes.writeUInt8((bytes.readUInt8(6) & 0x0f) | 0x80, 6);
  bytes.writeUInt8((bytes.readUInt8(8) & 0x3f) | 0x80, 8);
  return readUuid(bytes, 0);
}
