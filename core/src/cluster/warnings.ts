import { hasRole, type Impairment, type NodeRole } from '../broker/roles.ts';
import type { EngineInstance } from '../engine/instance.ts';
import type { StorageProblem } from '../engine/status.ts';
import type { Cluster } from '../membership/cluster.ts';
import type { ClusterClock } from './cluster-clock.ts';
import type { NodeHealth } from './health/node-health.ts';
import type { SharedPolicy } from './shared-policy.ts';

/** The largest cluster that has been simulated. */
const SUPPORTED_NODES = 50;

/** Warnings about the cluster that do not stop this node from serving its own shards. */
export function clusterWarnings(parts: {
  readonly cluster: Cluster;
  readonly engines: ReadonlyMap<string, EngineInstance>;
  readonly clock: ClusterClock;
  readonly policy: SharedPolicy | undefined;
}): StorageProblem[] {
  const { cluster, engines, clock, policy } = parts;
  const warnings: StorageProblem[] = [];
  for (const [node, shards] of shardsOnDownNodes(cluster))
    warnings.push({
      code: 'NODE_DOWN',
      where: `node ${node}`,
      detail: `${shards} ${shards === 1 ? 'shard waits' : 'shards wait'} for it: start it again. \`robust-server cluster status\` shows the data that only its disk has`,
    });
  for (const { id, impairment } of cluster.registered())
    if (impairment !== undefined && id !== cluster.node)
      warnings.push({ code: 'NODE_IMPAIRED', where: `node ${id}`, detail: IMPAIRMENTS[impairment] });
  for (const role of missingRoles(cluster, engines))
    warnings.push({
      code: 'ROLE_MISSING',
      where: 'cluster',
      detail: `no node with the role ${role} is up: start one, or let one join`,
    });
  const offMs = clock.skewMs();
  if (offMs !== undefined)
    warnings.push({
      code: 'CLOCKS_DIFFER',
      where: `node ${cluster.node}`,
      detail: `its clock is ${Math.round(Math.abs(offMs) / 1000)} s ${offMs < 0 ? 'behind' : 'ahead of'} the other nodes: synchronise it with NTP`,
    });
  if (policy?.isDifferent === true)
    warnings.push({
      code: 'RULES_DIFFER',
      where: `node ${cluster.node}`,
      detail:
        'topics follow the rules of the cluster, which differ from those in its configuration. `robust-server cluster rules` shows them, and --apply applies the rules of this node to all nodes',
    });
  return warnings;
}

export function nodeLimitWarnings(nodes: number, maxNodes: number = SUPPORTED_NODES): StorageProblem[] {
  if (nodes <= maxNodes) return [];
  const detail = `it has ${nodes} nodes, and the limit is ${maxNodes}. Remove nodes, or raise cluster.maxNodes`;
  return [{ code: 'TOO_MANY_NODES', where: 'cluster', detail }];
}

/** Why this node cannot serve. A disk that is full or broken is reported by its engine. */
export function localNodeProblems(node: number, health: NodeHealth): StorageProblem[] {
  const where = `node ${node}`;
  if (health.isStale)
    return [
      {
        code: 'NODE_IMPAIRED',
        where,
        detail:
          'it is cut off from Meta and sends clients to other nodes. Check the network and its MTU, and that the other nodes run',
      },
    ];
  if (health.isCutOff) return [{ code: 'NODE_IMPAIRED', where, detail: IMPAIRMENTS.network }];
  if (!health.hasSlowDisk) return [];
  return [
    {
      code: 'NODE_IMPAIRED',
      where,
      detail: "its journal disk hangs or is far slower than the other nodes'. Check the disk",
    },
  ];
}

const IMPAIRMENTS: Readonly<Record<Impairment, string>> = {
  disk: 'its journal disk is full, broken, hung or very slow, so other nodes serve its shards. Its /readyz says which',
  network:
    'it and other nodes do not reach each other on cluster.port, so other nodes serve its shards. Check the firewall, the MTU and cluster.advertised',
};

function missingRoles(cluster: Cluster, engines: ReadonlyMap<string, EngineInstance>): NodeRole[] {
  const hasJournal = [...engines.values()].some(
    ({ definition, capabilities }) => definition.name === 'journal' && capabilities.durability === 'quorum',
  );
  const needed: NodeRole[] = hasJournal ? ['broker', 'journal'] : ['broker'];
  const up = [cluster.traitsOf(cluster.node), ...cluster.living()];
  return needed.filter((role) => !up.some((node) => hasRole(node, role)));
}

/** Counts the shards owned by each node that is down. */
function shardsOnDownNodes(cluster: Cluster): Map<number, number> {
  const down = [...cluster.owned.nodes()].filter(
    (node) => cluster.stateOf(node) === 'down' && !cluster.isDisposable(node),
  );
  return new Map(down.map((node) => [node, cluster.owned.countOf(node)]));
}
