import { RobustError, StorageError, type Topic } from '@robustmq/core';
import { selects } from '@robustmq/core/internal/mirror';
import type { KeyedLock } from '@robustmq/core/internal/runtime';
import type { SourceConfig } from '@robustmq/core/internal/settings';
import { ERRORS } from '../error-codes.ts';
import { OFFSETS_TOPIC } from '../offsets-topic/offsets-topic.ts';
import type { SourceResponse } from './client/apis.ts';
import { checkErrorCode, sourceUnavailable } from './client/errors.ts';
import type { SourceClient } from './client/source-client.ts';
import { SourceView } from './source-view.ts';

/** For each broker of the source. */
const GROUPS_AT_ONCE = 4;
const NAME_EACH = "name each group in the source's setting groups";
const ASK_ANOTHER: readonly number[] = [ERRORS.NOT_COORDINATOR, ERRORS.COORDINATOR_NOT_AVAILABLE];

export interface GroupsOptions {
  readonly client: SourceClient;
  readonly config: Pick<SourceConfig, 'groups' | 'timeoutMs'>;
  /** For a promotion: fails while a transaction at the source is about to change a position. */
  readonly requireStable?: boolean;
  /** By group. Keeps a round from storing older positions after a concurrent round has stored newer ones. */
  readonly locks?: KeyedLock;
}

export interface Failure {
  readonly error: unknown;
  readonly topic?: string;
  readonly group?: string;
}

export type SourceGroup = SourceResponse<'ListGroups'>['groups'][number] & { readonly broker: number };

export interface SourcePosition {
  readonly topic: Topic;
  readonly partition: number;
  readonly offset: number;
  readonly metadata: string;
}

/** @param unread the names of the topics in which the group may have other positions too */
type Visit = (group: string, positions: SourcePosition[], unread: ReadonlySet<string>) => Promise<void>;

/** One pass over a source's groups. It collects its failures, so that none hides the other groups. */
export class SourceGroups {
  readonly view: SourceView;
  readonly listed: Map<string, SourceGroup> = new Map();
  readonly failures: Failure[] = [];
  readonly #options: GroupsOptions;
  /** A broker that hangs costs one timeout, and not one for each group. */
  readonly #failedBrokers = new Set<number>();
  readonly #known = new Set<string>();

  private constructor(options: GroupsOptions, view: SourceView) {
    this.#options = options;
    this.view = view;
  }

