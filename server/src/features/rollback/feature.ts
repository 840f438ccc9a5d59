import { Queues } from '@robustmq/broker-common';
import { FEATURES } from '@robustmq/core/internal';
import type { NodeFeature, NodeParts } from '../../node/node-parts.ts';
import { ClusterGroups, ownGroups } from '../groups/cluster-groups.ts';
import { FeatureFence } from './feature-fence.ts';
import { Rollback, type RollbackOptions } from './rollback.ts';
import { rollbackRoutes } from './rollback-routes.ts';

export const feature: NodeFeature = (app, context, parts) => {
  rollbackRoutes(app, context);
  parts.featureSteps.push({
    prepare: ({ common, storage, addedEngines }) =>
      startRollback(parts, { ...common, storage, access: context.access, addedEngines }),
    reloaded: () => parts.services.get(Rollback).scanSoon(),
  });
};

/** Records the features that are already in use, before any client is served. */
async function startRollback(
  parts: NodeParts,
  sources: Omit<RollbackOptions, 'config' | 'nodes' | 'groups' | 'queues'>,
): Promise<void> {
  const { config, metrics, steps, shutdown, services } = parts;
  const fence = services.get(FeatureFence);
  const rollback = new Rollback({
    ...sources,
    config,
    nodes: () => fence.nodes(),
    queues: () => services.find(Queues),
    groups: () => services.find(ClusterGroups) ?? ownGroups(parts.brokers),
  });
  services.add(rollback);
  shutdown.addStorageClient('the scan for used features', () => rollback.close());
  fence.changed = () => rollback.scanSoon();
  await steps.run('used features', () => rollback.start());
  for (const feature of Object.keys(FEATURES))
    metrics.gauge(
      'robust_feature_used',
      '1 if the feature is recorded as used, which keeps out nodes whose release lacks it',
      () => Number(feature in fence.used),
      { feature },
    );
}
