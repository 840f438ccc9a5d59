import { RobustError } from '@robustmq/core';
import type { ClusterOperator, ClusterStatus } from '@robustmq/core/internal/cluster';
import type { Problem } from '@robustmq/core/internal/runtime';
import type { MemberStatus } from '@robustmq/meta';
import type { FastifyInstance } from 'fastify';
import { allow, mayDo } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { invalidRequest } from '../../admin/errors.ts';
import { visibleReport, withoutHiddenTopics } from '../../admin/hidden-topics.ts';
import { objectSchema } from '../../admin/object-schema.ts';
import { documented } from '../../admin/openapi.ts';
import { CLUSTER } from '../../admin/paths.ts';
import { SharedResult } from '../../admin/shared-result.ts';
import type { FormatStatus } from '../../node/format-status.ts';
import { NodeFormat } from '../../node/node-format.ts';
import type { NodeFeature } from '../../node/node-parts.ts';
import { findTopic } from '../topics/topic-routes.ts';
import { type ClusterSummary, clusterSummary } from './cluster-summary.ts';
import { addMetaMetrics } from './metrics.ts';

export interface ClusterJson extends ClusterStatus {
  /** The node that served this request. */
  readonly asked: number;
  /** Absent in the answer of a node that knows only format 1. */
  readonly format?: FormatStatus;
  /** Present when the nodes store the metadata themselves. */
  readonly meta?: Pick<MemberStatus, 'leader' | 'members' | 'silentMs'>;
}

export type ClusterSummaryJson = ClusterSummary & Pick<ClusterJson, 'asked' | 'format' | 'meta'>;

/** Request body schemas, used for validation and in the OpenAPI document. */
const DRAIN_NODE = objectSchema([], { force: { type: 'boolean' }, decommission: { type: 'boolean' } });

/** The caller must confirm `machineIsOff` explicitly. */
const REMOVE_NODE = objectSchema(['machineIsOff'], {
  machineIsOff: { type: 'boolean', enum: [true] },
  acceptDataLoss: { type: 'boolean' },
});

const MOVE_SHARD = objectSchema(['topic', 'shard', 'to'], {
  topic: { type: 'string' },
  shard: { type: 'integer', minimum: 0 },
  to: { type: 'integer', minimum: 1 },
});

const APPLY_RULES = objectSchema([], { acceptDataLoss: { type: 'boolean' } });

const TRANSFER_LEADER = objectSchema([], { to: { type: 'integer', minimum: 1 } });

type ById = { Params: { id: string } };

export const feature: NodeFeature = (app, context, parts) => {
  clusterRoutes(app, context);
  addMetaMetrics(context.metrics, { member: context.member, clock: parts.machineClock });
  context.readiness.warningSources.push(() =>
    (parts.readiness.storage?.cluster?.unconfirmed() ?? []).map((id) => ({
      code: 'MEMBER_UNCONFIRMED',
      where: `node ${id}`,
      detail: `it has rejoined without its data, so a volume may have failed to mount. If it is on the right volume now, run: robust-server cluster confirm ${id}`,
    })),
  );
  const refusals = (): Problem[] =>
    [...(parts.member?.refusedPeers?.() ?? []), ...(parts.links?.refused.list() ?? [])].map(({ node, why }) => ({
      code: 'PEER_REFUSED',
      where: `node ${node}`,
      detail: why,
    }));
  context.readiness.warningSources.push(refusals);
  context.metrics.gauge(
    'robust_cluster_refused_peers',
    'Nodes with a foreign or cloned volume that this node has refused in the last 15 s; see PEER_REFUSED',
    () => refusals().length,
  );
};

