import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '@robustmq/core';
import type { ClusterNodes } from '../../support/cluster-nodes.ts';
import type { Disks } from './disks.ts';
import type { Network } from './network.ts';
import type { SystemCalls } from './system-calls.ts';
import type { Workload } from './workload.ts';

/** Service must resume this soon after a node fails partially. */
export const RECOVERY_LIMIT_MS = 10_000;
/**
 * Long enough for a fault to stall clients, if it does so at all. If they stall, the fault is kept in place until they
 * recover.
 */
const MIN_FAULT_MS = 6000;

let probeTopics = 0;

/** Fault injectors that require root. */
export interface FaultInjectors {
  readonly network: Network;
  readonly disks: Disks;
  readonly systemCalls: SystemCalls;
}

export interface ScenarioContext extends FaultInjectors {
  readonly nodes: ClusterNodes;
  readonly workload: Workload;
  readonly random: Random;
  /** A node chosen by the seed. */
  readonly victim: number;
  /** Prints how long `work` took, and fails the scenario if that exceeds `limitMs` or {@link RECOVERY_LIMIT_MS}. */
  recovers(what: string, work: Promise<unknown>, limitMs?: number): Promise<void>;
}

/**
 * A scenario starts with three healthy nodes under load, and must leave three running. It returns as soon as its fault
 * has ended, because the run then times the return of service.
 */
export interface Scenario {
  readonly what: string;
  readonly needs?: keyof FaultInjectors;
  /** The scenario fails if an outage is longer. */
  readonly maxOutageMs?: number;
  run(stage: ScenarioContext): Promise<void>;
}

export type Scenarios = Readonly<Record<string, Scenario>>;

export function pick<T>(random: Random, items: readonly T[]): T {
  const item = items[Math.floor(random.next() * items.length)];
  if (item === undefined) throw new Error('there is nothing to choose from');
  return item;
}

export function sleepUpTo(random: Random, ms: number): Promise<void> {
  return sleep(random.next() * ms);
}

/** While one node has a fault, the others must serve all replicated topics. */
export async function expectOthersServe({ workload, random }: ScenarioContext): Promise<void> {
  await sleepUpTo(random, 2000);
  await workload.waitUntilServed('replicated');
  await workload.waitUntilDelivered('replicated');
}

/** Like {@link expectOthersServe}, for a fault that may take some seconds to affect clients. */
export async function expectOthersKeepServing({ workload }: ScenarioContext): Promise<void> {
  await sleep(MIN_FAULT_MS);
  await workload.waitUntilServed('replicated');
  await workload.waitUntilDelivered('replicated');
}

/** Runs `meanwhile` with a temporary journal topic that has no load, and whose only shard is on node `id`. */
export async function withTopicOn(
  { nodes }: ScenarioContext,
  id: number,
  meanwhile: (topic: string) => Promise<unknown>,
): Promise<void> {
  const name = `probe-${++probeTopics}`;
  await nodes.admin(id, 'POST', 'topics', { name, settings: { shards: 1, engine: 'journal' } });
  await nodes.move(name, 0, id);
  await meanwhile(name);
  await nodes.admin(nodes.others(id)[0] ?? id, 'DELETE', `topics/${name}`);
}
