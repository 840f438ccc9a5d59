import type { SecureContextOptions } from 'node:tls';
import { loadTlsFiles } from '@robustmq/broker-common/internal/net';
import { type Clock, type Logger, type Random, RobustError } from '@robustmq/core';
import { hasRole, NODE_ROLES } from '@robustmq/core/internal/broker';
import type { Config } from '@robustmq/core/internal/config';
import { type Bootstrap, type LevelMeta, openEtcdMeta, openLevelMeta, openRaftMeta } from '@robustmq/meta';
import type { DataDirectory } from './data-directory.ts';
import { configuredNodeId } from './set-aside.ts';
import { usesRaft } from './uses-raft.ts';

export interface MetaDependencies {
  readonly data: Pick<DataDirectory, 'metaDir' | 'raftDir'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly signal?: AbortSignal;
  /**
   * Called while Meta is still opening, if that can take long, with an object for checking its health in the meantime.
   */
  readonly opening?: (meta: Pick<LevelMeta, 'health'>) => void;
  /** Makes the node a member of a cluster, if it is not one yet. */
  readonly begin?: Bootstrap | undefined;
  /** See `RaftMetaOptions.setAside`. */
  readonly setAside?: (id: number) => Promise<void>;
}

/**
 * Opens the metadata store configured in `meta`, including the node's cluster membership if it has one.
 * @throws as `openLevelMeta`, `openRaftMeta`, `openEtcdMeta`
 */
export async function openMeta(config: Config, world: MetaDependencies): Promise<LevelMeta> {
  const { meta, node, cluster, roles = NODE_ROLES } = config;
  const { data, begin, ...rest } = world;
  if (meta.use === 'etcd') {
    if (begin === undefined) return openEtcdMeta({ ...meta, ...rest });
    throw new RobustError('USAGE', 'a node whose metadata is in etcd cannot create or join a Raft cluster', {
      hint: 'Omit --cluster and --join: nodes that share an etcd form a cluster. Or set meta.use to raft',
    });
  }
  const { host, port, advertised, addrs = [], tokenFile, seeds } = meta;
  if (!(await usesRaft(config, data.raftDir, begin))) {
    if (hasRole(config, 'meta') && hasRole(config, 'broker')) return openLevelMeta({ ...rest, dir: data.metaDir });
    throw new RobustError('ROLES_INVALID', `a node with the roles [${roles.join(', ')}] cannot run alone`, {
      hint: 'Omit roles, or make the node part of a cluster: set meta.addrs, or use robust-server cluster init or cluster join HOST:PORT',
    });
  }
  const { tls } = cluster;
  let renewed: SecureContextOptions | undefined;
  let useTls: ((now: SecureContextOptions) => void) | undefined;
  const changed = (now: SecureContextOptions): void => {
    renewed = now;
    useTls?.(now);
  };
  const files = tls && loadTlsFiles(tls, 'cluster.tls');
  const unwatch = files?.watch({ ...rest, changed });
  const renewable = (use: (now: SecureContextOptions) => void): void => {
    useTls = use;
    // the certificates may have been renewed while the node waited for its cluster
    if (renewed !== undefined) use(renewed);
  };
  const opened = await openRaftMeta({
    ...rest,
    host,
    port,
    advertised,
    addrs,
    tokenFile,
    seeds,
    begin,
    roles,
    renewable,
    dir: data.raftDir,
    alone: data.metaDir,
    nodeId: configuredNodeId(config),
    isDisposable: node.disposable === true,
    restoreCheck: node.restoreCheck,
    replaceAfterMs: meta.replaceAfterMs,
    ...(files && { tls: files.context }),
  }).catch((error: unknown) => {
    unwatch?.();
    throw error;
  });
  if (unwatch === undefined) return opened;
  const close = opened.close.bind(opened);
  opened.close = () => {
    unwatch();
    return close();
  };
  return opened;
}
