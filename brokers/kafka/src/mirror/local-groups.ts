import { type Clock, type StorageAdapter, StorageError, type Topic } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import type { SourceConfig } from '@robustmq/core/internal/settings';
import { Coordinators } from '../coordinator/coordinators.ts';
import { validateId } from '../coordinator/records.ts';
import type { ErrorName } from '../error-codes.ts';
import type {
  CommitCommand,
  DescribeCommand,
  DescribedGroup,
  FetchedOffset,
  GroupCoordinator,
  ListCommand,
  ListedGroup,
  OffsetsCommand,
} from '../groups/commands.ts';
import { GROUPS_TOPIC } from '../offsets-topic/offsets-topic.ts';

const OUTSIDER = { generation: -1, memberId: '', instanceId: null, retentionMs: -1 };

export interface LocalOptions {
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly config: Pick<SourceConfig, 'timeoutMs'>;
}

/** This cluster's groups and log ends, from any node, for one round. Every call has a timeout. */
export class LocalGroups {
  readonly #options: LocalOptions;
  readonly #groups: GroupCoordinator | undefined;
  /** What has timed out is not asked again in this round. */
  readonly #silent = new Set<string>();

  constructor(options: LocalOptions) {
    this.#options = options;
    this.#groups = Coordinators.of(options.storage)?.groups;
  }

  /** The groups whose positions in these topics have been copied before. */
  async copiedIn(topics: readonly Topic[], onFailure: (error: unknown) => void): Promise<Set<string>> {
    const { storage, config } = this.#options;
    const command = { type: 'list', copiedIn: topics.map(({ id }) => id) } as const;
    const found = new Set<string>();
    const list = async (shard: number): Promise<void> => {
      const listed = this.#groups?.requestOwner<ListCommand, readonly ListedGroup[]>(
        { shard },
        command,
        config.timeoutMs,
      );
      for (const { group } of (await listed) ?? []) found.add(group);
    };
    const calls = Array.from({ length: storage.topic(GROUPS_TOPIC)?.shards ?? 0 }, (_, shard) =>
      this.#inTime('a group coordinator', () => list(shard)).catch(onFailure),
    );
    await Promise.all(calls);
    return found;
  }

  /** By {@link positionKey}. */
  async positionsOf(group: string): Promise<Map<string, FetchedOffset>> {
    const command = { type: 'offsets', group, positions: null } as const;
    const found = await this.#ask(group, (groups, timeoutMs) =>
      groups.requestOwner<OffsetsCommand, readonly FetchedOffset[]>(group, command, timeoutMs),
    );
    return new Map(found.map((one) => [positionKey(one.topicId, one.partition), one]));
  }

  async hasMembers(group: string): Promise<boolean> {
    const found = await this.#ask(group, (groups, timeoutMs) =>
      groups.requestOwner<DescribeCommand, DescribedGroup | null>(group, { type: 'describe', group }, timeoutMs),
    );
    return (found?.consumer?.members ?? found?.members ?? []).length > 0;
  }

  store(
    group: string,
    copies: Pick<CommitCommand, 'offsets' | 'deleted' | 'isLastCopy'>,
  ): Promise<readonly ErrorName[]> {
    const command = { type: 'commit', group, isCopy: true, ...OUTSIDER, ...copies } as const;
    return this.#ask(group, (groups, timeoutMs) =>
      groups.requestOwner<CommitCommand, readonly ErrorName[]>(group, command, timeoutMs),
    );
  }

  async endOf(topic: Topic, partition: number): Promise<number> {
    const shard = this.#options.storage.shard(topic, partition);
    return (await this.#inTime(`${topic.name}/${partition}`, () => shard.offsets())).committed;
  }

  async #ask<T>(group: string, call: (groups: GroupCoordinator, timeoutMs: number) => Promise<T>): Promise<T> {
    const groups = this.#groups;
    if (groups === undefined) throw cannotStore(group, 'this node runs no Kafka broker', 'Enable brokers.kafka');
    const invalid = validateId(group, 'group id');
    if (invalid !== undefined) throw cannotStore(group, invalid, 'Rename it');
    const node = await this.#inTime('Meta', () => groups.owner(group));
    return await this.#inTime(`the group coordinator on node ${node}`, () =>
      call(groups, this.#options.config.timeoutMs),
    );
  }

  async #inTime<T>(who: string, ask: () => Promise<T>): Promise<T> {
    const { clock, config } = this.#options;
    const answer = this.#silent.has(who) ? undefined : ask();
    if (answer !== undefined && (await settlesWithin(clock, config.timeoutMs, answer))) return answer;
    this.#silent.add(who);
    throw new StorageError('NODE_DOWN', `${who} did not answer here within ${config.timeoutMs} ms`);
  }
}

export function positionKey(topicId: string, partition: number): string {
  return `${topicId}/${partition}`;
}

export function cannotStore(group: string, why: string, hint: string): StorageError {
  return new StorageError('NOT_SUPPORTED', `the positions of the group ${group} cannot be stored: ${why}`, {
    hint: `${hint}, or leave the group out of the source's setting groups`,
  });
}
