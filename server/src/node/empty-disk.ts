import { readTlsFiles } from '@robustmq/broker-common/internal/net';
import { RobustError } from '@robustmq/core';
import type { Config } from '@robustmq/core/internal/config';
import { isRaftMember } from '@robustmq/meta';
import { refuseFormerCluster } from '@robustmq/meta/internal';
import { hasFiles, leftoverClusterDataError } from './data-directory.ts';
import { isJournal } from './journal.ts';
import type { MetaDependencies } from './open-meta.ts';
import { pendingSetAsides } from './set-aside.ts';

/**
 * A node without metadata may be a member that has lost its disk. If it created a cluster or ran alone, it would
 * acknowledge records that its cluster never sees. With `cluster init` or `meta.addrs`, `openRaftMeta` looks for
 * running members.
 * @throws CLUSTER_EXISTS, DATA_FOREIGN, NOT_A_MEMBER
 */
export async function refuseSecondCluster(config: Config, world: MetaDependencies): Promise<void> {
  const { meta, cluster, draft } = config;
  const { data, begin, clock, random, signal } = world;
  if (meta.use === 'etcd' || begin?.kind === 'join') return;
  if ((await hasFiles(data.metaDir)) || (await isRaftMember(data.raftDir))) return;
  // a returned volume keeps its records until it has rejoined
  if (begin === undefined && (meta.addrs ?? []).length > 0 && (await pendingSetAsides(config.data)).length > 0) return;
  const journalDir = config.engines.find(isJournal)?.config.dir;
  const leftover = await leftoverClusterDataError(config.data, typeof journalDir === 'string' ? journalDir : undefined);
  if (leftover !== undefined) throw leftover;
  if (begin !== undefined || (meta.addrs ?? []).length > 0) return;
  if (meta.seeds !== undefined && meta.seeds.length > 0)
    throw new RobustError('NOT_A_MEMBER', 'meta.seeds names a cluster, and this node is not a member of it yet', {
      hint: 'Start it once with `cluster join HOST:PORT --token-file FILE`, or with `cluster init` if it is the first node. If it has lost its disk, first run `cluster remove ID --machine-is-off` on a running node',
    });
  if (['host', 'port', 'advertised'].every((name) => draft.exactOrigin(['meta', name]).kind === 'default')) return;
  const tls = cluster.tls && readTlsFiles(cluster.tls, 'cluster.tls');
  try {
    await refuseFormerCluster({ host: meta.host, port: meta.port, tls, clock, random, ...(signal && { signal }) });
  } catch (error) {
    // a node that runs alone does not need this port
    if (!(error instanceof RobustError) || !['PORT_IN_USE', 'BIND_FAILED'].includes(error.code)) throw error;
  }
}
