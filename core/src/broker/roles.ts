/** `meta`: a member of Meta; `broker`: owns shards and serves clients; `journal`: keeps replicas of the journal. */
export type NodeRole = 'meta' | 'broker' | 'journal';

export const NODE_ROLES: readonly NodeRole[] = ['meta', 'broker', 'journal'];

/** A node's roles and location, from its configuration. */
export interface NodeTraits {
  /** If absent, the node has all roles. */
  readonly roles?: readonly NodeRole[];
  /** Nodes of one zone may fail together. */
  readonly zone?: string;
  /** Nodes of one machine never share a segment's replicas. If absent, the node has a machine to itself. */
  readonly machine?: string;
  /**
   * The machine that a scheduler has chosen for this run. It is used only for warnings: the node's volume moves with
   * it, so sharing a machine for a while is no reason to drop its replicas.
   */
  readonly scheduledOn?: string;
  /** A broker that keeps no state, and is removed from the cluster when it stops. */
  readonly isDisposable?: boolean;
}

/**
 * Why a node that sends heartbeats cannot serve. `disk`: the disk of its replicas is full, broken, hung or very slow.
 * `network`: its connections to or from other nodes are broken.
 */
export type Impairment = 'disk' | 'network';

/** A node that has started at least once, and was not removed. A disposable broker counts only while it is up. */
export interface RegisteredNode extends NodeTraits {
  readonly id: number;
  readonly isUp: boolean;
  /** The node is about to be stopped and should get no new shards or replicas. */
  readonly isDraining: boolean;
  readonly impairment?: Impairment;
  /** @internal The node's next boot may hide its disk (decision 099). */
  readonly isUnconfirmed?: boolean;
}

export function hasRole({ roles }: NodeTraits, role: NodeRole): boolean {
  return roles?.includes(role) ?? true;
}

/** Whether the node lacks at least one role. */
export function isSplit(traits: NodeTraits): boolean {
  return NODE_ROLES.some((role) => !hasRole(traits, role));
}

/** The number of machines that the nodes run on, which is how many replicas of a segment they can store. */
export function countMachines(nodes: readonly Pick<NodeTraits, 'machine'>[]): number {
  return new Set(nodes.map(({ machine }, index) => machine ?? index)).size;
}

/** Picks the traits from a larger object. */
export function traitsOf({ roles, zone, machine, scheduledOn, isDisposable }: NodeTraits): NodeTraits {
  return {
    ...(roles !== undefined && { roles }),
    ...(zone !== undefined && { zone }),
    ...(machine !== undefined && { machine }),
    ...(scheduledOn !== undefined && { scheduledOn }),
    ...(isDisposable === true && { isDisposable }),
  };
}
