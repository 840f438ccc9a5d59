import type { Isolation, ShardOffsets } from '@robustmq/core';
import { offsetsIfIdle, ShardWatch } from '@robustmq/core/internal';
import {
  FetchedPartition,
  type FetchedTopic,
  mustRespond,
  type PartitionFetch,
  type Request,
} from './partition-fetch.ts';

/** An estimate of the heap that a partition or a topic takes, without the topic's name. */
const ENTRY_BYTES = 400;

/**
 * The partitions of a fetch session, or of one request without a session. A partition with nothing to report is
 * watched, and costs nothing until its shard changes. The generators are for `Pace.run`.
 */
export class PartitionSet {
  readonly watch: ShardWatch<FetchedPartition> = new ShardWatch();
  /** The estimated memory. */
  bytes = 0;
  /** By name or id. */
  readonly #topics = new Map<string, FetchedTopic>();

  *add(topics: Request['topics']): Generator<undefined, void> {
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
        }
        partition.asked = asked;
        this.watch.wake(partition.entry);
        yield;
      }
    }
  }

  *forget(topics: Request['forgottenTopicsData']): Generator<undefined, void> {
    for (const { topic: name, topicId, partitions } of topics) {
      const topic = this.#topics.get(name || topicId);
      if (topic === undefined) continue;
      for (const index of partitions) {
        const partition = topic.partitions.get(index);
        if (partition === undefined) continue;
        this.watch.remove(partition.entry);
        topic.partitions.delete(index);
        this.bytes -= ENTRY_BYTES;
        yield;
      }
      if (topic.partitions.size === 0 && this.#topics.delete(name || topicId)) this.bytes -= bytesOf(topic);
    }
  }

  /** Also ends every watch, so that the shards hold no reference to this set. */
  *wakeAll(): Generator<undefined, void> {
    for (const { partitions } of this.#topics.values())
      for (const { entry } of partitions.values()) {
        this.watch.wake(entry);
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

  /** Prepares the session's next request. @returns the partitions of an incremental response */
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
}

function bytesOf({ name }: FetchedTopic): number {
  return ENTRY_BYTES + 2 * name.length;
}

function isSame(a: ShardOffsets | undefined, b: ShardOffsets | undefined): boolean {
  return a?.committed === b?.committed && a?.lastStable === b?.lastStable && a?.logStart === b?.logStart;
}
