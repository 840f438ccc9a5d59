/** A group of nodes, enough of which must be running for the cluster to serve. */

import { countMachines, hasRole, type RegisteredNode } from '../broker/roles.ts';
import type { EngineInstance } from '../engine/instance.ts';
import type { Topic } from '../topic.ts';

export interface Quorum {
  /** What needs the quorum, worded as the subject of a sentence. */
  readonly what: string;
  /** The plural noun for the members in messages, such as `voters`. */
  readonly kind: string;
  readonly members: readonly number[];
  readonly needed: number;
  /** How many of these members count towards `needed`. If absent, all do. */
  count?(members: readonly number[]): number;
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
  const count = (members: readonly number[]): number => countMachines(nodes.filter(({ id }) => members.includes(id)));
  const journal = { kind: 'journal nodes', members: withRole('journal'), count };
  const machines = count(journal.members);
  const byEngine = new Map<string, Quorum>();
  const bySize = new Map<number, Quorum>();
  for (const { name, settings } of topics) {
    const replication = engines.get(settings.engine)?.engine.replication;
    if (replication === undefined) continue;
    const usual = replication.writeQuorum({}, machines);
    const needed = replication.writeQuorum(settings.engineSettings, machines);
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
export function failuresTolerated({ members, needed, count }: Quorum, running: readonly number[]): number {
  const present = members.filter((node) => running.includes(node));
  return (count?.(present) ?? present.length) - needed;
}

export function describeQuorum({ what, kind, members, needed, count }: Quorum): string {
  const apart = needed > 1 && count !== undefined && count(members) < members.length ? ' on different machines' : '';
  return `${what} needs ${needed} of the ${kind} ${members.join(', ')}${apart}`;
}

/** The nodes that are up and can serve. */
export function healthyOf(nodes: readonly RegisteredNode[]): number[] {
  return nodes.filter(isHealthy).map(({ id }) => id);
}

export function isHealthy({ isUp, impairment }: RegisteredNode): boolean {
  return isUp && impairment === undefined;
}
