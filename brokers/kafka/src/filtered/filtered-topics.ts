/**
 * Topics read through a filter, such as `orders?region=eu`. Nothing of them is stored: the name says it all. But newer clients fetch by topic id, so each has an id,
 * a hash that is the same on every node, and a node remembers which names it has given ids for. One that meets an unknown id asks the others; where nobody knows
 * it, after a restart, the client hears UNKNOWN_TOPIC_ID and asks for the name again.
 */

import { hash } from 'node:crypto';
import {
  decodeValue,
  encodeValue,
  filteredName,
  RecordFilter,
  reachableNodes,
  setNewest,
} from '@robustmq/broker-common';
import type { Nodes, RobustError, StorageAdapter, Topic } from '@robustmq/core';
import { findOffsetsTopic } from '../offsets-topic/offsets-topic.ts';
import { readUuid } from '../wire/uuid.ts';
import { isView, type TopicView } from './topic-view.ts';

/** Its `id` is what committed offsets are kept under: that of `source` and the rest of the name, so that it ends with its source. */
export interface FilteredTopic extends TopicView {
  readonly filter: RecordFilter;
}

/** Names that are remembered, and stretches without a match. */
const MAX_KNOWN = 10_000;
/** Ids that other nodes are asked for at a time, and for how long. */
const MAX_ASKED = 100;
const ASK_MS = 1000;
/** The version of UUIDs that are made by rules of one's own; those of real topics are random, version 4. */
const UUID_VERSION = '8';

interface Known {
  readonly name: string;
  readonly filter: RecordFilter;
}

export class FilteredTopics {
  readonly #storage: StorageAdapter;
  readonly #cluster: { readonly nodes: Nodes; readonly node: number; readonly service: string } | undefined;
  /** By UUID. */
  readonly #known = new Map<string, Known>();
  readonly #passed = new Map<string, number>();
  readonly #audiences = new WeakMap<object, number>();
  #audienceCount = 0;
  #unserve: (() => void) | undefined;

  constructor(
    storage: StorageAdapter,
    cluster?: { readonly nodes: Nodes; readonly node: number; readonly service: string },
  ) {
    this.#storage = storage;
    this.#cluster = cluster;
    this.#unserve = cluster?.nodes.serve(cluster.service, async (request) => {
      const uuids = decodeValue(request) as readonly string[]; // encoded in `learn`
      return encodeValue(uuids.flatMap((uuid) => this.#known.get(uuid)?.name ?? []));
    });
  }

  /** `source` under the name that it has with a filter. @returns FILTER_INVALID where that is none */
  of(source: Topic, name: string): FilteredTopic | RobustError {
    const id = source.id + name.slice(source.name.length);
    const uuid = uuidOf(id);
    const filter = this.#known.get(uuid)?.filter ?? RecordFilter.parse(filteredName(name)?.filter ?? '');
    if (!(filter instanceof RecordFilter)) return filter;
    setNewest(this.#known, uuid, { name, filter }, MAX_KNOWN);
    return { ...source, id, name, source, filter, uuid };
  }

  nameOf(uuid: string): string | undefined {
    return this.#known.get(uuid)?.name;
  }

  /** Asks the other nodes for ids that may be of filtered topics and are not known here. `undefined`: there is nothing to wait for. Never rejects. */
  learn(refs: readonly { readonly topicId: string }[]): Promise<unknown> | undefined {
    const cluster = this.#cluster;
    if (cluster === undefined) return undefined;
    const isNew = ({ topicId }: { readonly topicId: string }): boolean =>
      topicId[14] === UUID_VERSION && !this.#known.has(topicId);
    if (!refs.some(isNew)) return undefined;
    const unknown = refs.filter(isNew).slice(0, MAX_ASKED);
    const request = encodeValue(unknown.map(({ topicId }) => topicId));
    const ask = async (node: number): Promise<void> => {
      const answer = await cluster.nodes.call(node, cluster.service, request, { timeoutMs: ASK_MS });
      // encoded in the constructor
      for (const name of decodeValue(answer) as readonly string[]) {
        const source = this.#storage.topic(filteredName(name)?.source ?? '');
        if (source !== undefined) this.of(source, name);
      }
    };
    const others = reachableNodes(this.#storage).filter(({ id }) => id !== cluster.node);
    return Promise.allSettled(others.map(({ id }) => ask(id)));
  }

  /** A number that keeps the skipped stretches of one audience apart from those of others. */
  audienceId(audience: object | undefined): number {
    if (audience === undefined) return 0;
    const id = this.#audiences.get(audience) ?? ++this.#audienceCount;
    this.#audiences.set(audience, id);
    return id;
  }

  /** Where to read on for a client that asks for `from` of this log; further on where nothing was found to match before. */
  passed(log: string, from: number): number {
    return this.#passed.get(`${from} ${log}`) ?? from;
  }

  /** Nothing from `from` up to `to` matches, and the client could not be told. */
  pass(log: string, from: number, to: number): void {
    setNewest(this.#passed, `${from} ${log}`, to, MAX_KNOWN);
  }

  close(): void {
    this.#unserve?.();
    this.#unserve = undefined;
  }
}

export function isFiltered(topic: object): topic is FilteredTopic {
  return 'filter' in topic;
}

/** The real topic, for what is the same in a view and its source: partitions, leaders, offsets. */
export function unfiltered<Found extends object>(found: Found): Found | Topic {
  return isView(found) ? found.source : found;
}

/** By the id that committed offsets are kept under: the topic, and the name by which it was read. */
export function committedIn(
  storage: Pick<StorageAdapter, 'topic' | 'topicById'>,
  id: string,
): { readonly topic: Topic; readonly name: string } | undefined {
  const { source = id, suffix = '' } = filteredName(id) ?? {};
  const topic = storage.topicById(source) ?? findOffsetsTopic(storage, { topicId: source });
  return topic && { topic, name: topic.name + suffix };
}

function uuidOf(id: string): string {
  const bytes = hash('sha256', id, 'buffer');
  bytes.writeUInt8((bytes.readUInt8(6) & 0x0f) | 0x80, 6);
  bytes.writeUInt8((bytes.readUInt8(8) & 0x3f) | 0x80, 8);
  return readUuid(bytes, 0);
}
