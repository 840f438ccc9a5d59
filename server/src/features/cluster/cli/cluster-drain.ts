import { hasRole, RobustError, sleep, systemClock } from '@robustmq/core/internal/cli';
import type { DrainProgress, NodeInCluster } from '@robustmq/core/internal/cluster';
import { CLUSTER } from '../../../admin/paths.ts';
import { AdminClient } from '../../../cli/admin-client.ts';
import { ADMIN_FLAG, type Call, type Command, JSON_FLAG, printResult } from '../../../cli/command.ts';
import { keepAlive } from '../../../cli/keep-alive.ts';
import { usage } from '../../../cli/parse.ts';
import { withProgress } from '../../../cli/progress.ts';
import type { ClusterJson } from '../cluster-routes.ts';
import { fetchCluster, parseNodeId } from './cluster-client.ts';
import { drainText } from './cluster-text.ts';

const POLL_MS = 500;

export const clusterDrain: Command = {
  name: 'cluster drain',
  summary: "Move a node's shards to the other nodes; returns when it can be stopped",
  operands: 'NODE',
  flags: {
    ...ADMIN_FLAG,
    decommission: {
      help: 'The node will not come back: copy its replicas away too, and return when it can be removed',
    },
    force: { help: 'Drain even if stopping the node makes its local topics, or the cluster, unavailable' },
    undo: { help: 'Cancel the drain, so that the node receives shards again' },
    'no-wait': { help: 'Return immediately; `cluster status` shows the progress' },
    json: JSON_FLAG,
  },
  notes: ['A drain ends when the node restarts. A decommission ends only with --undo.'],
  async run(call) {
    const { flags, io } = call;
    const node = parseNodeId(clusterDrain, call.operands[0]);
    const path = `${CLUSTER}/nodes/${node}/drain`;
    const admin = new AdminClient(call);
    if (flags.has('undo')) {
      await admin.json('DELETE', path);
      return printResult(call, { node, draining: false }, () => `Node ${node} can receive shards again.\n`);
    }
    await admin.json('POST', path, {
      force: flags.has('force'),
      ...(flags.has('decommission') && { decommission: true }),
    });
    const drained = flags.has('no-wait')
      ? undefined
      : await keepAlive(() => withProgress(io, (showProgress) => waitUntilDrained(call, node, showProgress)));
    if (drained === undefined)
      return printResult(
        call,
        { node, draining: true },
        () => `Node ${node} is draining: robust-server cluster status\n`,
      );
    return printResult(
      call,
      { node, draining: true, left: drained.shards, ...drained.drain },
      () => `${drainSummary(drained)}\n`,
    );
  },
};

export const clusterRemove: Command = {
  name: 'cluster remove',
  summary: 'Remove a stopped node permanently; refuses if that would lose records',
  operands: 'NODE',
  flags: {
    ...ADMIN_FLAG,
    'machine-is-off': { help: 'Required: confirm that the node is no longer running' },
    'accept-data-loss': { help: 'Remove it even if it has the last copy of some records, which are then lost' },
    json: JSON_FLAG,
  },
  notes: [
    'A node that is still running, cut off from the others, would accept records that can never be read.',
    'To retire a healthy node, run `cluster drain NODE --decommission` first. Its id is never reused.',
  ],
  async run(call) {
    const node = parseNodeId(clusterRemove, call.operands[0]);
    if (!call.flags.has('machine-is-off'))
      throw usage(
        clusterRemove,
        'cluster remove is permanent',
        "Switch the node's machine off, then confirm with --machine-is-off.",
      );
    const remove = (body: object): Promise<unknown> =>
      new AdminClient(call).json('POST', `${CLUSTER}/nodes/${node}/remove`, { machineIsOff: true, ...body });
    try {
      await remove({});
      return printResult(call, { removed: node }, () => `Node ${node} is removed.\n`);
    } catch (error) {
      if (!call.flags.has('accept-data-loss') || !(error instanceof RobustError) || error.code !== 'DATA_AT_RISK')
        throw error;
      await remove({ acceptDataLoss: true });
      // the first attempt's error lists what is lost
      const { message: accepted } = error;
      return printResult(
        call,
        { removed: node, accepted },
        () => `Node ${node} is removed. You accepted that ${accepted}.\n`,
      );
    }
  },
};

type DrainedNode = NodeInCluster & Required<Pick<NodeInCluster, 'drain'>>;

/** @throws ABORTED, NODE_DOWN, ROLE_MISSING, QUORUM_AT_RISK */
async function waitUntilDrained(call: Call, node: number, showProgress: (text: string) => void): Promise<DrainedNode> {
  const { signal } = call.io;
  for (; !signal.aborted; await sleep({ clock: systemClock, signal }, POLL_MS)) {
    const cluster = await fetchCluster(call);
    const found = cluster.nodes.find(({ id }) => id === node);
    if (found?.state !== 'draining')
      throw new RobustError('NODE_DOWN', `node ${node} is ${found?.state ?? 'gone'}, and the drain has not finished`, {
        hint: 'Repeat the command when it is up',
      });
    if (found.leaving !== 0) throwIfLastBroker(cluster, node);
    else if (found.drain !== undefined) throwIfQuorumAtRisk(node, found.drain);
    // `drain` is undefined while Meta is unavailable
    const { drain } = found;
    if (found.leaving === 0 && drain?.canStop === true && drain.segmentsLeft === 0) {
      // transfer leadership now, so that stopping the node causes no election
      if (cluster.meta?.leader === node) await new AdminClient(call).json('POST', `${CLUSTER}/leader`, {});
      return { ...found, drain };
    }
    showProgress(found.drain === undefined ? `${found.leaving} shards to move` : drainText(found.drain));
  }
  throw new RobustError('ABORTED', `node ${node} is still draining, and must not be stopped yet`, {
    hint: `Repeat the command to wait again. To cancel the drain: robust-server cluster drain ${node} --undo`,
  });
}

function throwIfLastBroker({ nodes }: ClusterJson, node: number): void {
  if (nodes.some((other) => other.state === 'up' && other.impaired === undefined && hasRole(other, 'broker'))) return;
  throw new RobustError('ROLE_MISSING', `no other broker is up to take the shards of node ${node}`, {
    hint: `The shards move as soon as a broker is available. To cancel the drain: robust-server cluster drain ${node} --undo`,
  });
}

function throwIfQuorumAtRisk(node: number, { risks }: DrainProgress): void {
  if (risks.length === 0) return;
  throw new RobustError(
    'QUORUM_AT_RISK',
    `node ${node} is drained, but stopping it would cause an outage: ${risks.join('; ')}`,
    {
      hint: `Start or repair the other nodes, and repeat the command. To cancel the drain: robust-server cluster drain ${node} --undo`,
    },
  );
}

function drainSummary({ id, shards, drain }: DrainedNode): string {
  if (!drain.isDecommission)
    return `Node ${id} can be stopped for a restart.${shards > 0 ? ` ${shards} of its shards are unavailable until it is back.` : ''} To retire it instead, add --decommission.`;
  const remove = `robust-server cluster remove ${id} --machine-is-off`;
  return drain.canRemove
    ? `Node ${id} can be stopped and removed: ${remove}`
    : `Node ${id} can be stopped. Removing it loses the topics on its own disk: ${remove} --accept-data-loss`;
}
