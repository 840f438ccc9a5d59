/**
 * Decides which peers a member exchanges state with. The token is not enough, because a reinstalled cluster and a clone
 * have it too. docs/decisions/098-node-identity.md has the reasons.
 */
import { RobustError } from '@robustmq/core';
import { haveForked } from '@robustmq/core/internal/cluster';
import type { NodeLinksOptions } from '@robustmq/proto';
import type { Member } from './member.ts';
import type { PeerProgress } from './peer-progress.ts';

export const FOREIGN_HINT =
  'Stop the node that has the wrong volume, and start it with its own or with an empty data directory';
const FORKED_HINT =
  'Start all nodes with volumes from the same side of that restore, and keep the others: each side has its own records';
const TWICE = 'another process already runs as node';

export function peerCheck(
  own: { readonly id: number; readonly disk: string },
  member: () => Member | undefined,
  progress: PeerProgress,
): NonNullable<NodeLinksOptions['peerCheck']> {
  return {
    claims: (peer = 0) => ({
      cluster: member()?.clusterId,
      ...member()?.history,
      disk: own.disk,
      hasLeader: member()?.hasLeader,
      seenTerm: progress.all[peer]?.term,
      seenCommit: progress.all[peer]?.commit,
    }),
    refusal: ({ node, session, claims }) => {
      // a new member has no rows yet, and relies on its peer's check
      const cluster = member()?.clusterId;
      if (cluster !== undefined && claims.cluster !== undefined && claims.cluster !== cluster)
        return twoClusters({ node, cluster: claims.cluster }, { node: own.id, cluster });
      const disk = member()?.diskOf(node);
      if (disk !== undefined && claims.disk !== disk)
        return `node ${node} has another data directory than the one that joined the cluster of node ${own.id}. ${FOREIGN_HINT}`;
      const theirs = { revision: Number(claims.revision ?? 0), marks: String(claims.marks ?? '') };
      if (haveForked(member()?.history ?? theirs, theirs))
        return `nodes ${Math.min(node, own.id)} and ${Math.max(node, own.id)} have different histories: one has continued from a backup. ${FORKED_HINT}`;
      const running = member()?.sessionOf(node);
      if (running !== undefined && session !== running) return `${TWICE} ${node}. Stop the copy of its data directory`;
      return undefined;
    },
    heard: ({ node, to, claims }, refusal) => {
      const { seenTerm: term, seenCommit: commit } = claims;
      if (refusal === undefined && typeof term === 'number' && typeof commit === 'number')
        member()?.checkProgress(node, { term, commit });
      // an old disk that has no leader must not stop a healthy cluster
      if (isForeignRefusal(refusal) && to !== undefined && claims.hasLeader === true) member()?.expectedBy(node);
    },
  };
}

export function isForeignRefusal(linkError: string | undefined): boolean {
  return linkError?.includes(FOREIGN_HINT) === true;
}

export function isDuplicateRefusal(linkError: string | undefined, id: number): boolean {
  return linkError?.includes(`${TWICE} ${id}.`) === true;
}

/**
 * The same check for a node without the role meta.
 * @throws DATA_FOREIGN; META_UNAVAILABLE if this member cannot tell
 */
export async function refuseForeignClient(member: Member, node: number, disk: string): Promise<void> {
  if (member.diskOf(node) === disk) return;
  await member.get(''); // this member may not have applied the node's admission yet
  const known = member.diskOf(node);
  // a removed disposable broker has no row, and must learn of its removal
  if (known === disk || (known === undefined && member.isRemoved(node))) return;
  const message = `the data directory of node ${node} does not belong to cluster ${member.clusterId ?? '(no id yet)'}`;
  throw new RobustError('DATA_FOREIGN', message, { hint: FOREIGN_HINT });
}

/** The text is the same whichever side notices, so that a warning does not alternate between two forms. */
function twoClusters(one: { readonly node: number; readonly cluster: unknown }, other: typeof one): string {
  if (one.node < other.node) return twoClusters(other, one);
  return `node ${one.node} has the data of cluster ${one.cluster}, and node ${other.node} that of cluster ${other.cluster}. ${FOREIGN_HINT}`;
}
