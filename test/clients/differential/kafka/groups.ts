/** The administration of groups. */
import { DeleteGroups, ListGroups } from './apis.ts';
import { type Client, errorIn } from './client.ts';

export async function deleteGroup(client: Client, group: string): Promise<string> {
  return errorIn(await client.call({ group }, DeleteGroups, { groupsNames: [client.fullName(group)] }));
}

export async function listGroups(client: Client): Promise<string> {
  const lists = await client.callEachNode(async (port) => {
    const response = await client.send(port, ListGroups, { statesFilter: [], typesFilter: [] });
    if (response.errorCode !== 0) throw new Error(errorIn(response));
    return response.groups.filter(({ groupId }) => groupId.startsWith(client.fullName('')));
  });
  const groups = lists
    .flat()
    .map((each) => `${client.shortName(each.groupId)} ${each.groupState} ${each.protocolType} ${each.groupType}`);
  return groups.toSorted().join();
}
