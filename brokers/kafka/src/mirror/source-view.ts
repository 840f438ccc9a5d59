import type { Topic } from '@robustmq/core';
import { ERRORS } from '../error-codes.ts';
import { ZERO_UUID } from '../wire/uuid.ts';
import type { SourceResponse } from './client/apis.ts';
import { checkErrorCode, sourceDenied, sourceUnavailable } from './client/errors.ts';
import type { SourceClient } from './client/source-client.ts';
import { CannotFollow } from './errors.ts';

export type ListedTopic = SourceResponse<'Metadata'>['topics'][number];

/** Where a partition of the source is read. */
export interface Route {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
  readonly leader: number;
  readonly leaderEpoch: number;
}

/** A source's metadata at one moment. */
export class SourceView {
  readonly clusterId: string;
  readonly brokers: readonly number[];
  readonly topics: ReadonlyMap<string, ListedTopic>;

  constructor({ clusterId, brokers, topics }: SourceResponse<'Metadata'>) {
    this.clusterId = clusterId ?? '';
    this.brokers = brokers.map(({ nodeId }) => nodeId);
    this.topics = new Map(
      topics.map((topic) => [
        topic.name ?? '',
        { ...topic, partitions: topic.partitions.toSorted((a, b) => a.partitionIndex - b.partitionIndex) },
      ]),
    );
  }

  /** @throws CannotFollow if the source's topic is not the one that was copied; SOURCE_DENIED, SOURCE_UNAVAILABLE */
  originOf({ name, mirror }: Topic): ListedTopic {
    if (mirror?.clusterId !== this.clusterId)
      throw new CannotFollow(
        'other-cluster',
        `the source is now the cluster ${this.clusterId}, but the topic was copied from ${mirror?.clusterId}`,
        `Correct the source's servers, then run: robust-server mirror resume ${name}`,
      );
    const listed = this.topics.get(name);
    // not a reason to stop: Kafka hides a topic from a user without rights, and a broker's metadata may be behind
    if (listed === undefined) throw sourceDenied(`the source has deleted ${name}, or hides it from the mirror's user`);
    checkErrorCode(listed.errorCode, `describe ${name}`);
    if (mirror.topicId !== '' && listed.topicId !== ZERO_UUID && listed.topicId !== mirror.topicId)
      throw new CannotFollow('recreated', `the source has deleted ${name} and created it again`);
    return listed;
  }

  /** @throws as {@link originOf} */
  routeOf(topic: Topic, partition: number): Route {
    const { topicId, partitions } = this.originOf(topic);
    const found = partitions[partition];
    if (found?.partitionIndex !== partition || found.leaderId < 0)
      throw sourceUnavailable(`partition ${partition} of ${topic.name} has no leader at the source`);
    return { topic: topic.name, topicId, partition, leader: found.leaderId, leaderEpoch: found.leaderEpoch };
  }

  has({ topic, topicId, partition, leader }: Route): boolean {
    const listed = this.topics.get(topic);
    return listed?.topicId === topicId && listed.partitions[partition]?.leaderId === leader;
  }

  routesOf(topic: Topic): Route[] {
    return Array.from({ length: topic.shards }, (_, partition) => this.routeOf(topic, partition));
  }
}

/**
 * Asks the leaders for their log starts, last stable offsets or high watermarks.
 * @returns a lookup, which throws if the source had an error for that partition, or its leader did not answer
 */
export async function listOffsets(
  client: SourceClient,
  routes: readonly Route[],
  which: 'start' | 'stable' | 'end',
): Promise<(route: Route) => number> {
  const timestamp = which === 'start' ? -2 : -1;
  const found = new Map<string, { readonly errorCode: number; readonly offset: number }>();
  const failures = new Map<number, unknown>();
  const calls = [...Map.groupBy(routes, ({ leader }) => leader)].map(async ([leader, led]) => {
    const topics = [...Map.groupBy(led, ({ topic }) => topic)].map(([name, own]) => ({
      name,
      partitions: own.map((one) => ({ partitionIndex: one.partition, currentLeaderEpoch: one.leaderEpoch, timestamp })),
    }));
    const request = { replicaId: -1, isolationLevel: Number(which === 'stable'), timeoutMs: 0, topics };
    const response = await client
      .request(leader, 'ListOffsets', request)
      .catch((error: unknown) => void failures.set(leader, error));
    for (const { name, partitions } of response?.topics ?? [])
      for (const one of partitions) found.set(`${name}/${one.partitionIndex}`, one);
  });
  await Promise.all(calls);
  return ({ topic, partition, leader }) => {
    if (failures.has(leader)) throw failures.get(leader);
    const { errorCode = ERRORS.NONE, offset = -1 } = found.get(`${topic}/${partition}`) ?? {};
    checkErrorCode(errorCode, `find the ${which} of ${topic}/${partition}`);
    if (offset < 0) throw sourceUnavailable(`the source did not report the ${which} of ${topic}/${partition}`);
    return offset;
  };
}
