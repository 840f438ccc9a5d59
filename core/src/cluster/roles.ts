/** `meta`: a member of Meta; `broker`: owns shards and serves clients; `journal`: keeps replicas of the journal. */
export type NodeRole = 'meta' | 'broker' | 'journal';

export const NODE_ROLES: readonly NodeRole[] = ['meta', 'broker', 'journal'];

/** A node's roles and location, from its configuration. */
export interface NodeTraits {
  /** If absent, the node has all roles. */
  readonly roles?: readonly NodeRole[];
  /** Nodes of one zone may fail together. */
  readonly zone?: string;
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
}

export function hasRole({ roles }: NodeTraits, role: NodeRole): boolean {
  return roles?.includes(role) ?? true;
}

/** Whether the node lacks at least one role. */
export function isSplit(traits: NodeTraits): boolean {
  return NODE_ROLES.some((role) => !hasRole(traits, role));
}

/** Picks the traits from a larger object. */
export function traitsOf({ roles, zone, isDisposable }: NodeTraits): NodeTraits {
  return {
    ...(roles !== undefined && { roles }),
    ...(zone !== undefined && { zone }),
    ...(isDisposable === true && { isDisposable }),
  };
}
