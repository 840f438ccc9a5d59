import { type Clock, globMatches, RobustError, type StorageAdapter, StorageError, type Topic } from '@robustmq/core';
import { type SourceConfig, servicesOf, settlesWithin } from '@robustmq/core/internal';
import { Coordinators } from '../coordinator/coordinators.ts';
import { validateId } from '../coordinator/records.ts';
import { ERRORS, type ErrorName } from '../error-codes.ts';
import type { CommitCommand } from '../groups/commands.ts';
import { splitIntoSteps } from '../groups/offset-commit.ts';
import { OFFSETS_TOPIC } from '../offsets-topic/offsets-topic.ts';
import { ZERO_UUID } from '../wire/uuid.ts';
import type { SourceResponse } from './client/apis.ts';
import { checkErrorCode, sourceUnavailable } from './client/errors.ts';
import type { SourceClient } from './client/source-client.ts';

/** For each broker of the source. */
const GROUPS_AT_ONCE = 4;
const LEAVE_OUT = "or leave the group out of the source's setting groups";

export interface PositionsOptions {
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly client: SourceClient;
  readonly config: Pick<SourceConfig, 'groups' | 'timeoutMs'>;
  /** For a promotion: fails while a transaction at the source is about to change a position. */
  readonly requireStable?: boolean;
}

type Offset = CommitCommand['offsets'][number];

/**
 * Copies the positions that the source's groups have in these mirrored topics, capped at our ends. Works on any node.
 * Leaves out share groups, and groups that have members here.
 * @throws the first failure, after everything else has been copied
 */
export async function copyPositions(options: PositionsOptions, topics: readonly Topic[]): Promise<void> {
  if (topics.length > 0 && options.config.groups.length > 0) await new PositionsRound(options).run(topics);
}

class PositionsRound {
  readonly #options: PositionsOptions;
  readonly #topics = new Map<string, Topic>();
  readonly #ends = new Map<string, Promise<number | undefined>>();
  readonly #listed = new Set<string>();
  #failure: unknown;

  constructor(options: PositionsOptions) {
    this.#options = options;
  }

