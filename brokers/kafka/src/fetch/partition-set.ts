import type { Steps } from '@robustmq/broker-common/internal/net';
import type { Isolation, ShardOffsets } from '@robustmq/core';
import type { Pace } from '@robustmq/core/internal/runtime';
import { offsetsIfIdle, ShardWatch } from '@robustmq/core/internal/shard';
import { forEachPaced } from '../api/for-each-paced.ts';
import {
  FetchedPartition,
  type FetchedTopic,
  mustRespond,
  type Partition,
  type PartitionFetch,
  type Request,
} from './partition-fetch.ts';

/** An estimate of the heap that a partition or a topic takes, without the topic's name. */
const ENTRY_BYTES = 400;

/**
 * The partitions that a connection fetches. One with nothing to report is watched, and costs nothing until its shard or
 * the client's position changes.
 */
export class PartitionSet {
  readonly watch: ShardWatch<FetchedPartition> = new ShardWatch();
  /** The estimated memory. */
  bytes = 0;
  /** By name or id. */
  readonly #topics = new Map<string, FetchedTopic>();
  #size = 0;
  #requests = 0;

  /**
   * Adds or updates the listed partitions. A full request also removes all others, and its order decides which
   * partition is read first.
   * @returns the partitions of a full request
   */
  *apply({ topics, sessionEpoch }: Request, pace: Pace): Steps<FetchedPartition[] | undefined> {
    const isFull = sessionEpoch <= 0;
    if (isFull) this.watch.clear();
    const listed = new Array<FetchedPartition>(isFull ? topics.reduce(addPartitions, 0) : 0);
    const request = ++this.#requests;
    let count = 0;
    // in a generator, `for…of` allocates its iterator and results
    for (let topicAt = 0, named = topics[0]; named !== undefined; named = topics[++topicAt]) {
      const { topic: name, topicId, partitions } = named;
      if (partitions.length === 0) continue;
      const topic = this.#topics.get(name || topicId) ?? this.#addTopic(name, topicId);
      for (let at = 0, asked = partitions[0]; asked !== undefined; asked = partitions[++at]) {
        const partition = topic.partitions.get(asked.partition) ?? this.#add(topic, asked);
        if (partition.entry.waitsIn === undefined || !isSamePosition(partition.asked, asked)) {
          partition.asked = asked;
          this.watch.wake(partition.entry);
        }
        if (isFull && partition.listedIn !== request) listed[count++] = partition;
        partition.listedIn = request;
        const turn = pace.step();
        if (turn !== undefined) yield turn;
      }
    }
    if (!isFull) return undefined;
    if (count < listed.length) listed.length = count;
    if (count < this.#size) yield* this.#removeUnlisted(pace);
    return listed;
  }

  *forget(topics: Request['forgottenTopicsData'], pace: Pace): Steps {
    for (const { topic, topicId, partitions } of topics)
      for (const index of partitions) {
        const partition = this.#topics.get(topic || topicId)?.partitions.get(index);
        if (partition !== undefined) this.#remove(partition);
        yield pace.step();
      }
  }

  /** Ends the watches of these topics, so that the next request visits them and no shard refers to them. */
  *wake(pace: Pace, isSelected: (topic: FetchedTopic) => boolean = () => true): Steps {
    for (const topic of this.#topics.values()) {
      if (hasWatched(topic) && isSelected(topic))
        for (const { entry } of topic.partitions.values()) {
          this.watch.wake(entry);
          yield pace.step();
        }
      yield pace.step();
    }
  }

  /** Prepares the next request, and finds out which partitions belong in an incremental response. */
  finishRequest(visited: readonly PartitionFetch[], isolation: Isolation, pace: Pace): Promise<void> | undefined {
    const paused = forEachPaced(pace, visited, finishPartition, isolation);
    // those that were served go last, so that a backlog in one does not starve the others
    if (paused !== undefined) return paused.then(visited.forEach.bind(visited, wakeIfServed));
    visited.forEach(wakeIfServed);
    return undefined;
  }

  #addTopic(name: string, topicId: string): FetchedTopic {
    const topic = { name, topicId, partitions: new Map() };
    this.#topics.set(name || topicId, topic);
    this.bytes += bytesOf(topic);
    return topic;
  }

  #add(topic: FetchedTopic, asked: Partition): FetchedPartition {
    const partition = new FetchedPartition(this.watch, topic, asked);
    topic.partitions.set(asked.partition, partition);
    this.bytes += ENTRY_BYTES;
    this.#size++;
    return partition;
  }

  *#removeUnlisted(pace: Pace): Steps {
    for (const { partitions } of this.#topics.values())
      for (const partition of partitions.values()) {
        if (partition.listedIn !== this.#requests) this.#remove(partition);
        yield pace.step();
      }
  }

  #remove({ entry, topic, asked }: FetchedPartition): void {
    this.watch.remove(entry);
    topic.partitions.delete(asked.partition);
    this.#size--;
    this.bytes -= ENTRY_BYTES;
    if (topic.partitions.size === 0 && this.#topics.delete(topic.name || topic.topicId)) this.bytes -= bytesOf(topic);
  }
}

export function watchIfIdle(one: PartitionFetch, isolation: Isolation): boolean {
  // without offsets, the client's leader epoch has not been checked
  if (one.shard === undefined || one.offsets === undefined || mustRespond(one)) return false;
  const offsets = offsetsIfIdle(one.shard, one.from, isolation);
  if (offsets === undefined) return false;
  one.offsets = offsets;
  one.partition.entry.watch.add(one.partition.entry, one.shard);
  return true;
}

function finishPartition(one: PartitionFetch, isolation: Isolation): undefined {
  const { partition, chunks, from, asked } = one;
  partition.fetch = undefined;
  if (chunks.length === 0 && (from !== asked.fetchOffset || !watchIfIdle(one, isolation))) partition.entry.expire();
  partition.isChanged = chunks.length > 0 || mustRespond(one) || !isSame(one.offsets, partition.reported);
  partition.reported = one.failed === undefined ? one.offsets : undefined;
}

function wakeIfServed({ chunks, partition }: PartitionFetch): void {
  if (chunks.length > 0) partition.entry.expire();
}

function addPartitions(sum: number, { partitions }: Request['topics'][number]): number {
  return sum + partitions.length;
}

function hasWatched({ partitions }: FetchedTopic): boolean {
  for (const { entry } of partitions.values()) if (entry.waitsIn !== undefined) return true;
  return false;
}

function bytesOf({ name }: FetchedTopic): number {
  return ENTRY_BYTES + 2 * name.length;
}

function isSamePosition(a: Partition, b: Partition): boolean {
  return (
    a.fetchOffset === b.fetchOffset &&
    a.currentLeaderEpoch === b.currentLeaderEpoch &&
    a.lastFetchedEpoch === b.lastFetchedEpoch &&
    a.partitionMaxBytes === b.partitionMaxBytes
  );
}

function isSame(a: ShardOffsets | undefined, b: ShardOffsets | undefined): boolean {
  return a?.committed === b?.committed && a?.lastStable === b?.lastStable && a?.logStart === b?.logStart;
}
