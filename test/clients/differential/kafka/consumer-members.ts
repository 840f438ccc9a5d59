/**
 * The members of a group that uses the consumer protocol (KIP-848). Before and after each step they send heartbeats
 * until the group is stable. Epochs and the choice of partitions depend on the broker, so the transcript has neither.
 */
import { randomUUID } from 'node:crypto';
import { eventually } from '../../../support/wait.ts';
import {
  ConsumerGroupDescribe,
  ConsumerGroupHeartbeat,
  DescribeGroups,
  OffsetCommit,
  OffsetDelete,
  OffsetFetch,
} from './apis.ts';
import { type Client, errorIn, TIMEOUT_MS } from './client.ts';
import { type StepOf, TOPICS } from './generator.ts';
import { deleteGroup } from './groups.ts';
import { offsetsOf } from './offsets.ts';

const GROUP = 'c';
const ROUTE = { group: GROUP };
/** The version of OffsetCommit and OffsetFetch that has member epochs. */
const WITH_EPOCHS = 9;

interface Member {
  readonly memberId: string;
  readonly instanceId: string | null;
  readonly topics: readonly string[];
  readonly assignor: string | null;
  epoch: number;
  owned: readonly { readonly topicId: string; readonly partitions: readonly number[] }[];
}

export class ConsumerMembers {
  readonly #client: Client;
  readonly #groupId: string;
  readonly #members = new Map<string, Member>();

  constructor(client: Client) {
    this.#client = client;
    this.#groupId = client.fullName(GROUP);
  }

  /** A new member joins, a static one restarts, or a member changes its subscription. */
  async join({ member: name, topics, assignor, isRestart }: StepOf<'consumerJoin'>): Promise<string> {
    const known = this.#members.get(name);
    const instanceId = name.startsWith('s') ? name : null;
    const fresh = { memberId: randomUUID(), instanceId, topics, assignor, epoch: 0, owned: [] };
    const restarts = known !== undefined && instanceId !== null && isRestart;
    const member = known === undefined || restarts ? fresh : { ...known, topics };
    const outcomes: string[] = [];
    if (restarts) outcomes.push(await this.#heartbeat(member), await this.#heartbeat({ ...known, epoch: -2 }));
    outcomes.push(await this.#heartbeat(member));
    if (restarts) outcomes.push(await this.#heartbeat(known));
    this.#members.set(name, member);
    return `${outcomes} ${await this.settle()}`;
  }

  async leave(name: string): Promise<string> {
    const member = this.#members.get(name);
    if (member === undefined) return 'skipped';
    this.#members.delete(name);
    return `${await this.#heartbeat({ ...member, epoch: -1 })} ${await this.settle()}`;
  }

  /** A name that is not a member acts as an administrator. */
  async request(step: StepOf<'consumerRequest'>): Promise<string> {
    await this.settle();
    const [client, groupId] = [this.#client, this.#groupId];
    const member = this.#members.get(step.member);
    const epoch = member === undefined ? -1 : member.epoch + Number(step.hasWrongEpoch);
    switch (step.kind) {
      case 'heartbeat':
        return member === undefined ? 'skipped' : await this.#heartbeat({ ...member, epoch });
      case 'commit':
      case 'oldCommit': {
        const api = step.kind === 'commit' ? { ...OffsetCommit, version: WITH_EPOCHS } : OffsetCommit;
        const identity = { groupId, memberId: member?.memberId ?? '', generationIdOrMemberEpoch: epoch };
        return errorIn(await client.call(ROUTE, api, { ...identity, topics: offsetsOf(client, step) }));
      }
      case 'fetch': {
        const topics = [{ name: client.fullName(step.topic), partitionIndexes: [step.partition] }];
        const groups = [{ groupId, memberId: member?.memberId ?? null, memberEpoch: epoch, topics }];
        const api = { ...OffsetFetch, version: WITH_EPOCHS };
        const response = await client.call(ROUTE, api, { groupId: '', topics: null, groups });
        return `${errorIn(response)} ${response.groups[0].topics[0]?.partitions[0].committedOffset}`;
      }
      case 'deleteOffset': {
        const topics = [{ name: client.fullName(step.topic), partitions: [{ partitionIndex: step.partition }] }];
        return errorIn(await client.call(ROUTE, OffsetDelete, { groupId, topics }));
      }
      case 'describeClassic':
        return errorIn(
          await client.call(ROUTE, DescribeGroups, { groups: [groupId], includeAuthorizedOperations: false }),
        );
      case 'deleteGroup':
        return await deleteGroup(client, GROUP);
    }
  }

  /** Waits until each subscribed partition has exactly one owner, and describes the group. */
  async settle(): Promise<string> {
    const members = [...this.#members.values()];
    const expected: string[] = [];
    for (const topic of TOPICS.filter((name) => members.some(({ topics }) => topics.includes(name))))
      for (let index = await this.#client.partitionCount(topic); index > 0; index--)
        expected.push(`${this.#client.fullName(topic)}/${index - 1}`);
    const round = async () => {
      for (const member of members) {
        const error = await this.#heartbeat(member);
        if (error !== 'NONE') throw new Error(`ConsumerGroupHeartbeat: ${error}`);
      }
      const request = { groupIds: [this.#groupId], includeAuthorizedOperations: false };
      return (await this.#client.call(ROUTE, ConsumerGroupDescribe, request)).groups[0];
    };
    const isSettled = (group: Awaited<ReturnType<typeof round>>): boolean => {
      const assigned = group.members
        .flatMap(({ assignment }) => assignment.topicPartitions)
        .flatMap(({ topicName, partitions }) => partitions.map((index) => `${topicName}/${index}`));
      const owned = members.flatMap((member) => member.owned.flatMap(({ partitions }) => partitions));
      const isAssigned = owned.length === expected.length && assigned.sort().join() === expected.sort().join();
      return members.length === 0 || (group.groupState === 'Stable' && isAssigned);
    };
    const group = await eventually(round, isSettled, TIMEOUT_MS, 'a stable group');
    const described = group.members.map(({ instanceId, memberType, subscribedTopicNames }) =>
      [instanceId, memberType, subscribedTopicNames.map((name) => this.#client.shortName(name)).sort()].join('/'),
    );
    return `${errorIn(group)} ${group.groupState} ${described.sort()}`;
  }

  async cleanUp(): Promise<void> {
    for (const member of this.#members.values()) await this.#heartbeat({ ...member, epoch: -1 });
    await deleteGroup(this.#client, GROUP);
  }

  async #heartbeat(member: Member): Promise<string> {
    const response = await this.#client.call(ROUTE, ConsumerGroupHeartbeat, {
      groupId: this.#groupId,
      memberId: member.memberId,
      memberEpoch: member.epoch,
      instanceId: member.instanceId,
      rebalanceTimeoutMs: 600_000,
      subscribedTopicNames: member.topics.map((topic) => this.#client.fullName(topic)),
      serverAssignor: member.assignor,
      topicPartitions: member.owned,
    });
    if (response.errorCode === 0) member.epoch = response.memberEpoch;
    member.owned = response.assignment?.topicPartitions ?? member.owned;
    return errorIn(response);
  }
}
