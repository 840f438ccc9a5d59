/** A group of nodes, enough of which must be running for the cluster to serve. */
import type { Topic } from '../adapter.ts';
import type { EngineInstance } from '../storage-options.ts';

import { hasRole, type RegisteredNode } from './roles.ts';

export interface Quorum {
  /** What needs the quorum, worded as the subject of a sentence. */
  readonly what: string;
  /** The plural noun for the members in messages, such as `voters`. */
  readonly kind: string;
  readonly members: readonly number[];
  readonly needed: number;
}

export interface QuorumOptions {
  readonly nodes: readonly RegisteredNode[];
  /** Meta's voting members. Empty with etcd. */
  readonly voters: readonly number[];
  readonly engines: ReadonlyMap<string, EngineInstance>;
  readonly topics: Iterable<Topic>;
}

/**
 * @returns `cluster`: the quorums without which all service stops. `topics`: the quorums of topics that override their
 * engine's default write quorum, one per size
 */
export function quorumsOf({ nodes, voters, engines, topics }: QuorumOptions): Record<'cluster' | 'topics', Quorum[]> {
  const withRole = (role: 'broker' | 'journal'): number[] =>
    nodes.flatMap((node) => (hasRole(node, role) ? node.id : []));
  const journal = { kind: 'journal nodes', members: withRole('journal') };
  const byEngine = new Map<string, Quorum>();
  const bySize = new Map<number, Quorum>();
  for (const { name, settings } of topics) {
    const replication = engines.get(settings.engine)?.engine.replication;
    if (replication === undefined) continue;
    const usual = replication.writeQuorum({}, journal.members.length);
    const needed = replication.writeQuorum(settings.engineSettings, journal.members.length);
    if (needed >= usual)
      byEngine.set(settings.engine, { ...journal, what: `engine ${settings.engine}`, needed: usual });
    if (needed !== usual && !bySize.has(needed)) bySize.set(needed, { ...journal, what: `topic ${name}`, needed });
  }
  const meta = { what: 'Meta', kind: 'voters', members: voters, needed: Math.floor(voters.length / 2) + 1 };
  const brokers = { what: 'serving clients', kind: 'brokers', members: withRole('broker'), needed: 1 };
  return {
    cluster: [...(voters.length > 0 ? [meta] : []), ...byEngine.values(), brokers],
    topics: [...bySize.values()],
  };
}

/**
 * How many more of the quorum's members may fail, counting only the nodes in `running`. Negative if it already has too
 * few.
 */
export function failuresTolerated({ members, needed }: Quorum, running: readonly number[]): number {
  return members.filter((node) => running.includes(node)).length - needed;
}

export function describeQuorum({ what, kind, members, needed }: Quorum): string {
  return `${what} needs ${needed} of the ${kind} ${members.join(', ')}`;
}

/** The nodes that are up and can serve. */
export function healthyOf(nodes: readonly RegisteredNode[]): number[] {
  return nodes.flatMap(({ id, isUp, impairment }) => (isUp && impairment === undefined ? id : []));
}
