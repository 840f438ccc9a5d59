import { BRIDGE_DEAD_LETTER_PREFIX } from '@robustmq/broker-common/internal/topics';
import type { BridgeInfo } from '@robustmq/core';
import type { FastifyInstance } from 'fastify';
import { allow } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { visibleReport } from '../../admin/hidden-topics.ts';
import { documented } from '../../admin/openapi.ts';
import { BRIDGES } from '../../admin/paths.ts';

export interface BridgeJson extends Omit<BridgeInfo, 'settingsHash' | 'state' | 'isStalled'> {
  readonly state: BridgeInfo['state'] | 'stalled';
  /** In a cluster, the node that runs it. */
  readonly node?: number;
  /** Set if `deadLetters` is above 0. */
  readonly deadLetterTopic?: string;
  /** In a cluster, the nodes that can take it over. */
  readonly standby: readonly number[];
  /** Those of them whose settings for it differ. */
  readonly differing: readonly number[];
}

export interface BridgesJson {
  readonly bridges: readonly BridgeJson[];
  /** Nodes that did not respond, if any. */
  readonly silent?: readonly number[];
}

type Report = BridgeInfo & { readonly node?: number };

/** A bridge is described by the report with the first of these states. */
const STATES: readonly BridgeInfo['state'][] = ['connected', 'disconnected', 'standby', 'removed'];

/** Lists the bridges to other MQTT brokers across all nodes of the cluster. */
export function bridgeRoutes(app: FastifyInstance, context: AdminContext): void {
  const { reports, readiness } = context;
  context.reports.serve(context, { bridges: ownBridges });

  app.get(
    BRIDGES,
    documented({
      summary: 'Bridges to other MQTT brokers, with their state, lag and last error',
      responses: { 200: 'the bridges' },
    }),
    async (request): Promise<BridgesJson> => {
      allow(request, 'describe');
      const { answers, ...silent } = await reports.all(ownBridges, undefined);
      const all = answers.flatMap(({ answer, ...node }) => answer.map((bridge) => ({ ...bridge, ...node })));
      all.sort((a, b) => a.name.localeCompare(b.name) || STATES.indexOf(a.state) - STATES.indexOf(b.state));
      const best = all.filter(({ name }, at) => name !== all[at - 1]?.name);
      const bridges = best.map((report) => describe(report, all));
      return visibleReport(request, readiness.storage, { bridges, ...silent });
    },
  );
}

function describe({ settingsHash, node, isStalled, ...bridge }: Report, all: readonly Report[]): BridgeJson {
  const standby = all.filter(({ name, state }) => name === bridge.name && state === 'standby');
  const nodesOf = (some: readonly Report[]): number[] => some.flatMap((one) => one.node ?? []).sort((a, b) => a - b);
  const isRunning = bridge.state === 'connected' || bridge.state === 'disconnected';
  return {
    ...bridge,
    state: isStalled && bridge.state === 'connected' ? 'stalled' : bridge.state,
    ...(isRunning && { skipped: standby.reduce((sum, { skipped = 0 }) => sum + skipped, bridge.skipped ?? 0) }),
    ...(isRunning && node !== undefined && { node }),
    ...(Boolean(bridge.deadLetters) && { deadLetterTopic: BRIDGE_DEAD_LETTER_PREFIX + bridge.name }),
    standby: nodesOf(standby),
    differing: nodesOf(standby.filter((other) => other.settingsHash !== settingsHash)),
  };
}

function ownBridges(context: AdminContext): BridgeInfo[] {
  return context.brokers.flatMap(({ clients }) => clients?.bridges?.() ?? []);
}
