/** Cluster-wide endpoints: totals, nodes, feature flags. */

import { settlesWithin } from '@robustmq/core/internal/runtime';
import type { HeldCounts } from '../model/stored-queue.ts';
import type { KnownQueue } from '../topology/catalog.ts';
import { DELAYED_EXCHANGE } from '../topology/declarations.ts';
import { ROUTINGS } from '../topology/entries.ts';
import { RABBITMQ_VERSION } from '../version.ts';
import { badRequest, type Call, type Endpoint, endpoint, NO_CONTENT, ok, requireFound } from './call.ts';
import { clusterNameOf } from './cluster-name.ts';
import { nodeNameOf } from './connection-rows.ts';
import { visibleConnections, withIncompleteNodes } from './connections.ts';
import { visibleExchanges } from './exchanges.ts';
import type { Json } from './json.ts';
import { columnSelector, listing, mapInBatches } from './listing.ts';
import { addStats, statsToJson } from './message-stats.ts';
import { type Inspection, idleInspector, inspectQueue, visibleQueues } from './queues.ts';

/** RabbitMQ's names for features that this broker has. */
const FEATURE_FLAGS = ['implicit_default_bindings', 'quorum_queue', 'stream_queue'];
const QUORUM_TIMEOUT_MS = 1000;

export const nodeEndpoints: readonly Endpoint[] = [
  endpoint('GET overview', 'Totals over the objects visible to the user', async (call) => {
    const { ctx, reports } = call.managed;
    const report = await reports.collect({ kind: 'status', ...visibleConnections(call) }, call.pace);
    const queues = await visibleQueues(call);
    const held = await call.topology.store.heldElsewhere();
    const totals = await totalsOf(call, queues, held);
    const overview = {
      product_name: 'RobustMQ',
      rabbitmq_version: RABBITMQ_VERSION,
      management_version: RABBITMQ_VERSION,
      cluster_name: clusterNameOf(call),
      node: nodeNameOf(ctx.node.id),
      exchange_types: [...ROUTINGS, DELAYED_EXCHANGE].map((name) => ({ name, enabled: true })),
      ...(call.mayAs('describe', { tag: 'monitoring' }) && {
        listeners: report.rows.flatMap(({ listeners = [] }) => listeners),
      }),
      message_stats: statsToJson(totals.stats),
      rates_mode: 'basic',
      disable_stats: false,
      queue_totals: {
        messages: totals.ready + totals.unacknowledged + totals.held,
        messages_ready: totals.ready,
        messages_unacknowledged: totals.unacknowledged,
      },
      object_totals: {
        queues: queues.length,
        exchanges: (await visibleExchanges(call)).length,
        consumers: totals.consumers,
        connections: sum(report.rows, 'connections'),
        channels: sum(report.rows, 'channels'),
      },
    };
    return withIncompleteNodes(ok(columnSelector(call)(overview)), report, held);
  }),
  endpoint('GET feature-flags', 'RabbitMQ feature flags that the node supports', async () =>
    ok(FEATURE_FLAGS.map((name) => ({ name, state: 'enabled', stability: 'stable', provided_by: 'rabbit' }))),
  ),
  endpoint(
    'PUT feature-flags/{name}/enable',
    'Succeeds for the listed flags, which are always enabled',
    async (call) => {
      call.allow('alter', 'enable feature flags');
      if (!FEATURE_FLAGS.includes(call.param('name'))) throw badRequest('unsupported');
      return NO_CONTENT;
    },
  ),
  endpoint('GET nodes', 'The nodes that serve AMQP', async (call) =>
    listing(call, await listNodes(call), (node) => node),
  ),
  endpoint('GET nodes/{name}', 'One node', async (call) =>
    ok(requireFound((await listNodes(call)).find(({ name }) => name === call.param('name')))),
  ),
];

async function totalsOf(call: Call, queues: readonly KnownQueue[], heldElsewhere: HeldCounts) {
  const inspectIdle = await idleInspector(call);
  const totals = { ready: 0, unacknowledged: 0, held: 0, consumers: 0, stats: {} };
  const add = ({ identity }: KnownQueue, { counts, stats = {} }: Inspection): void => {
    addStats(totals.stats, stats);
    if (counts === undefined) return;
    totals.ready += counts.messages;
    totals.unacknowledged += counts.unacknowledged;
    totals.held += (counts.held?.count ?? 0) + heldElsewhere.of(identity);
    totals.consumers += counts.consumers;
  };
  const busy: KnownQueue[] = [];
  await call.pace.map(queues, (known) => {
    const inspection = inspectIdle(known);
    if (inspection === undefined) busy.push(known);
    else add(known, inspection);
  });
  await mapInBatches(call, busy, async (known) => add(known, await inspectQueue(call, known)));
  return totals;
}

function sum(rows: readonly Json[], field: string): number {
  return rows.reduce((total, row) => total + Number(row[field] ?? 0), 0);
}

async function listNodes(call: Call): Promise<(Json & { readonly name: string })[]> {
  call.allow('describe', 'list the nodes', { tag: 'monitoring' });
  const { reports } = call.managed;
  const live = reports.nodes();
  const cutOff = call.managed.ctx.storage.placement.nodes().filter(({ isCutOff }) => isCutOff);
  const [{ rows }, down] = await Promise.all([reports.collect({ kind: 'status' }, call.pace, live), downMembers(call)]);
  return [...new Set([...live, ...down])].map((id) => {
    const status = rows.find(({ node }) => node === id);
    return {
      name: nodeNameOf(id),
      type: 'disc',
      running: status !== undefined,
      partitions: cutOff.flatMap((other) => (other.id === id ? [] : nodeNameOf(other.id))),
      ...(status && { uptime: status.uptime, mem_used: status.memory, sockets_used: status.connections }),
    };
  });
}

/** The members of Meta that are not live. Other nodes that are down are unknown to a broker. */
async function downMembers({ managed: { ctx } }: Call): Promise<number[]> {
  const quorum = ctx.quorum?.().catch(() => undefined);
  if (quorum === undefined || !(await settlesWithin(ctx.clock, QUORUM_TIMEOUT_MS, quorum))) return [];
  const live = new Set(ctx.storage.placement.nodes().flatMap(({ id, isCutOff }) => (isCutOff ? [] : [id])));
  return ((await quorum)?.members ?? []).map(({ id }) => id).filter((id) => !live.has(id));
}
