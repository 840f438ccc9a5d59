/** The call with which a node asks an address of `meta.addrs` whether the node there belongs to a cluster. */
import { isStorageError } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';
import type { NodeLinks } from '@robustmq/proto';
import { parseAddress } from './begin.ts';
import { type Answer, isEstablished, type MemberAnswer, OTHER_TOKEN } from './founding.ts';
import type { Member } from './member.ts';
import { fromJson } from './peer-calls.ts';

export const INQUIRE = 'meta.inquire';

const TIMEOUT_MS = 2000;

export interface InquiryOptions {
  readonly links: NodeLinks;
  readonly signal: AbortSignal | undefined;
}

/** A failed call results in a `silent` answer. */
export async function inquire(address: string, options: InquiryOptions): Promise<Answer> {
  const { links, signal } = options;
  const at = parseAddress(address);
  try {
    return fromJson(await links.callAt(at, INQUIRE, [], { timeoutMs: TIMEOUT_MS, ...(signal && { signal }) }));
  } catch (error) {
    if (isStorageError(error, 'NOT_SUPPORTED'))
      return { kind: 'silent', reason: 'was started with `cluster init` or `cluster join`' };
    return { kind: 'silent', reason: describeSilence(errorMessage(error)) };
  }
}

/** @param member `undefined` while it is not open @param listed the length of its `meta.addrs` */
export function answerOf(member: Member | undefined, links: NodeLinks, listed: number): MemberAnswer {
  if (member === undefined) return { kind: 'member', commit: 0, hasLeader: false, isEstablished: false, members: [] };
  const { id: own, commit, leader, members } = member.status();
  const voters = members.filter(({ isVoter }) => isVoter);
  return {
    kind: 'member',
    commit,
    canReplace: true,
    replaced: member.replacedRows,
    // a new member hears from the leader before it has the list of members, and a learner never forgets a dead leader
    hasLeader: leader !== 0 && voters.length > 0 && links.lastError(leader) === undefined,
    isEstablished: isEstablished(listed, { voters: voters.length, isVoter: voters.some(({ id }) => id === own) }),
    members: members.map(({ id, address = '' }) => ({ id, address, disk: member.diskOf(id) ?? '' })).filter(hasAddress),
  };
}

function hasAddress({ address }: { readonly address: string }): boolean {
  return address !== '';
}

/** The result appears in /readyz, which is public, so it must not contain the cluster name derived from the token. */
function describeSilence(message: string): string {
  if (/is of cluster|does not know the secret/.test(message)) return OTHER_TOKEN;
  if (/ENOTFOUND|EAI_AGAIN/.test(message)) return 'does not resolve';
  if (/ECONNREFUSED/.test(message)) return 'refuses connections';
  if (/UNREACH|ETIMEDOUT|not answered in|no hello came/.test(message)) return 'does not answer';
  return 'closed the connection: if this persists, check that it is a meta.port and that cluster.tls matches';
}
