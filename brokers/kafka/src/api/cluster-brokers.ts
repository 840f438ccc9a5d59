import { isWildcardHost } from '@robustmq/broker-common/internal/net';
import type { StorageAdapter } from '@robustmq/core';
import type { Endpoint } from '../services.ts';
import type { RequestContext } from './api.ts';

interface KnownBroker extends Endpoint {
  readonly nodeId: number;
  readonly rack: string | null;
}

/** The listener at which nodes reach each other. */
const CLUSTER_LISTENER = 'cluster.port';

/** The nodes that this client can connect to, starting with this one. */
export function clusterBrokers({ services, endpoint, listener = '' }: RequestContext): KnownBroker[] {
  const { node, storage } = services;
  const nodes = storage.placement.nodes();
  const others = nodes.flatMap(({ id, listeners, zone }) => {
    const remote = listeners[listener];
    if (id === node.id || remote === undefined) return [];
    // A client would take 0.0.0.0 to mean its own machine, so look for a specific host. A node that has only wildcard
    // addresses must be on this machine, because its peers could not reach it otherwise.
    const named = [remote, listeners[CLUSTER_LISTENER]].find((one) => one !== undefined && !isWildcardHost(one.host));
    return [{ nodeId: id, host: (named ?? endpoint).host, port: remote.port, rack: zone ?? null }];
  });
  return [{ nodeId: node.id, ...endpoint, rack: nodes.find(({ id }) => id === node.id)?.zone ?? null }, ...others];
}

/** The zone of each node that is up and has one. */
export function nodeZones(storage: StorageAdapter): Map<number, string> {
  const zones = new Map<number, string>();
  for (const { id, zone } of storage.placement.nodes()) if (zone !== undefined) zones.set(id, zone);
  return zones;
}
