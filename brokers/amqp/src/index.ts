/** The broker for AMQP 0-9-1 and 1.0, built on a node's shards. */

import { checkListeners } from '@robustmq/broker-common';
import { Access } from '@robustmq/broker-common/internal/access';
import { Bridge } from '@robustmq/broker-common/internal/mqtt';
import { BROKER_API_VERSION, type BrokerDefinition, defineBroker } from '@robustmq/core';
import { CORE_VERSION } from '@robustmq/core/internal/runtime';
import { AmqpBroker } from './broker.ts';
import { openManagement } from './management/routes.ts';
import { openQueueStore } from './queue/store.ts';
import { type AmqpSettings, settingsSchema } from './settings.ts';
import { ownerlessRoutes } from './topology/dead-letter-route.ts';
import { openVirtualHosts } from './topology/virtual-hosts.ts';

export type { AmqpSettings } from './settings.ts';

const amqp: BrokerDefinition<AmqpSettings> = defineBroker<AmqpSettings>({
  name: 'amqp',
  apiVersion: BROKER_API_VERSION,
  version: CORE_VERSION,
  configSchema: settingsSchema,
  reportsChanges: true,
  checkConfig: ({ listeners }) => checkListeners(listeners),
  open: async (ctx) => {
    const hosts = await openVirtualHosts<AmqpSettings>(ctx, openQueueStore);
    const bridge = Bridge.of(ctx.storage);
    if (bridge !== undefined) (await import('./bridge/join.ts')).joinBridge(ctx, hosts.topology, bridge);
    // unlike the sessions of management requests, those of connections count towards limits
    const broker = await AmqpBroker.open(ctx, { ...hosts, open: async (...who) => (await hosts.open(...who)).admit() });
    broker.management = openManagement(ctx, hosts, broker);
    broker.statusWarnings = () => [...hosts.topology.store.unapplied.warnings(), ...hosts.topology.limits.warnings()];
    const permissions = Access.of(ctx.accessControl)?.store.amqp;
    if (permissions) permissions.ownerlessRoutes = () => ownerlessRoutes(hosts.topology);
    return broker;
  },
});

export default amqp;
