import { Access } from '@robustmq/broker-common/internal/access';
import type { Bridge } from '@robustmq/broker-common/internal/mqtt';
import type { BrokerContext } from '@robustmq/core';
import type { AmqpSettings } from '../settings.ts';
import type { Topology } from '../topology/topology.ts';
import { FromMqtt } from './from-mqtt.ts';
import { TOPIC_EXCHANGE } from './names.ts';
import { addMqtt } from './to-mqtt.ts';

/** Connects `amq.topic` of the bridge's virtual host with MQTT, in both directions. */
export function joinBridge(ctx: BrokerContext<AmqpSettings>, topology: Topology, bridge: Bridge): void {
  const permissions = Access.of(ctx.accessControl)?.store.amqp;
  if (permissions !== undefined)
    permissions.mqttExchange = topology.catalog.resourceOf(bridge.virtualHost, 'exchange', TOPIC_EXCHANGE).amqp;
  topology.addMqtt = (client, routed, passed) => addMqtt(bridge, topology.catalog, client, routed, passed);
  bridge.join((principal) => new FromMqtt(ctx, topology, bridge, principal));
}
