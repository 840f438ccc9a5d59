import type { StorageProblem } from '../engine/status.ts';
import type { NodeRow } from '../membership/rows.ts';
import { Loop } from '../runtime/async/loop.ts';
import { isStorageError } from '../runtime/errors.ts';
import type { Logger, Metrics } from '../runtime/world.ts';
import type { DepartureOptions } from './departure.ts';
import { machineWarnings } from './machine-warnings.ts';
import { countSpareMembers, memberWarnings } from './member-warnings.ts';
import { namesOf } from './only-copies.ts';
import { describeQuorum, failuresTolerated, healthyOf, type Quorum, type QuorumOptions, quorumsOf } from './quorums.ts';
import { countSegments, estimateCensus, type ReplicaCensus } from './replica-census.ts';

const INTERVAL_MS = 2000;
/**
 * The interval between replica counts while some replicas are missing. Replicas are also counted whenever a node
 * changes its state.
 */
const DEGRADED_CENSUS_MS = 10_000;
/** The interval between replica counts while no replica is missing. */
const CENSUS_MS = 60_000;

export interface MonitorOptions extends DepartureOptions {
  readonly logger: Logger;
  readonly metrics: Metrics;
}

/** Caches the health of the whole cluster for this node's `/readyz` and metrics. */
export class ClusterMonitor {
  readonly #options: MonitorOptions;
  readonly #votersLoop: Loop;
  readonly #censusLoop: Loop;
  #voters: readonly number[] = [];
  #census: Omit<ReplicaCensus, 'unreplicated'> = { underReplicated: 0, offline: [], lost: [] };
  #censusDueAt = 0;

