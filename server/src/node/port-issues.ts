/** Ports that would be unsafe, for reasons that the configuration alone does not show. */
import type { Listener } from '@robustmq/core';
import type { Config, ConfigIssue } from '@robustmq/core/internal/config';
import { isLoopback } from '@robustmq/core/internal/runtime';
import { type ClientPort, clientPorts } from '@robustmq/core/internal/settings';
import type { Bootstrap } from '@robustmq/meta';
import { raftDirOf } from './data-directory.ts';
import { issueAt } from './issue-at.ts';
import { usesRaft } from './uses-raft.ts';

/** The ports for other nodes that would send the cluster's secret or its records over the network in clear. */
export async function plaintextNodePorts(config: Config, begin?: Bootstrap): Promise<ConfigIssue[]> {
  if (config.cluster.tls !== undefined || !(await isInCluster(config, begin))) return [];
  const sections = config.meta.use === 'etcd' ? (['cluster'] as const) : (['cluster', 'meta'] as const);
  return sections
    .filter((section) => !isLoopback(config[section].host) && config[section].insecure !== true)
    .map((section) =>
      issueAt(
        config,
        [section, 'host'],
        `without TLS, anyone on the network path could read ${section === 'meta' ? "password hashes and the cluster's secret" : 'all records'}`,
        `Set cluster.tls on all nodes. Or, on a private network, add \`insecure: true\` to ${section}`,
      ),
    );
}

/** Outside a cluster, another node could bind a shared port and take some of the clients. */
export async function sharedPortsWithoutCluster(config: Config, begin?: Bootstrap): Promise<ConfigIssue[]> {
  const shared = clientPorts(config).filter(({ reusePort }) => reusePort === true);
  if (shared.length === 0 || (await isInCluster(config, begin))) return [];
  const hint = 'Remove reusePort, or start the node with --cluster or --join';
  return shared.map(({ path }) => issueAt(config, [...path, 'reusePort'], 'this node is not in a cluster', hint));
}

/** The ports that a plug-in has opened. `insecure` stands beside the setting that each of them names. */
export function plugInPorts({ name, config }: Config['brokers'][number], open: readonly Listener[]): ClientPort[] {
  return open.map(({ host, setting, knowsClients }) => {
    const at = /\.listeners\.(\d+)\.port$/.exec(setting)?.[1];
    const own = at !== undefined && Array.isArray(config.listeners) ? config.listeners[Number(at)] : config;
    return {
      path: own === config ? ['brokers', name] : ['brokers', name, 'listeners', Number(at)],
      host,
      proxyProtocol: own?.proxyProtocol,
      insecure: own?.insecure === true || knowsClients === true,
    };
  });
}

async function isInCluster(config: Config, begin: Bootstrap | undefined): Promise<boolean> {
  return config.meta.use === 'etcd' || usesRaft(config, raftDirOf(config.data), begin);
}
