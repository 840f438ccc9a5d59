import type { Isolation, ShardOffsets } from '@robustmq/core';
import { offsetsIfIdle, ShardWatch } from '@robustmq/core/internal';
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
 * the client's position changes. The generators are for `Pace.run`.
 */
export class PartitionSet {
  readonly watch: ShardWatch<FetchedPartition> = new ShardWatch();
  /** The estimated memory. */
  bytes = 0;
  /** By name or id. */
  readonly #topics = new Map<string, FetchedTopic>();
  #size = 0;
  #requests = 0;

  /** Applies a full request, whose order decides which partition is read first. @returns its partitions */
  *replace(topics: Request['topics']): Generator<undefined, FetchedPartition[]> {
    this.watch.take();
    const listed = yield* this.add(topics);
    if (listed.length < this.#size)
      for (const { partitions } of this.#topics.values())
        for (const partition of partitions.values()) {
          if (partition.listedIn !== this.#requests) this.#remove(partition);
          yield;
        }
    return listed;
  }

  *add(topics: Request['topics']): Generator<undefined, FetchedPartition[]> {
    const listed: FetchedPartition[] = [];
    const request = ++this.#requests;
    for (const { topic: name, topicId, partitions } of topics) {
      if (partitions.length === 0) continue;
      let topic = this.#topics.get(name || topicId);
      if (topic === undefined) {
        topic = { name, topicId, partitions: new Map() };
        this.#topics.set(name || topicId, topic);
        this.bytes += bytesOf(topic);
      }
      for (const asked of partitions) {
        let partition = topic.partitions.get(asked.partition);
        if (partition === undefined) {
          partition = new FetchedPartition(this.watch, topic, asked);
          topic.partitions.set(asked.partition, partition);
          this.bytes += ENTRY_BYTES;
          this.#size++;
        }
        if (partition.entry.waitsIn === undefined || !isSamePosition(partition.asked, asked)) {
          partition.asked = asked;
          this.watch.wake(partition.entry);
        }
        if (partition.listedIn !== request) listed.push(partition);
        partition.listedIn = request;
        yield;
      }
    }
    return listed;
  }

  *forget(topics: Request['forgottenTopicsData']): Generator<undefined, void> {
    for (const { topic, topicId, partitions } of topics)
      for (const index of partitions) {
        const partition = this.#topics.get(topic || topicId)?.partitions.get(index);
        if (partition !== undefined) this.#remove(partition);
        yield;
      }
  }

  /** Ends the watches of these topics, so that the next request visits them and no shard refers to them. */
  *wake(isSelected: (topic: FetchedTopic) => boolean = () => true): Generator<undefined, void> {
    for (const topic of this.#topics.values()) {
      if (hasWatched(topic) && isSelected(topic))
        for (const { entry } of topic.partitions.values()) yield void this.watch.wake(entry);
      yield;
    }
  }

  watchIfIdle(one: PartitionFetch, isolation: Isolation): boolean {
    // without offsets, the client's leader epoch has not been checked
    if (one.shard === undefined || one.offsets === undefined || mustRespond(one)) return false;
    const offsets = offsetsIfIdle(one.shard, one.from, isolation);
    if (offsets === undefined) return false;
    one.offsets = offsets;
    this.watch.add(one.partition.entry, one.shard);
    return true;
  }

  /** Prepares the next request. @returns the partitions of an incremental response */
  *finishRequest(visited: readonly PartitionFetch[], isolation: Isolation): Generator<undefined, PartitionFetch[]> {
    const changed: PartitionFetch[] = [];
    for (const one of visited) {
      const { partition, chunks, from, asked } = one;
      partition.fetch = undefined;
      if (chunks.length === 0 && (from !== asked.fetchOffset || !this.watchIfIdle(one, isolation)))
        this.watch.wake(partition.entry);
      if (chunks.length > 0 || mustRespond(one) || !isSame(one.offsets, partition.reported)) changed.push(one);
      partition.reported = one.failed === undefined ? one.offsets : undefined;
      yield;
    }
    // those that were served go last, so that a backlog in one does not starve the others
    for (const { chunks, partition } of changed) if (chunks.length > 0) this.watch.wake(partition.entry);
    return changed;
  }

  #remove({ entry, topic, asked }: FetchedPartition): void {
    this.watch.remove(entry);
    topic.partitions.delete(asked.partition);
    this.#size--;
    this.bytes -= ENTRY_BYTES;
    if (topic.partitions.size === 0 && this.#topics.delete(topic.name || topic.topicId)) this.bytes -= bytesOf(topic);
  }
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