  /** @throws if no broker answers */
  static async list(options: GroupsOptions, topics: readonly Topic[]): Promise<SourceGroups> {
    const view = new SourceView(await options.client.metadata([OFFSETS_TOPIC, ...topics.map(({ name }) => name)]));
    const groups = new SourceGroups(options, view);
    // no broker would list those groups
    if (view.topics.get(OFFSETS_TOPIC)?.partitions.some(({ leaderId }) => leaderId < 0))
      groups.failures.push({ error: sourceUnavailable('some groups have no coordinator at the source') });
    await Promise.all(view.brokers.map((broker) => groups.#listAt(broker)));
    await groups.#checkNoneHidden().catch((error: unknown) => groups.failures.push({ error }));
    return groups;
  }

  isCopied(group: string): boolean {
    return this.listed.get(group)?.protocolType !== 'share' && selects(this.#options.config.groups, group);
  }

  /**
   * Reads the positions of the groups that are listed, named in the setting or `known`. Event Hubs lists a group only
   * while it has members.
   */
  async read(topics: readonly Topic[], known: Iterable<string>, visit: Visit): Promise<void> {
    const { config, locks } = this.#options;
    for (const group of known) this.#known.add(group);
    const byName = new Map(topics.map((topic) => [topic.name, topic]));
    const named = config.groups.filter((pattern) => !/^!|[*?]/.test(pattern));
    const groups = [...new Set([...this.listed.keys(), ...named, ...this.#known])].filter((one) => this.isCopied(one));
    const work = async (queue: Iterable<string>): Promise<void> => {
      for (const group of queue) {
        const read = () => this.#readGroup(group, byName, visit);
        await (locks?.run(group, read) ?? read()).catch((error: unknown) => this.failures.push({ error, group }));
      }
    };
    const queues = [...Map.groupBy(groups, (one) => this.listed.get(one)?.broker)].map(([, own]) => own.values());
    await Promise.all(queues.flatMap((queue) => Array.from({ length: GROUPS_AT_ONCE }, () => work(queue))));
  }

  get #hasWildcard(): boolean {
    return this.#options.config.groups.some((pattern) => !pattern.startsWith('!') && /[*?]/.test(pattern));
  }

  async #listAt(broker: number): Promise<void> {
    try {
      const all = { statesFilter: [], typesFilter: [] };
      const { errorCode, groups } = await this.#options.client.request(broker, 'ListGroups', all);
      checkErrorCode(errorCode, 'list its groups');
      for (const group of groups) this.listed.set(group.groupId, { ...group, broker });
    } catch (error) {
      this.#failBroker(broker, error);
    }
  }

  #failBroker(broker: number, error: unknown): undefined {
    if (!this.#failedBrokers.has(broker)) this.failures.push({ error });
    this.#failedBrokers.add(broker);
  }

  /** Without Describe on the cluster, ListGroups silently omits the groups that the user may not describe. */
  async #checkNoneHidden(): Promise<void> {
    if (this.failures.length > 0 || !this.#hasWildcard) return;
    if ((await this.#options.client.mayDescribeCluster(this.view.brokers[0] ?? -1)) === false)
      throw new RobustError('SOURCE_DENIED', "the source may hide groups from the mirror's user", {
        hint: `Give that user Describe on the cluster, or ${NAME_EACH}`,
      });
  }

  async #readGroup(group: string, topics: ReadonlyMap<string, Topic>, visit: Visit): Promise<void> {
    const fetched = await this.#fetch(group);
    if (fetched === undefined) return;
    const positions: SourcePosition[] = [];
    const unread = new Set<string>();
    for (const { name, partitions } of fetched)
      try {
        const topic = topics.get(name);
        if (topic !== undefined) for (const one of partitions) positions.push(...positionIn(group, topic, one));
      } catch (error) {
        unread.add(name);
        this.failures.push({ error, group, topic: name });
      }
    await visit(group, positions, unread);
    if (positions.length > 0 && !this.listed.has(group) && this.#hasWildcard && this.failures.length === 0)
      throw new RobustError('SOURCE_INCOMPATIBLE', `the source does not list the group ${group}, and may omit others`, {
        hint: `If this persists, ${NAME_EACH}`,
      });
  }

  /** Tries each broker for a group that none lists. @returns undefined if its broker's failure has been recorded */
  async #fetch(groupId: string): Promise<SourceResponse<'OffsetFetch'>['topics'] | undefined> {
    const { client, requireStable } = this.#options;
    const listed = this.listed.get(groupId);
    for (const broker of listed ? [listed.broker] : this.view.brokers) {
      if (this.#failedBrokers.has(broker)) continue;
      const fetched = await client
        .request(broker, 'OffsetFetch', { groupId, topics: null, groups: [], requireStable })
        .catch((error: unknown) => this.#failBroker(broker, error));
      if (fetched === undefined || ASK_ANOTHER.includes(fetched.errorCode)) continue;
      if (fetched.errorCode === ERRORS.GROUP_ID_NOT_FOUND) return [];
      checkErrorCode(fetched.errorCode, `read the positions of the group ${groupId}`);
      return fetched.topics;
    }
    if (this.#failedBrokers.size > 0) return undefined;
    // Kafka has no coordinators until its first group
    const hasOffsetsTopic = this.view.topics.get(OFFSETS_TOPIC)?.errorCode === ERRORS.NONE;
    if (!hasOffsetsTopic && this.listed.size + this.#known.size === 0) return [];
    throw sourceUnavailable(`the group ${groupId} has no coordinator at the source`);
  }
}

function positionIn(
  group: string,
  topic: Topic,
  fetched: SourceResponse<'OffsetFetch'>['topics'][number]['partitions'][number],
): SourcePosition[] {
  const { partitionIndex: partition, committedOffset: offset, metadata, errorCode } = fetched;
  if (errorCode === ERRORS.UNSTABLE_OFFSET_COMMIT)
    throw new StorageError('TRANSACTION_STATE', `the group ${group} has an open transaction at the source`, {
      hint: 'Stop its application, and wait until the transaction ends or times out',
    });
  checkErrorCode(errorCode, `read the position of the group ${group} in ${topic.name}/${partition}`);
  return offset < 0 ? [] : [{ topic, partition, offset, metadata: metadata ?? '' }];
}
