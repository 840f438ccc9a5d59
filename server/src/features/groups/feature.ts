import { type ConsumerGroups, RobustError } from '@robustmq/core';
import { hasRole } from '@robustmq/core/internal/broker';
import { notReady } from '../../admin/errors.ts';
import type { NodeFeature } from '../../node/node-parts.ts';
import { ClusterGroups, ownGroups } from './cluster-groups.ts';
import { ownEnds } from './group-lag.ts';
import { groupRoutes } from './group-routes.ts';
import { addGroupLag } from './metrics.ts';

export const feature: NodeFeature = (app, context, parts) => {
  const { metrics, readiness, services, brokers } = context;
  const own = (): ConsumerGroups | undefined => ownGroups(brokers);
  const groups = (): ConsumerGroups => {
    const all = services.find(ClusterGroups);
    const found = hasRole(parts.traits, 'broker') ? own() && (all ?? own()) : all;
    if (found !== undefined) return found;
    if (readiness.phase === 'starting') throw notReady();
    throw new RobustError('NOT_SUPPORTED', 'no broker on this node has consumer groups', {
      hint: 'Consumer groups are a Kafka feature: enable the kafka broker',
    });
  };
  groupRoutes(app, { ...context, groups });
  context.reports.serve(context, { ends: ownEnds });
  addGroupLag(metrics, { ...context, groups: own, storage: () => readiness.storage });
  parts.featureSteps.push({
    prepare({ storage, node }) {
      const nodes = parts.links?.nodes;
      if (nodes)
        services.add(new ClusterGroups({ nodes, node: node.id, up: () => storage.placement.nodes(), groups: own }));
    },
  });
};
