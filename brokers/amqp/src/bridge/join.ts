import type { Bridge } from '@robustmq/broker-common/internal';
import type { BrokerContext } from '@robustmq/core';
import type { AmqpSettings } from '../settings.ts';
import type { Topology } from '../topology/topology.ts';
import { FromMqtt } from './from-mqtt.ts';
import { addMqtt } from './to-mqtt.ts';

/** Connects `amq.topic` of the bridge's virtual host with MQTT, in both directions. */
export function joinBridge(ctx: BrokerContext<AmqpSettings>, topology: Topology, bridge: Bridge): void {
  topology.addMqtt = (client, routed, passed) => addMqtt(bridge, topology.catalog, client, routed, passed);
  bridge.join((principal, onSkipped) => new FromMqtt(ctx, topology, bridge, principal, onSkipped));
}