  async run(topics: readonly Topic[]): Promise<void> {
    const metadata = await this.#options.client.metadata([OFFSETS_TOPIC, ...topics.map(({ name }) => name)]);
    const listed = new Map(metadata.topics.map((one) => [one.name, one]));
    for (const topic of topics)
      if (isOriginOf(topic, metadata.clusterId, listed.get(topic.name))) this.#topics.set(topic.name, topic);
      else
        this.#fail(
          new RobustError(
            'SOURCE_UNAVAILABLE',
            `the source does not show the topic that ${topic.name} was copied from`,
          ),
        );
    // no broker would list those groups
    if (listed.get(OFFSETS_TOPIC)?.partitions.some(({ leaderId }) => leaderId < 0))
      this.#fail(sourceUnavailable('some groups have no coordinator at the source'));
    await Promise.all(metadata.brokers.map(({ nodeId }) => this.#copyGroupsOf(nodeId).catch(this.#fail)));
    if (this.#failure !== undefined) throw this.#failure;
    await this.#checkNoneHidden(metadata.brokers[0]?.nodeId ?? -1);
  }

  /** Without Describe on the cluster, ListGroups silently omits the groups that the user may not describe. */
  async #checkNoneHidden(broker: number): Promise<void> {
    const { client, config } = this.#options;
    if ((await client.mayDescribeCluster(broker)) !== false) return;
    if (config.groups.some((pattern) => /[*?]/.test(pattern)))
      throw new RobustError('SOURCE_DENIED', "the source may hide groups from the mirror's user", {
        hint: "Give that user Describe on the cluster, or name each group in the source's setting groups",
      });
    for (const groupId of config.groups.filter((name) => !this.#listed.has(name))) {
      // any broker checks the permission, whether or not it coordinates the group
      const { errorCode } = await client.request(broker, 'OffsetFetch', { groupId, topics: [], groups: [] });
      if (errorCode === ERRORS.GROUP_AUTHORIZATION_FAILED)
        checkErrorCode(errorCode, `read the positions of the group ${groupId}`);
    }
  }

  readonly #fail = (error: unknown): undefined => {
    this.#failure ??= error;
  };

  async #copyGroupsOf(broker: number): Promise<void> {
    const { client, config, requireStable } = this.#options;
    const { errorCode, groups } = await client.request(broker, 'ListGroups', { statesFilter: [], typesFilter: [] });
    checkErrorCode(errorCode, 'list its groups');
    for (const { groupId } of groups) this.#listed.add(groupId);
    const queue = groups
      .filter(
        ({ protocolType, groupId }) =>
          protocolType !== 'share' && config.groups.some((one) => globMatches(one, groupId)),
      )
      .values();
    // a failed request ends its worker, so that a broker that hangs costs one timeout and not one for each group
    const work = async (): Promise<void> => {
      for (const { groupId } of queue) {
        const fetched = await client.request(broker, 'OffsetFetch', {
          groupId,
          topics: null,
          groups: [],
          requireStable,
        });
        await this.#copyGroup(groupId, fetched).catch(this.#fail);
      }
    };
    await Promise.all(Array.from({ length: GROUPS_AT_ONCE }, () => work().catch(this.#fail)));
  }

  async #copyGroup(group: string, fetched: SourceResponse<'OffsetFetch'>): Promise<void> {
    if (fetched.errorCode === ERRORS.GROUP_ID_NOT_FOUND) return;
    checkErrorCode(fetched.errorCode, `read the positions of the group ${group}`);
    const capped = fetched.topics.flatMap(({ name, partitions }) =>
      partitions.map(async ({ partitionIndex: partition, committedOffset, metadata, errorCode }): Promise<Offset[]> => {
        const topic = this.#topics.get(name);
        if (topic === undefined || partition >= topic.shards) return [];
        if (errorCode === ERRORS.UNSTABLE_OFFSET_COMMIT)
          throw new StorageError('TRANSACTION_STATE', `the group ${group} has an open transaction at the source`, {
            hint: 'Stop its application, and wait until the transaction ends or times out',
          });
        checkErrorCode(errorCode, `read the position of the group ${group} in ${name}/${partition}`);
        const end = committedOffset < 0 ? undefined : await this.#endOf(topic, partition);
        if (end === undefined) return [];
        const offset = Math.min(committedOffset, end);
        // the source's leader epochs mean nothing here
        return [{ topicId: topic.id, topic: name, partition, offset, leaderEpoch: -1, metadata: metadata ?? '' }];
      }),
    );
    for (const offsets of splitIntoSteps(group, (await Promise.all(capped)).flat()))
      await this.#inTime(this.#commit(group, offsets), `the coordinator of the group ${group}`);
  }

  /** Read once per round. It is never below an earlier round's, and no longer moves when the last copy is made. */
  #endOf(topic: Topic, partition: number): Promise<number | undefined> {
    const name = `${topic.name}/${partition}`;
    const read = async (): Promise<number> => (await this.#options.storage.shard(topic, partition).offsets()).committed;
    const end = this.#ends.get(name) ?? this.#inTime(read(), name).catch(this.#fail);
    this.#ends.set(name, end);
    return end;
  }

  async #commit(group: string, wanted: readonly Offset[]): Promise<void> {
    const { storage, config } = this.#options;
    const refused = (why: string, hint: string): StorageError =>
      new StorageError('NOT_SUPPORTED', `the positions of the group ${group} cannot be stored: ${why}`, {
        hint: `${hint}, ${LEAVE_OUT}`,
      });
    const groups = servicesOf(storage).get(Coordinators)?.groups;
    if (groups === undefined) throw refused('this node runs no Kafka broker', 'Enable brokers.kafka');
    const invalid = validateId(group, 'group id');
    if (invalid !== undefined) throw refused(invalid, 'Rename it');
    // a slow round must not overwrite what a promotion has copied since
    const offsets = wanted.filter(
      ({ topicId, topic = '' }) => storage.topicById(topicId)?.mirror?.state === this.#topics.get(topic)?.mirror?.state,
    );
    const isLastCopy = offsets.every(({ topic = '' }) => this.#topics.get(topic)?.mirror?.state === 'promoting');
    const errors = await groups.requestOwner<CommitCommand, readonly ErrorName[]>(
      group,
      {
        type: 'commit',
        group,
        generation: -1,
        memberId: '',
        instanceId: null,
        retentionMs: -1,
        isCopy: true,
        isLastCopy,
        offsets,
      },
      config.timeoutMs,
    );
    // a group with members refuses a commit from outside with UNKNOWN_MEMBER_ID
    const error = errors.find((one) => one !== 'NONE' && one !== 'UNKNOWN_MEMBER_ID');
    if (error === 'OFFSET_METADATA_TOO_LARGE') throw refused(error, 'Raise brokers.kafka.offsetMetadataMaxBytes');
    if (error !== undefined) throw refused(error, 'Delete unused groups here');
  }

  async #inTime<T>(answer: Promise<T>, who: string): Promise<T> {
    const { clock, config } = this.#options;
    if (await settlesWithin(clock, config.timeoutMs, answer)) return answer;
    throw new StorageError('NODE_DOWN', `${who} did not answer here within ${config.timeoutMs} ms`);
  }
}

/** Positions in a recreated topic, or in another cluster, say nothing about our records. */
function isOriginOf(
  { mirror }: Topic,
  clusterId: string | null,
  listed: SourceResponse<'Metadata'>['topics'][number] | undefined,
): boolean {
  if (mirror?.clusterId !== (clusterId ?? '') || listed?.errorCode !== ERRORS.NONE) return false;
  return mirror.topicId === '' || listed.topicId === ZERO_UUID || listed.topicId === mirror.topicId;
}
