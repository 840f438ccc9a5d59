/** MQTT 3.1, 3.1.1 and 5 over the shards of a node. */

import { checkListeners } from '@robustmq/broker-common';
import { TopicMapping } from '@robustmq/broker-common/internal/mqtt';
import { BROKER_API_VERSION, type BrokerDefinition, defineBroker } from '@robustmq/core';
import { CORE_VERSION } from '@robustmq/core/internal/runtime';
import { checkAmqpFilters } from './amq-topic.ts';
import { checkBridges } from './bridges/check-settings.ts';
import { MqttBroker } from './broker.ts';
import { type MqttSettings, settingsSchema } from './settings.ts';

export type { MqttSettings } from './settings.ts';

const mqtt: BrokerDefinition<MqttSettings> = defineBroker<MqttSettings>({
  name: 'mqtt',
  apiVersion: BROKER_API_VERSION,
  reportsChanges: true,
  version: CORE_VERSION,
  configSchema: settingsSchema,
  checkConfig: ({ listeners, mappings, catchAll, amqpFilters, bridges }) => {
    checkListeners(listeners, 'listeners', { quic: true });
    new TopicMapping(mappings, catchAll);
    checkAmqpFilters(amqpFilters);
    checkBridges(bridges);
  },
  open: (ctx) => MqttBroker.open(ctx),
});

export default mqtt;
