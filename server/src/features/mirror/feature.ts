/** Loads the mirror once it is needed. A node without sources may still own a mirrored shard, and must promote it. */

import { Schemas } from '@robustmq/broker-common/internal/schemas';
import { followTopics } from '@robustmq/broker-common/internal/topics';
import type { Topic } from '@robustmq/core';
import { notReady } from '../../admin/errors.ts';
import type { OpenNode } from '../../node/feature-steps.ts';
import type { NodeFeature } from '../../node/node-parts.ts';
import { comparisonRoutes } from './comparison-routes.ts';
import type { TopicMirrorJson } from './mirror-json.ts';
import { mirrorRoutes } from './mirror-routes.ts';
import { missingSubjects } from './missing-subjects.ts';
import type { NodeMirror } from './node-mirror.ts';
import { copyIdComparisons } from './renamed-source.ts';
import { reserveNames } from './reserved-names.ts';
import type { SchemaMirrors } from './schema-mirrors.ts';

const RETRY_MS = 500;

export const feature: NodeFeature = (app, context, parts) => {
  const { sources = [] } = parts.config;
  const watching = new AbortController();
  let schemas: SchemaMirrors = new Map();
  let started: OpenNode | undefined;
  let loading: Promise<NodeMirror> | undefined;

  const load = async ({ common, storage, node }: OpenNode): Promise<NodeMirror> => {
    watching.abort();
    const [{ NodeMirror }, { addMirrorMetrics, mirrorWarnings }] = await Promise.all([
      import('./node-mirror.ts'),
      import('./monitoring.ts'),
    ]);
    const waitingBytes = parts.memoryPlan.mirrorBytes;
    const beforeRename = (from: string, to: string) => copyIdComparisons(parts.services.get(Schemas), from, to);
    const checkSubjects = (topics: readonly Topic[]) => missingSubjects(parts.services.get(Schemas), topics);
    const mirror = new NodeMirror(
      { ...common, sources, storage, node, nodes: parts.links?.nodes, waitingBytes, beforeRename, checkSubjects },
      schemas,
    );
    addMirrorMetrics(context.metrics, () => mirror.localStatus());
    context.readiness.warningSources.push(() => mirrorWarnings(mirror.localStatus()));
    return mirror;
  };
  const open = (): Promise<NodeMirror> => {
    if (started === undefined) throw notReady();
    loading ??= load(started);
    return loading;
  };

  mirrorRoutes(app, context, {
    open,
    isUsed: () => sources.length > 0 || [...context.storage().topics()].some(describe),
  });
  comparisonRoutes(app, context, open);
  context.topicExtensions.push({ describe });
  parts.featureSteps.push({
    // before any client or table can take a name or read a schema
    async prepare({ common, storage, node }) {
      if (sources.length > 0) reserveNames(storage, sources, parts.config.later?.topic);
      if (sources.length === 0 && ![...storage.topics()].some(describe)) return;
      const { attachSchemaMirrors } = await import('./schema-mirrors.ts');
      schemas = await parts.steps.run('the schema registry', () =>
        attachSchemaMirrors(parts.services.get(Schemas), sources, {
          ...common,
          storage,
          node,
          nodes: parts.links?.nodes,
        }),
      );
    },
    async start(node) {
      started = node;
      parts.shutdown.addStorageClient('the mirror', async () => {
        started = undefined;
        watching.abort();
        await (await loading)?.close();
      });
      if (sources.length > 0) return parts.steps.run('the mirror', async () => (await open()).followSchemas());
      const { signal } = watching;
      void followTopics({ ...node.common, storage: node.storage }, { signal, retryMs: RETRY_MS }, ({ topic }) => {
        if (topic.mirror !== undefined && !signal.aborted) void open();
      });
    },
  });
};

function describe({ mirror, promoted }: Topic): TopicMirrorJson | undefined {
  if (mirror === undefined) return promoted && { mirror: { source: promoted.source, state: 'promoted' } };
  const { source, state, stop, hasOwnRetention } = mirror;
  return { mirror: { source, state, stop, hasOwnRetention } };
}
