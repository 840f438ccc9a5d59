/** Describes Meta's Raft group for the brokers. Only the leader knows how far each member is, so it is asked. */
import { addressOf } from '@robustmq/broker-common/internal/net';
import { type Meta, type MetaQuorum, StorageError } from '@robustmq/core';
import type { MemberStatus } from '@robustmq/meta';

import type { NodeParts } from './node-parts.ts';

const SERVICE = 'meta.quorum';
const CALL_TIMEOUT_MS = 2000;

/** @returns undefined if Meta is stored in etcd */
export function serveQuorum(parts: NodeParts, meta: Meta): (() => Promise<MetaQuorum>) | undefined {
  const { member, links, nodeId, config } = parts;
  if (config.meta.use === 'etcd') return undefined;
  if (member === undefined || links === undefined) return () => standaloneQuorum(nodeId, meta);
  links.nodes.serve(SERVICE, async () => Buffer.from(JSON.stringify(quorumOf(await member.status()))));
  return async () => {
    const status = await member.status();
    if (status.role === 'leader') return quorumOf(status);
    if (status.leader === 0) throw new StorageError('META_UNAVAILABLE', 'Meta has no leader');
    const answer = await links.nodes.call(status.leader, SERVICE, new Uint8Array(), { timeoutMs: CALL_TIMEOUT_MS });
    return JSON.parse(Buffer.from(answer).toString());
  };
}

/** A standalone node has no Raft log, so Meta's revision takes the place of the commit index. */
async function standaloneQuorum(id: number, meta: Meta): Promise<MetaQuorum> {
  const { revision } = await meta.list({ prefix: '', limit: 1 });
  return {
    leader: id,
    term: 0,
    commit: revision,
    members: [{ id, isVoter: true, replicated: revision, isActive: true }],
  };
}

function quorumOf({ leader, term, commit, members }: MemberStatus): MetaQuorum {
  if (leader === 0) throw new StorageError('META_UNAVAILABLE', 'Meta has no leader');
  return {
    leader,
    term,
    commit,
    members: members.map(({ id, address, isVoter, lag, isActive }) => ({
      id,
      isVoter,
      ...(address && { address: addressOf(address) }),
      ...(lag !== undefined && { replicated: commit - lag, isActive: id === leader || isActive === true }),
    })),
  };
}
