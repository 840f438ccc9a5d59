/** Which segments of replicating engines lack replicas, read from Meta's current rows. */

import { countMachines, hasRole, type RegisteredNode } from '../broker/roles.ts';
import type { SegmentCensus, SegmentConfigs, SegmentReplicas } from '../engine.ts';
import { Pace } from '../runtime/async/pace.ts';
import { isStorageError } from '../runtime/errors.ts';
import { findSegments } from './find-segments.ts';
import type { ScanOptions } from './only-copies.ts';

export interface CensusOptions extends ScanOptions {
  configs(instance: string): SegmentConfigs;
}

/** Segments of one topic. */
export interface TopicSegments {
  readonly topic: string;
  readonly shards: readonly number[];
  readonly segments: number;
}

export interface ReplicaCensus {
  /** Segments that have fewer replicas on running nodes than they should have. A machine counts once. */
  readonly underReplicated: number;
  /** Segments that cannot be read until a node that is down returns. */
  readonly offline: readonly TopicSegments[];
  /** Segments whose replicas were on disks that were wiped or removed. */
  readonly lost: readonly TopicSegments[];
  /** Segments of topics that are configured with a single replica. */
  readonly unreplicated: readonly TopicSegments[];
}

export async function takeCensus(options: CensusOptions, nodes: readonly RegisteredNode[]): Promise<ReplicaCensus> {
  const maxReplicas = countMachines(nodes.filter((node) => hasRole(node, 'journal')));
  const up = new Map(nodes.flatMap((node) => (node.isUp ? [[node.id, node]] : [])));
  const offline = new Set<string>();
  const lost = new Set<string>();
  const unreplicated = new Set<string>();
  let underReplicated = 0;
  for await (const { id, nodes: holders, minimum, wanted } of replicatedSegments(options)) {
    const running = holders.flatMap((node) => up.get(node) ?? []);
    if (countMachines(running) < Math.min(wanted, maxReplicas)) underReplicated++;
    if (running.length < minimum) (holders.length < minimum ? lost : offline).add(id);
    if (wanted === 1 && running.length === 1) unreplicated.add(id);
  }
  return {
    underReplicated,
    offline: await byTopic(options, offline),
    lost: await byTopic(options, lost),
    unreplicated: await byTopic(options, unreplicated),
  };
}

/** Like {@link takeCensus}, but uses the engines' own summaries, which may lag by seconds. */
export async function estimateCensus(
  options: CensusOptions,
  nodes: readonly RegisteredNode[],
): Promise<Omit<ReplicaCensus, 'unreplicated'>> {
  const summaries = await summariesOf(options, nodes);
  if (summaries === undefined) return await takeCensus(options, nodes);
  return {
    underReplicated: countUnderReplicated(summaries),
    offline: await byTopic(options, new Set(summaries.flatMap(({ offline }) => offline))),
    lost: await byTopic(options, new Set(summaries.flatMap(({ lost }) => lost))),
  };
}

/**
 * The census for `cluster status`. It uses the engines' summaries, unless they are incomplete or report unreadable
 * segments: an operator acts on those, so they are read from Meta's current rows.
 */
export async function statusCensus(options: CensusOptions, nodes: readonly RegisteredNode[]): Promise<ReplicaCensus> {
  const summaries = await summariesOf(options, nodes).catch((error: unknown) => {
    // a broker asks other nodes, which may be starting or stopping, and an engine may not have loaded its rows yet
    if (!isStorageError(error, 'NODE_DOWN', 'TIMEOUT', 'CLOSED', 'META_UNAVAILABLE')) throw error;
    return undefined;
  });
  const isSufficient = ({ offline, lost, unreplicated }: SegmentCensus): boolean =>
    offline.length === 0 && lost.length === 0 && unreplicated !== undefined;
  if (summaries === undefined || !summaries.every(isSufficient)) return await takeCensus(options, nodes);
  const unreplicated = await byTopic(options, new Set(summaries.flatMap((summary) => summary.unreplicated ?? [])));
  return { underReplicated: countUnderReplicated(summaries), offline: [], lost: [], unreplicated };
}

/** @returns `undefined` if a replicating engine has no summary */
async function summariesOf(
  options: CensusOptions,
  nodes: readonly RegisteredNode[],
): Promise<SegmentCensus[] | undefined> {
  const summaries: SegmentCensus[] = [];
  for (const { name, engine } of options.engines.values()) {
    if (engine.replication === undefined) continue;
    const summary = await engine.replication.census?.(options.configs(name), nodes);
    if (summary === undefined) return undefined;
    summaries.push(summary);
  }
  return summaries;
}

function countUnderReplicated(summaries: readonly SegmentCensus[]): number {
  return summaries.reduce((sum, { underReplicated }) => sum + underReplicated, 0);
}

export async function* replicatedSegments({ engines, clock, configs }: CensusOptions): AsyncGenerator<SegmentReplicas> {
  const pace = new Pace(clock);
  for (const { name, engine } of engines.values())
    for await (const segment of engine.replication?.segments(configs(name)) ?? []) {
      yield segment;
      await pace.step();
    }
}

/** Groups segments by topic. Omits segments that no shard uses, such as those awaiting deletion. */
export async function byTopic(options: ScanOptions, ids: ReadonlySet<string>): Promise<TopicSegments[]> {
  if (ids.size === 0) return [];
  const found = new Map<string, number[]>();
  for (const { topic, shard } of await findSegments(options, ids)) {
    const shards = found.get(topic) ?? [];
    found.set(topic, shards);
    shards.push(shard);
  }
  return [...found].map(([topic, shards]) => ({
    topic,
    shards: [...new Set(shards)].sort((a, b) => a - b),
    segments: shards.length,
  }));
}

export function countSegments(found: readonly TopicSegments[]): number {
  return found.reduce((sum, { segments }) => sum + segments, 0);
}
