/**
 * The commands that drain and remove a node. Neither loses data or stops the cluster unless the operator accepts that.
 */
import { removeDisposable } from '../membership/disposable-rows.ts';
import { NODES, type NodeRow, nodeCodec } from '../membership/rows.ts';
import { RobustError, StorageError } from '../runtime/errors.ts';
import { type DepartureOptions, lossesOfRemoval, quorumRisks, segmentsOnlyOnNode } from './departure.ts';
import { namesOf } from './only-copies.ts';
import { countSegments, type TopicSegments } from './replica-census.ts';

const SEE_STATUS = '`robust-server cluster status` shows the nodes';
/** Maximum number of topics, and of shards per topic, that an error message lists. */
const MAX_LISTED = 20;

/** Implements `ClusterOperator.drain`. */
export async function drainNode(
  options: DepartureOptions,
  node: number,
  { force = false, decommission = false }: { readonly force?: boolean; readonly decommission?: boolean },
): Promise<void> {
  requireRunning(node, await rowOf(options, node));
  if (!force) {
    await refuseQuorumLoss(options, node);
    await refuseOnlyCopies(options, node, decommission);
  }
  await options.cluster.changeNode(node, (row) => ({
    ...requireRunning(node, row),
    draining: true,
    ...(decommission && { decommissioning: true }),
  }));
}

export function undrainNode({ cluster }: DepartureOptions, node: number): Promise<void> {
  return cluster.changeNode(node, (row) => {
    const { draining, decommissioning, ...rest } = row?.decommissioning === true ? row : requireRunning(node, row);
    return rest;
  });
}

/** Implements `ClusterOperator.remove`. */
export async function removeNode(
  options: DepartureOptions,
  node: number,
  { acceptDataLoss = false }: { readonly acceptDataLoss?: boolean },
): Promise<void> {
  const checked = requireStopped(node, await rowOf(options, node));
  if (checked.state === 'removed') return;
  if (checked.isDisposable === true) {
    // if its state has just changed, check again
    if (!(await removeDisposable(options, node, ({ state }) => state === 'down'))) await removeNode(options, node, {});
    return;
  }
  const losses = acceptDataLoss ? [] : await lossesOfRemoval(options, node);
  if (losses.length > 0)
    throw new RobustError(
      'DATA_AT_RISK',
      `removing node ${node} would lose ${countSegments(losses)} segments that no running node has in full: ${describeLosses(losses)}`,
      {
        hint: `Start the nodes that are down, then: robust-server cluster drain ${node} --decommission. If its disk is gone for good, abandon these records with --accept-data-loss`,
      },
    );
  await options.cluster.changeNode(node, (row) => {
    if (requireStopped(node, row).session !== checked.session)
      throw new StorageError('INVALID_ARGUMENT', `node ${node} was restarted in the meantime`, {
        hint: 'Make sure that nothing restarts it, then repeat the command',
      });
    return { session: checked.session, state: 'removed' };
  });
}

async function refuseOnlyCopies(options: DepartureOptions, node: number, decommission: boolean): Promise<void> {
  // a decommission waits for segments that are moving to another engine
  const only = (await segmentsOnlyOnNode(options, node)).filter(({ isMoving }) => !(decommission && isMoving));
  if (only.length === 0) return;
  const effect = decommission
    ? 'They are lost when it is removed'
    : 'They cannot be read or written while it is stopped';
  throw new RobustError('ONLY_COPY', `node ${node} has the only copy of records of ${namesOf(only)}`, {
    hint: `${effect}. Move the topics to an engine that all nodes reach (robust-server topic alter TOPIC --engine INSTANCE), or accept that with --force`,
  });
}

async function refuseQuorumLoss(options: DepartureOptions, node: number): Promise<void> {
  const risks = await quorumRisks(options, node);
  if (risks.length > 0)
    throw new RobustError('QUORUM_AT_RISK', `node ${node} cannot be stopped without an outage: ${risks.join('; ')}`, {
      hint: 'Start or repair the other nodes, undo their drain, or let more nodes join. --force only moves its shards',
    });
}

async function rowOf({ meta }: DepartureOptions, node: number): Promise<NodeRow | undefined> {
  const found = await meta.get(`${NODES}${node}`);
  return found && nodeCodec.decode(found.value, found.key);
}

function requireStopped(node: number, row: NodeRow | undefined): NodeRow {
  if (row === undefined)
    throw new StorageError('INVALID_ARGUMENT', `there is no node ${node} in this cluster`, { hint: SEE_STATUS });
  if (row.state === 'up')
    throw new StorageError('INVALID_ARGUMENT', `node ${node} is up`, {
      hint: 'Stop it first, and make sure that nothing restarts it',
    });
  return row;
}

function requireRunning(node: number, row: NodeRow | undefined): NodeRow {
  if (row?.state === 'up') return row;
  const hint =
    row?.state === 'down' ? `Node ${node} is down: start it first. A drain for a restart ends by itself` : SEE_STATUS;
  throw new StorageError('INVALID_ARGUMENT', `no node ${node} is up in this cluster`, { hint });
}

function describeLosses(losses: readonly TopicSegments[]): string {
  const topics = losses.map(
    ({ topic, shards }) => `${topic} (${shards.length === 1 ? 'shard' : 'shards'} ${truncatedList(shards)})`,
  );
  return truncatedList(topics);
}

function truncatedList(items: readonly (string | number)[]): string {
  return `${items.slice(0, MAX_LISTED).join(', ')}${items.length > MAX_LISTED ? ` and ${items.length - MAX_LISTED} more` : ''}`;
}
