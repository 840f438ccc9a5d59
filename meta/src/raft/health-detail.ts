import { describeError, isDiskFull } from '@robustmq/core';
import { messageWithHint } from '@robustmq/core/internal/runtime';
import type { NodeLinks } from '@robustmq/proto';
import type { AddressBook } from './address-book.ts';
import { removed } from './join.ts';
import type { Member } from './member.ts';
import { isForeignRefusal } from './peer-check.ts';

/** An election takes less than three seconds, unless something is wrong. */
const NO_LEADER_MS = 4000;

const DISK_FULL =
  'DISK_FULL: the disk of the data directory is full, so this node neither stores metadata nor votes. Free space on it, but delete nothing under raft/. The node then continues without a restart';

interface HostState {
  readonly id: number;
  readonly member: Member | undefined;
  /** Why the member is not open. */
  readonly failure: unknown;
  readonly isRemoved: boolean;
  readonly addresses: Pick<AddressBook, 'addressOf'>;
  readonly links: Pick<NodeLinks, 'lastError'>;
  /** The ids of the other members. */
  others(): readonly number[];
}

/** What keeps a member from working, and what to do about it. Empty if it is healthy. */
export function healthDetail({
  id: own,
  member,
  failure,
  isRemoved,
  others: otherIds,
  addresses,
  links,
}: HostState): string {
  if (isRemoved) return messageWithHint(removed(own));
  if (member === undefined && isDiskFull(failure)) return DISK_FULL;
  if (member === undefined) return failure === undefined ? 'opening' : describeError(failure);
  const { silentMs } = member.status();
  if (member.isStalled)
    return 'the disk has not completed a write of the metadata for seconds: check the disk and its mount';
  if (silentMs < NO_LEADER_MS) return '';
  const describe = (id: number): string =>
    `${id} at ${addresses.addressOf(id) ?? 'an unknown address'} (${describeLinkError(links, id)})`;
  if (otherIds().some((id) => isForeignRefusal(links.lastError(id))))
    return `there is no leader, and nodes of two clusters refuse each other. The other members are ${otherIds().map(describe).join(', ')}`;
  const { waitingFor } = member;
  if (waitingFor !== undefined)
    return `the metadata of this node may be restored from a backup, so it does not vote until it has compared logs and caught up. It is waiting for ${waitingFor.map((id) => `node ${describe(id)}`).join(', ') || 'the other members'}. Start them. If they are lost for good, start this node once with \`--set node.restoreCheck=off\`: what was acknowledged after the backup may then be lost`;
  const others = otherIds().map(describe);
  return `there is no leader among the members of the cluster: are most of them reached? The others are ${others.join(', ')}. Start more than half of them, all with one cluster.tls authority; if they run, check the network and its MTU; if their addresses have changed, list the new ones in meta.addrs or meta.seeds; if they are lost for good, see \`robust-server cluster recover --help\``;
}

function describeLinkError(links: HostState['links'], id: number): string {
  const trouble = links.lastError(id) ?? 'no error';
  // /readyz is public, and the cluster name is derived from the token
  return trouble.includes('is of cluster')
    ? 'it has another token: if its cluster was recovered, join it with an empty data directory'
    : trouble;
}
