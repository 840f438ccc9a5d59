import { type DrainProgress, hasRole, type NodeInCluster, RobustError, sleep, systemClock } from '@robustmq/core';
import { CLUSTER, type ClusterJson } from '../../admin/cluster-routes.ts';
import { AdminClient } from '../admin-client.ts';
import { awake } from '../awake.ts';
import { askCluster, nodeOf } from '../cluster-client.ts';
import { drainText } from '../cluster-text.ts';
import { usage } from '../parse.ts';
import { withProgress } from '../progress.ts';
import { ADMIN_FLAG, answer, type Call, JSON_FLAG, type Verb } from '../verb.ts';

const ON_A_NODE = { operands: 'NODE', minOperands: 1 } as const;
const POLL_MS = 500;

export const clusterDrain: Verb = {
  ...ON_A_NODE,
  name: 'cluster drain',
  summary: "Move a node's shards to the other nodes; returns when it can be stopped",
  flags: {
    ...ADMIN_FLAG,
    decommission: {
      help: 'The node will not come back: copy its replicas away too, and return when it can be removed',
    },
    force: { help: 'Also if topics on its own disk, or the cluster, become unavailable when it stops' },
    undo: { help: 'The node is to stay: it gets shards again' },
    'no-wait': { help: 'Return at once; `cluster status` shows the progress' },
    json: JSON_FLAG,
  },
  notes: ['A drain ends when the node restarts. A decommission ends only with --undo.'],
  async run(call) {
    const { flags, io } = call;
    const node = nodeOf(clusterDrain, call.operands[0]);
    const path = `${CLUSTER}/nodes/${node}/drain`;
    const admin = new AdminClient(call);
    if (flags.has('undo')) {
      await admin.json('DELETE', path);
      return answer(call, { node, draining: false }, () => `Node ${node} gets shards again.\n`);
    }
    await admin.json('POST', path, {
      force: flags.has('force'),
      ...(flags.has('decommission') && { decommission: true }),
    });
    const drained = flags.has('no-wait')
      ? undefined
      : await awake(() => withProgress(io, (tell) => untilDrained(call, node, tell)));
    if (drained === undefined)
      return answer(call, { node, draining: true }, () => `Node ${node} is draining: robust-server cluster status\n`);
    return answer(
      call,
      { node, draining: true, left: drained.shards, ...drained.drain },
      () => `${verdictOf(drained)}\n`,
    );
  },
};

export const clusterRemove: Verb = {
  ...ON_A_NODE,
  name: 'cluster remove',
  summary: 'Remove a stopped node permanently; refuses if that would lose records',
  flags: {
    ...ADMIN_FLAG,
    'machine-is-off': { help: 'Required: nothing runs there any more' },
    'accept-data-loss': { help: 'Also if it has the last copy of records, which are then lost' },
    json: JSON_FLAG,
  },
  notes: [
    'A node that still runs, unseen by the others, would take records that nobody ever finds.',
    'To retire a node that works, run `cluster drain NODE --decommission` first. Its id is never used again.',
  ],
  async run(call) {
    const node = nodeOf(clusterRemove, call.operands[0]);
    if (!call.flags.has('machine-is-off'))
      throw usage(
        clusterRemove,
        'cluster remove is permanent',
        "Switch the node's machine off, and say so with --machine-is-off.",
      );
    const remove = (body: object): Promise<unknown> =>
      new AdminClient(call).json('POST', `${CLUSTER}/nodes/${node}/remove`, { machineIsOff: true, ...body });
    try {
      await remove({});
      return answer(call, { removed: node }, () => `Node ${node} is removed.\n`);
    } catch (error) {
      if (!call.flags.has('accept-data-loss') || !(error instanceof RobustError) || error.code !== 'DATA_AT_RISK')
        throw error;
      await remove({ acceptDataLoss: true });
      // the refusal is what lists the losses
      const { message: accepted } = error;
      return answer(
        call,
        { removed: node, accepted },
        () => `Node ${node} is removed. You accepted that ${accepted}.\n`,
      );
    }
  },
};

/** @throws ABORTED, NODE_DOWN, ROLE_MISSING, QUORUM_AT_RISK */
async function untilDrained(call: Call, node: number, tell: (text: string) => void): Promise<NodeInCluster> {
  const { signal } = call.io;
  for (; !signal.aborted; await sleep({ clock: systemClock, signal }, POLL_MS)) {
    const cluster = await askCluster(call);
    const found = cluster.nodes.find(({ id }) => id === node);
    if (found?.state !== 'draining')
      throw new RobustError('NODE_DOWN', `node ${node} is ${found?.state ?? 'gone'}, and the drain has not finished`, {
        hint: 'Repeat the command when it is up',
      });
    if (found.leaving !== 0) refuseLastBroker(cluster, node);
    else if (found.drain !== undefined) refuseRisks(node, found.drain);
    // an earlier release reports no progress, and no release does while Meta is unavailable
    const isDone =
      found.drain === undefined
        ? cluster.onlyCopies !== undefined && !cluster.replicas
        : found.drain.canStop && found.drain.segmentsLeft === 0;
    if (found.leaving === 0 && isDone) {
      // nobody has to wait for an election then
      if (cluster.meta?.leader === node) await new AdminClient(call).json('POST', `${CLUSTER}/leader`, {});
      return found;
    }
    tell(found.drain === undefined ? `${found.leaving} shards to move` : drainText(found.drain));
  }
  throw new RobustError('ABORTED', `node ${node} is still draining, and must not be stopped yet`, {
    hint: `Repeat the command to wait again. If the node is to stay: robust-server cluster drain ${node} --undo`,
  });
}

function refuseLastBroker({ nodes }: ClusterJson, node: number): void {
  if (nodes.some((other) => other.state === 'up' && other.impaired === undefined && hasRole(other, 'broker'))) return;
  throw new RobustError('ROLE_MISSING', `no other broker is up to take the shards of node ${node}`, {
    hint: `They go as soon as there is one. If the node is to stay: robust-server cluster drain ${node} --undo`,
  });
}

function refuseRisks(node: number, { risks }: DrainProgress): void {
  if (risks.length === 0) return;
  throw new RobustError(
    'QUORUM_AT_RISK',
    `node ${node} is drained, but stopping it would cause an outage: ${risks.join('; ')}`,
    {
      hint: `Start or repair the other nodes, and repeat the command. If the node is to stay: robust-server cluster drain ${node} --undo`,
    },
  );
}

function verdictOf({ id, shards, drain }: NodeInCluster): string {
  if (drain === undefined)
    return `Node ${id} is drained. The node that answered runs an earlier release, which checks no quorum: stop it only while all other nodes are up.`;
  if (!drain.isDecommission)
    return `Node ${id} can be stopped for a restart.${shards > 0 ? ` ${shards} of its shards are unavailable until it is back.` : ''} To retire it instead, add --decommission.`;
  const remove = `robust-server cluster remove ${id} --machine-is-off`;
  return drain.canRemove
    ? `Node ${id} can be stopped and removed: ${remove}`
    : `Node ${id} can be stopped. Removing it loses the topics on its own disk: ${remove} --accept-data-loss`;
}
