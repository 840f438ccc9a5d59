/** Committed offsets, and the administration of groups. */
import { DeleteGroups, ListGroups, OffsetCommit, OffsetDelete, OffsetFetch } from './apis.ts';
import { type Client, errorIn, errorName } from './client.ts';
import { type Partition, type StepOf, TOPICS } from './generator.ts';
import type { Identity } from './members.ts';

export async function commit(client: Client, step: StepOf<'commit'>, identity: Identity): Promise<string> {
  const request = { ...identity, generationIdOrMemberEpoch: identity.generationId, topics: offsetsOf(client, step) };
  return errorIn(await client.call({ group: step.group }, OffsetCommit, request));
}

export function offsetsOf(client: Client, { topic, partition, offset }: Partition & { offset: number }) {
  const partitions = [{ partitionIndex: partition, committedOffset: offset, committedMetadata: `m${offset}` }];
  return [{ name: client.full(topic), partitions }];
}

export async function fetchOffsets(
  client: Client,
  { group, isAll, requireStable }: Omit<StepOf<'fetchOffsets'>, 'do'>,
): Promise<string> {
  const topics = isAll ? null : TOPICS.map((topic) => ({ name: client.full(topic), partitionIndexes: [0, 1] }));
  const response = await client.call({ group }, OffsetFetch, {
    groupId: client.full(group),
    topics,
    groups: [],
    requireStable,
  });
  const offsets = response.topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex, errorCode, committedOffset, metadata }) => {
      const outcome = errorCode === 0 ? `${committedOffset}${metadata}` : errorName(errorCode);
      return `${client.short(name)}/${partitionIndex}=${outcome}`;
    }),
  );
  return `${errorName(response.errorCode)} ${offsets.toSorted()}`;
}

export async function deleteOffset(
  client: Client,
  { group, topic, partition }: StepOf<'deleteOffset'>,
): Promise<string> {
  const topics = [{ name: client.full(topic), partitions: [{ partitionIndex: partition }] }];
  return errorIn(await client.call({ group }, OffsetDelete, { groupId: client.full(group), topics }));
}

export async function deleteGroup(client: Client, group: string): Promise<string> {
  return errorIn(await client.call({ group }, DeleteGroups, { groupsNames: [client.full(group)] }));
}

export async function listGroups(client: Client): Promise<string> {
  const lists = await client.callEachNode(async (port) => {
    const response = await client.send(port, ListGroups, { statesFilter: [], typesFilter: [] });
    if (response.errorCode !== 0) throw new Error(errorIn(response));
    return response.groups.filter(({ groupId }) => groupId.startsWith(client.full('')));
  });
  const groups = lists.flat().map((each) => `${client.short(each.groupId)} ${each.groupState} ${each.protocolType}`);
  return groups.toSorted().join();
}
