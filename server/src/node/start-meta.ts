/** The steps of a node's startup that open Meta and load what is stored in it. */

import { Schemas } from '@robustmq/broker-common/internal/schemas';
import { type Meta, RobustError } from '@robustmq/core';
import { refuseHalfRestored } from '@robustmq/core/internal/archive';
import { initCluster, isSendingHeartbeats, markHistory } from '@robustmq/core/internal/cluster';
import { describeIssue } from '@robustmq/core/internal/config';
import { skipLostCommits } from '@robustmq/core/internal/recovery';
import type { AccessValues } from '@robustmq/core/internal/settings';
import { unusedAdminPassword, useAdminPassword } from '../features/access/first-admin.ts';
import { setMonitorUser } from '../features/access/monitor-user.ts';
import { NodeAccess } from '../features/access/node-access.ts';
import { limitRuleAge } from '../features/access/rule-age.ts';
import { watchStoredRules } from '../stored/invalid-rules.ts';
import { clusterIdOf } from './cluster-id.ts';
import { refuseOtherCluster } from './data-directory.ts';
import { removeSelf } from './disposable.ts';
import { refuseSecondCluster } from './empty-disk.ts';
import { NodeFormat, type NodeFormatOptions } from './node-format.ts';
import type { NodeParts } from './node-parts.ts';
import { once } from './once.ts';
import { openMeta } from './open-meta.ts';
import { placeOf } from './place.ts';
import { setMemberAside } from './set-aside.ts';
import type { LocalParts } from './start-local.ts';

export interface StartedMeta {
  readonly meta: Meta;
  readonly format: NodeFormat;
  readonly clusterId: string;
  isAvailable(): boolean;
  /** Idempotent. */
  close(): Promise<void>;
}

export async function startMeta(parts: NodeParts, { data, clock }: LocalParts): Promise<StartedMeta> {
  const { config, world, random, logger, expedite, signal, readiness, steps, shutdown } = parts;
  await steps.run('meta', () =>
    refuseSecondCluster(config, { data, clock, random, logger, signal, begin: world.begin }),
  );
  const opened = await steps.run('meta', () =>
    openMeta(config, {
      data,
      clock,
      random,
      logger,
      signal: expedite.signal,
      begin: world.begin,
      setAside: async (id) => {
        await setMemberAside(config, id);
        logger.warn({}, `node ${id} was replaced while this volume was missing: its data is kept, and it rejoins`);
      },
      opening: (waiting) => {
        readiness.meta = waiting;
      },
    }),
  );
  const { member } = opened;
  parts.member = member;
  parts.nodeId = member?.nodeId ?? parts.nodeId;
  if (parts.nodeId !== config.node.id && config.draft.exactOrigin(['node', 'id']).kind !== 'default')
    logger.warn({}, `node.id is ignored, because this node has rejoined as node ${parts.nodeId}: update or unset it`);
  readiness.meta = opened;
  const closeMeta = once(() => opened.close());
  shutdown.add('meta', closeMeta);
  const meta = world.wrapMeta?.(opened) ?? opened;
  if (config.node.disposable === true) shutdown.add('membership', () => removeSelf(parts, meta));
  const format = await startFormat(parts, { meta, data, clock });
  // must run before the engines open, or an engine could find its part of a half-restored Meta empty
  await steps.run('meta', () => refuseHalfRestored(meta));
  const clusterId = await steps.run('the cluster id in meta', () => clusterIdOf(meta, random));
  parts.clusterId = clusterId;
  await refuseOtherCluster(config.data, clusterId);
  // with Raft, opening Meta has checked this
  if (config.meta.use === 'etcd') await steps.run('meta', () => refuseDuplicate(parts, meta));
  // must run before any offset is assigned
  if (member?.isRecovered === true) {
    const shards = await steps.run('shards of a recovered cluster', () => skipLostCommits({ meta, random, clock }));
    logger.warn(
      { shards },
      'the other members are lost: shards continue beyond any offsets that those members may have assigned',
    );
    await member.passed();
  }
  // other nodes may share this etcd, or join this member
  if (config.meta.use === 'etcd' || member?.isFounder === true)
    await initCluster(meta, { id: clusterId, founder: parts.nodeId, random });
  if (member !== undefined && config.roles?.includes('meta') !== false)
    await steps.run('meta', async () => markHistory(meta, random, await placeOf(parts)));
  member?.letIn({
    maxNodes: config.cluster.maxNodes,
    removeReplaced: async (id, successor) => {
      const remove = readiness.storage?.cluster?.removeReplaced;
      return remove === undefined ? `node ${parts.nodeId} is still starting` : await remove(id, successor);
    },
  });
  return { meta, format, clusterId, isAvailable: () => opened.health().status !== 'failed', close: closeMeta };
}

/** Loads the users and rules. */
export async function startUsers(parts: NodeParts, { access }: LocalParts, meta: Meta): Promise<void> {
  const { config, logger, readiness, steps, shutdown } = parts;
  await steps.run('users', () => access.open(meta));
  shutdown.add('users', () => access.close());
  readiness.warningSources.push(watchStoredRules(access, logger));
  const settings = (): AccessValues => parts.services.get(NodeAccess).values;
  limitRuleAge(access, settings, parts);
  await useAdminPassword(access, config);
  await setMonitorUser(access, config.access, logger);
  for (const issue of await unusedAdminPassword(access, config)) logger.warn({}, describeIssue(issue));
}

export function startSchemas(parts: NodeParts, meta: Meta): Schemas {
  const { machineClock, random, logger, metrics, shutdown } = parts;
  const schemas = new Schemas({ meta, clock: machineClock, random, logger, metrics });
  parts.services.add(schemas);
  shutdown.add('schemas', async () => schemas.close());
  return schemas;
}

async function startFormat(
  parts: NodeParts,
  given: Pick<NodeFormatOptions, 'meta' | 'data' | 'clock'>,
): Promise<NodeFormat> {
  const { nodeId, random, logger, metrics, readiness, steps, shutdown } = parts;
  const format = await steps.run('meta', () => NodeFormat.open({ ...given, nodeId, random, logger }));
  shutdown.addStorageClient('the format', () => format.close());
  readiness.warningSources.push(() => format.warnings());
  parts.services.add(format);
  metrics.gauge(
    'robust_format',
    'The format of the stored data. It rises once all nodes are upgraded',
    () => format.current,
  );
  return format;
}

/** Registering would stop the process that already runs with this id. @throws NODE_TWICE */
async function refuseDuplicate({ nodeId, machineClock }: NodeParts, meta: Meta): Promise<void> {
  if (!(await isSendingHeartbeats(meta, nodeId, machineClock))) return;
  throw new RobustError('NODE_TWICE', `another process runs as node ${nodeId}`, {
    hint: 'To add a node, give it an unused node.id and an empty data directory. To move one, stop the other process first',
  });
}
