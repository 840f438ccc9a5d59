/** The Kafka broker plug-in. `connection.ts` implements the protocol state, and `net/` connects it to sockets. */

import { checkListeners } from '@robustmq/broker-common';
import { BROKER_API_VERSION, type BrokerDefinition, defineBroker } from '@robustmq/core';
import { CORE_VERSION } from '@robustmq/core/internal/runtime';
import { openKafkaBroker } from './broker.ts';
import { type KafkaSettings, settingsSchema } from './settings.ts';

export type { KafkaSettings } from './settings.ts';

const broker: BrokerDefinition<KafkaSettings> = defineBroker({
  name: 'kafka',
  apiVersion: BROKER_API_VERSION,
  reportsChanges: true,
  version: CORE_VERSION,
  configSchema: settingsSchema,
  checkConfig: ({ listeners }) => checkListeners(listeners, 'listeners', { advertised: true }),
  open: openKafkaBroker,
});

export default broker;