/** Cluster operations. Any node can serve them. */
function clusterRoutes(app: FastifyInstance, context: AdminContext): void {
  const operator = (): ClusterOperator => {
    const { cluster } = context.storage();
    if (cluster !== undefined) return cluster;
    throw new RobustError('NOT_SUPPORTED', 'this node is not part of a cluster', {
      hint: 'To create a cluster from this node, list it first in meta.addrs, or run robust-server start --cluster init',
    });
  };

  const readStatus = async (): Promise<ClusterJson> => {
    const cluster = operator();
    const { leader, members, silentMs } = (await context.member()?.status()) ?? {};
    const status = await cluster.status({ withoutMeta: leader === 0 });
    return {
      asked: context.status().nodeId,
      ...status,
      format: context.services.get(NodeFormat).status(),
      ...(leader !== undefined && members && silentMs !== undefined && { meta: { leader, members, silentMs } }),
    };
  };

  const sharedStatus = new SharedResult(context.clock, readStatus);

  app.get(
    CLUSTER,
    documented({
      summary: 'Cluster status: nodes, leaders, shards waiting for a node, and data stored on only one node',
      responses: { 200: 'the cluster', 400: 'error' },
    }),
    async (request): Promise<ClusterJson> => {
      allow(request, 'describe');
      return visibleReport(request, context.storage(), await readStatus());
    },
  );

  app.get(
    `${CLUSTER}/summary`,
    documented({
      summary: 'Cluster status with shard counts, and at most 20 topics per problem',
      responses: { 200: 'the summary', 400: 'error' },
    }),
    async (request): Promise<ClusterSummaryJson> => {
      allow(request, 'describe');
      const { asked, format, meta, ...status } = await sharedStatus.get();
      const summary = clusterSummary(status, {
        mayDescribe: (name) => mayDo(request, 'describe', { type: 'topic', name }),
        visible: (text) => withoutHiddenTopics(request, context.storage(), text),
      });
      return { asked, ...summary, ...(format && { format }), ...(meta && { meta }) };
    },
  );

  app.post<ById & { Body: { force?: boolean; decommission?: boolean } }>(
    `${CLUSTER}/nodes/:id/drain`,
    documented({
      summary: "Moves this node's shards to other nodes",
      authorize: (request) => allow(request, 'alter'),
      body: DRAIN_NODE,
      responses: { 204: 'started', 400: 'error', 409: 'error' },
    }),
    async (request, reply) => {
      await operator().drain(idOf(request.params), request.body);
      return reply.code(204).send();
    },
  );

  app.delete<ById>(
    `${CLUSTER}/nodes/:id/drain`,
    documented({
      summary: 'Lets the node receive shards again',
      authorize: (request) => allow(request, 'alter'),
      responses: { 204: 'done', 400: 'error' },
    }),
    async (request, reply) => {
      await operator().undrain(idOf(request.params));
      return reply.code(204).send();
    },
  );

  app.post<ById & { Body: { acceptDataLoss?: boolean } }>(
    `${CLUSTER}/nodes/:id/remove`,
    documented({
      summary: 'Removes a node permanently, unless that would lose records',
      authorize: (request) => allow(request, 'alter'),
      body: REMOVE_NODE,
      responses: { 204: 'deleted', 400: 'error', 409: 'error' },
    }),
    async (request, reply) => {
      const how = request.body;
      const id = idOf(request.params);
      const member = context.member();
      const { nodes } = await operator().status({ withoutMeta: true });
      const isMember = (await member?.status())?.members.some((one) => one.id === id) === true;
      // a member whose first start failed has never registered
      if (!isMember || nodes.some((one) => one.id === id)) await operator().remove(id, how);
      await member?.remove(id);
      return reply.code(204).send();
    },
  );

  app.post<ById>(
    `${CLUSTER}/nodes/:id/confirm`,
    documented({
      summary: 'Confirms that a member that rejoined with an empty disk is on the right volume',
      authorize: (request) => allow(request, 'alter'),
      responses: { 204: 'done', 400: 'error' },
    }),
    async (request, reply) => {
      await operator().confirm(idOf(request.params));
      return reply.code(204).send();
    },
  );

  app.post<{ Body: { topic: string; shard: number; to: number } }>(
    `${CLUSTER}/move`,
    documented({
      summary: 'Moves a shard to another node',
      authorize: (request) => allow(request, 'alter'),
      body: MOVE_SHARD,
      responses: { 204: 'started', 400: 'error', 404: 'error' },
    }),
    async (request, reply) => {
      const { topic, shard, to } = request.body;
      operator();
      await context.storage().moveShard(findTopic(context, topic), shard, to, { refusePinned: true });
      return reply.code(204).send();
    },
  );

  app.post(
    `${CLUSTER}/balance`,
    documented({
      summary: 'Balances shard counts across the nodes',
      authorize: (request) => allow(request, 'alter'),
      responses: { 200: 'the number of shards being moved' },
    }),
    async () => ({ moving: await operator().balance() }),
  );

  app.get(
    `${CLUSTER}/rules`,
    documented({
      summary: 'Topic rules and defaults of the cluster and of this node',
      responses: { 200: 'the rules of the cluster and of this node' },
    }),
    async (request) => {
      allow(request, 'describe');
      return visibleReport(request, context.storage(), operator().rules());
    },
  );

  app.post<{ Body: { acceptDataLoss?: boolean } | undefined }>(
    `${CLUSTER}/rules/apply`,
    documented({
      summary: "Applies this node's configured topic rules and defaults to all nodes",
      authorize: (request) => allow(request, 'alter'),
      body: APPLY_RULES,
      isBodyOptional: true,
      responses: { 200: 'the rules of the cluster and of this node', 409: 'error' },
    }),
    async (request) => {
      const { acceptDataLoss } = request.body ?? {};
      const storage = context.storage();
      await storage.sharePolicy(operator().rules().own, { protectData: acceptDataLoss !== true });
      return operator().rules();
    },
  );

  app.post<{ Body: { to?: number } }>(
    `${CLUSTER}/leader`,
    documented({
      summary: 'Transfers metadata leadership to another node',
      authorize: (request) => allow(request, 'alter'),
      body: TRANSFER_LEADER,
      responses: { 204: 'done', 400: 'error' },
    }),
    async (request, reply) => {
      const { to } = request.body;
      const member = context.member();
      if (member === undefined)
        throw new RobustError('NOT_SUPPORTED', 'the metadata leader is not a member of this cluster', {
          hint: 'etcd elects its own leader; use etcdctl move-leader',
        });
      await member.transfer(to);
      return reply.code(204).send();
    },
  );
}

function idOf({ id }: ById['Params']): number {
  if (!/^[1-9]\d{0,8}$/.test(id)) throw invalidRequest(`${JSON.stringify(id)} is not a valid node id`);
  return Number(id);
}