  constructor(options: MonitorOptions) {
    this.#options = options;
    const { clock, logger } = options;
    const loop = (name: string, round: () => Promise<void>): Loop =>
      new Loop({ name, intervalMs: INTERVAL_MS, clock, logger, round });
    this.#votersLoop = loop('voters', async () => {
      this.#voters = await options.voters().catch(() => this.#voters);
    });
    this.#censusLoop = loop('replica census', () => this.#countReplicas());
    this.#addMetrics();
    this.refresh();
  }

  /** Recomputes the health after an event that may have changed it. */
  refresh(): void {
    this.#censusDueAt = Number.NEGATIVE_INFINITY;
    this.#votersLoop.run();
    this.#censusLoop.run();
  }

  warnings(): StorageProblem[] {
    const { offline, lost } = this.#census;
    const warnings = machineWarnings(this.#quorumOptions());
    const nodes = this.#options.cluster.registered();
    const healthy = healthyOf(nodes);
    // a role that no node has is reported as ROLE_MISSING
    const isAtRisk = (quorum: Quorum): boolean => quorum.members.length > 0 && failuresTolerated(quorum, healthy) <= 0;
    const quorumAtRisk = nodes.length > 1 ? this.#quorums().find(isAtRisk) : undefined;
    if (quorumAtRisk !== undefined) {
      const missing = quorumAtRisk.members.filter((node) => !healthy.includes(node));
      const advice = missing.length > 0 ? `Start or repair node ${missing.join(', ')}` : 'Let more nodes join';
      warnings.push({
        code: 'NO_REDUNDANCY',
        where: 'cluster',
        detail: `it cannot tolerate another failure: ${describeQuorum(quorumAtRisk)}. ${advice}`,
      });
    }
    if (offline.length > 0)
      warnings.push({
        code: 'NODE_DOWN',
        where: 'cluster',
        detail: `${countSegments(offline)} segments of ${namesOf(offline)} have too few replicas on running nodes. Start the nodes that are down`,
      });
    if (lost.length > 0)
      warnings.push({
        code: 'SEGMENT_LOST',
        where: 'cluster',
        detail: `${countSegments(lost)} segments of ${namesOf(lost)} were on disks that were wiped or removed. Put an old disk back, or give them up: robust-server topic recover TOPIC --accept-loss`,
      });
    return [...warnings, ...memberWarnings(this.#options.cluster, this.#voters)];
  }

  async close(): Promise<void> {
    await Promise.all([this.#votersLoop.stop(), this.#censusLoop.stop()]);
  }

  #quorums(): Quorum[] {
    return quorumsOf(this.#quorumOptions()).cluster;
  }

  #quorumOptions(): QuorumOptions {
    const { cluster, engines, topics } = this.#options;
    return { nodes: cluster.registered(), voters: this.#voters, engines, topics: topics() };
  }

  async #countReplicas(): Promise<void> {
    const { cluster, clock } = this.#options;
    const now = clock.monotonic();
    if (now < this.#censusDueAt) return;
    this.#censusDueAt = now + DEGRADED_CENSUS_MS;
    try {
      this.#census = await estimateCensus(this.#options, cluster.registered());
    } catch (error) {
      // a broker asks other nodes, which may be starting or stopping: keep the last count until the next attempt
      if (isStorageError(error, 'NODE_DOWN', 'TIMEOUT', 'CLOSED')) return;
      throw error;
    }
    const wasRefreshed = this.#censusDueAt < now;
    if (this.#census.underReplicated === 0 && !wasRefreshed) this.#censusDueAt = now + CENSUS_MS;
  }

  #addMetrics(): void {
    const { cluster, metrics, topics } = this.#options;
    const up = () => cluster.registered().filter(({ isUp }) => isUp);
    metrics.gauge('robust_cluster_nodes_up', 'Nodes that send heartbeats', () => up().length);
    metrics.gauge(
      'robust_cluster_brokers_up',
      'Nodes with the role broker that send heartbeats',
      () => cluster.upBrokers().length,
    );
    metrics.gauge(
      'robust_cluster_nodes_expected',
      'Nodes that have joined the cluster and were not removed',
      () => cluster.registered().length,
    );
    metrics.gauge(
      'robust_cluster_nodes_impaired',
      'Nodes that send heartbeats but cannot serve, because of their disk or network',
      () => up().filter(({ impairment }) => impairment !== undefined).length,
    );
    metrics.gauge(
      'robust_cluster_spare_members',
      'Running members of Meta that can take the vote of a dead voter',
      () => countSpareMembers(cluster, this.#voters),
    );
    const count = (matches: (row: NodeRow) => boolean) => () =>
      [...cluster.nodes()].filter(([, row]) => matches(row)).length;
    metrics.gauge(
      'robust_cluster_blocked_rejoins',
      'Members that have returned with an empty disk, and cannot be replaced without losing records',
      count(({ segmentsAtRisk }) => segmentsAtRisk !== undefined),
    );
    metrics.gauge(
      'robust_cluster_nodes_restoring',
      'New nodes that are taking over the replicas and the vote of a removed node',
      count(({ restoring }) => restoring === true),
    );
    metrics.gauge(
      'robust_cluster_unconfirmed_members',
      'Members that have rejoined with an empty disk, and wait for `cluster confirm`',
      () => cluster.unconfirmed.length,
    );
    metrics.gauge('robust_cluster_tolerated_failures', 'How many more nodes may fail before the cluster stops', () => {
      const healthy = healthyOf(cluster.registered());
      return Math.max(0, Math.min(...this.#quorums().map((quorum) => failuresTolerated(quorum, healthy))));
    });
    metrics.gauge('robust_cluster_ownerless_shards', 'Shards without an owner that is up', () => {
      const served = cluster.upBrokers().map(({ node }) => cluster.owned.shardsOf(node));
      let count = 0;
      for (const { id, shards } of topics())
        count += Math.max(0, shards - served.reduce((sum, owned) => sum + (owned.get(id)?.size ?? 0), 0));
      return count;
    });
    metrics.gauge(
      'robust_cluster_under_replicated_segments',
      'Journal segments with fewer replicas on running nodes than they should have',
      () => this.#census.underReplicated,
    );
    metrics.gauge(
      'robust_cluster_unavailable_segments',
      'Journal segments with too few replicas on running nodes to be read',
      () => countSegments([...this.#census.offline, ...this.#census.lost]),
    );
  }
}
