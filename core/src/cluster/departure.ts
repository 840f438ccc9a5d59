/** Computes the impact of stopping or removing a node on quorums and replicas, from Meta's current rows. */
import { countMachines, hasRole, type RegisteredNode } from '../broker/roles.ts';
import type { SegmentRow } from '../chain/chain.ts';
import type { SegmentReplicas } from '../engine.ts';
import { registeredNodes } from '../membership/cluster.ts';
import type { Random } from '../runtime/world.ts';
import { mayMove } from '../settings/tiers.ts';
import { localSegments } from './only-copies.ts';
import { describeQuorum, failuresTolerated, healthyOf, quorumsOf } from './quorums.ts';
import {
  byTopic,
  type CensusOptions,
  countSegments,
  replicatedSegments,
  type TopicSegments,
} from './replica-census.ts';

export interface DepartureOptions extends CensusOptions {
  readonly random: Random;
  /** The voting members of Meta. Empty with etcd. */
  voters(): Promise<readonly number[]>;
}

export interface DrainProgress {
  /** The node is being drained for removal, not for a restart. */
  readonly isDecommission: boolean;
  /** Shards that the node still has to hand over. */
  readonly shardsLeft: number;
  /**
   * Segments that other nodes still have to copy before the node can be stopped, or removed if it is being
   * decommissioned.
   */
  readonly segmentsLeft: number;
  /** The quorums that stopping the node would break. Waiting does not help: other nodes must start. */
  readonly risks: readonly string[];
  /** Everything stays available without the node, except topics on its own disk. */
  readonly canStop: boolean;
  /** Nothing is lost without the node, and every segment has its replicas on the other nodes. */
  readonly canRemove: boolean;
}

/**
 * The quorums that would have too few members without `node`. Other draining nodes count as stopped, since they may be
 * stopped at any moment.
 */
export async function quorumRisks(options: DepartureOptions, node: number): Promise<string[]> {
  return await risksAmong(options, node, await registeredNodes(options.meta));
}

export async function drainProgress(
  options: DepartureOptions,
  node: number,
  { isDecommission, shardsLeft }: Pick<DrainProgress, 'isDecommission' | 'shardsLeft'>,
): Promise<DrainProgress> {
  const nodes = await registeredNodes(options.meta);
  const risks = await risksAmong(options, node, nodes);
  const staying = remainingNodes(nodes, node);
  const maxReplicas = countMachines(nodes.filter((one) => staying.includes(one.id) && hasRole(one, 'journal')));
  const beforeStop = new Set<string>();
  const beforeRemoval = new Set<string>();
  for await (const segment of replicatedSegments(options)) {
    const { id, nodes: holders, minimum, writeQuorum = 0, wanted } = segment;
    if (!holders.includes(node)) continue;
    const others = countVerifiedReplicas(segment, staying);
    // a segment that is already lost does not depend on this node's uptime
    if (holders.length >= minimum && others < Math.max(minimum, writeQuorum)) beforeStop.add(id);
    const machines = countMachines(nodes.filter((one) => staying.includes(one.id) && holders.includes(one.id)));
    if (others < Math.max(minimum, writeQuorum) || Math.min(others, machines) < Math.min(wanted, maxReplicas))
      beforeRemoval.add(id);
  }
  const toStop = countSegments(await byTopic(options, beforeStop));
  const ownDisk = await segmentsOnlyOnNode(options, node);
  const toRemove =
    countSegments(await byTopic(options, beforeRemoval)) + ownDisk.filter(({ isMoving }) => isMoving).length;
  const canStop = shardsLeft === 0 && toStop === 0 && risks.length === 0;
  return {
    isDecommission,
    shardsLeft,
    segmentsLeft: isDecommission ? toRemove : toStop,
    risks,
    canStop,
    canRemove: canStop && toRemove === 0 && ownDisk.length === 0,
  };
}

/**
 * The segments that removing `node` would lose. Replicas on nodes that are down do not count, since those may never
 * return.
 * @param among if given, only these nodes' replicas count
 */
export async function lossesOfRemoval(
  options: DepartureOptions,
  node: number,
  among?: readonly number[],
): Promise<TopicSegments[]> {
  const up = (await registeredNodes(options.meta)).flatMap(({ id, isUp }) =>
    isUp && id !== node && among?.includes(id) !== false ? id : [],
  );
  const lost = new Set<string>();
  for await (const segment of replicatedSegments(options))
    if (segment.nodes.includes(node) && countVerifiedReplicas(segment, up) < segment.minimum) lost.add(segment.id);
  // segments that were only in the node's memory were already lost when it stopped
  for (const { id, isDurable } of await segmentsOnlyOnNode(options, node)) if (isDurable) lost.add(id);
  return await byTopic(options, lost);
}

interface OwnSegment {
  readonly id: string;
  readonly topic: string;
  readonly isDurable: boolean;
  /** The segment's topic was altered to use an engine that all nodes reach, and the segment will be moved there. */
  readonly isMoving: boolean;
}

/** The segments that only the node's own disk or memory has. */
export async function segmentsOnlyOnNode(options: DepartureOptions, node: number): Promise<OwnSegment[]> {
  const { engines, topics } = options;
  const capabilitiesOf = (instance: string) => engines.get(instance)?.capabilities;
  const byName = new Map([...topics()].map(({ name, settings }) => [name, settings]));
  const isMoving = (topic: string, row: SegmentRow): boolean => {
    const settings = byName.get(topic);
    if (settings === undefined || capabilitiesOf(settings.engine)?.placement !== 'cluster') return false;
    return mayMove(engines, settings, row, settings.engine);
  };
  const found: OwnSegment[] = [];
  for (const { topic, row, node: holder } of await localSegments(options))
    if (holder === node)
      found.push({
        id: row.id,
        topic,
        isDurable: capabilitiesOf(row.instance)?.durability !== 'none',
        isMoving: isMoving(topic, row),
      });
  return found;
}

async function risksAmong(
  options: DepartureOptions,
  node: number,
  nodes: readonly RegisteredNode[],
): Promise<string[]> {
  const { engines, topics, voters } = options;
  const staying = remainingNodes(nodes, node);
  const quorums = quorumsOf({ nodes, engines, topics: topics(), voters: await voters() });
  return [...quorums.cluster, ...quorums.topics]
    .filter((quorum) => quorum.members.includes(node) && failuresTolerated(quorum, staying) < 0)
    .map((quorum) => {
      const others = quorum.members.filter((member) => member !== node && !staying.includes(member));
      const reasons = others.map((other) => `node ${other} is ${conditionOf(nodes.find(({ id }) => id === other))}`);
      return [describeQuorum(quorum), ...reasons].join(', and ');
    });
}

function remainingNodes(nodes: readonly RegisteredNode[], leaving: number): number[] {
  return healthyOf(nodes.filter(({ id, isDraining }) => id !== leaving && !isDraining));
}

function conditionOf(node: RegisteredNode | undefined): string {
  if (node?.isUp !== true) return 'down';
  return node.isDraining ? 'draining' : `impaired (${node.impairment})`;
}

function countVerifiedReplicas({ nodes, unverified = [] }: SegmentReplicas, among: readonly number[]): number {
  return nodes.filter((node) => among.includes(node) && !unverified.includes(node)).length;
}
