export interface Connectivity {
  readonly node: number;
  /** The nodes whose data port this node cannot reach. */
  readonly unreachable: readonly number[];
  readonly isBroker: boolean;
  readonly isImpaired: boolean;
}

/**
 * Returns the nodes to exclude so that all remaining nodes can reach each other in both directions. Every node computes
 * the same result from the same heartbeats. The result is empty unless more than half of the nodes remain, since moving
 * all shards to a minority would not help.
 */
export function cutOffNodes(nodes: readonly Connectivity[]): number[] {
  const isBroken = (a: Connectivity, b: Connectivity): boolean =>
    a.unreachable.includes(b.node) || b.unreachable.includes(a.node);
  const cutOff: number[] = [];
  for (let rest = nodes; 2 * rest.length > nodes.length; ) {
    const ranked = rest.map((one) => ({ ...one, broken: rest.filter((other) => isBroken(one, other)).length }));
    // exclude the node with the most broken links; on a tie, prefer an impaired node, then one that is not a broker
    const [worst] = ranked.sort(
      (a, b) =>
        b.broken - a.broken ||
        Number(b.isImpaired) - Number(a.isImpaired) ||
        Number(a.isBroker) - Number(b.isBroker) ||
        b.node - a.node,
    );
    if (worst === undefined || worst.broken === 0) return cutOff;
    cutOff.push(worst.node);
    rest = rest.filter(({ node }) => node !== worst.node);
  }
  return [];
}
