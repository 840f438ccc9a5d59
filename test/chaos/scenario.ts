import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from '@robustmq/core';
import type { ClusterNodes } from '../support/cluster-nodes.ts';
import type { Disks } from './disks.ts';
import type { Network } from './network.ts';
import type { Workload } from './workload.ts';

/** What only root can have. */
export interface Means {
  readonly network: Network;
  readonly disks: Disks;
}

export interface Stage extends Means {
  readonly nodes: ClusterNodes;
  readonly workload: Workload;
  readonly random: Random;
  /** Any node, drawn by the seed. */
  readonly victim: number;
}

/** It finds three healthy nodes under load, and leaves three that run. */
export interface Scenario {
  readonly what: string;
  readonly needs?: keyof Means;
  run(stage: Stage): Promise<void>;
}

export type Scenarios = Readonly<Record<string, Scenario>>;

export function pick<T>(random: Random, items: readonly T[]): T {
  const item = items[Math.floor(random.next() * items.length)];
  if (item === undefined) throw new Error('there is nothing to choose from');
  return item;
}

export function upTo(random: Random, ms: number): Promise<void> {
  return sleep(random.next() * ms);
}

/** While one node is in trouble, the others must serve all that outlives a node. */
export async function othersServe({ workload, random }: Stage): Promise<void> {
  await upTo(random, 2000);
  await workload.served('replicated');
}
