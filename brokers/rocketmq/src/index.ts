/** The RocketMQ broker plug-in, which serves the gRPC and remoting protocols. */

import { checkListeners } from '@robustmq/broker-common';
import { BROKER_API_VERSION, type BrokerDefinition, defineBroker } from '@robustmq/core';
import { CORE_VERSION } from '@robustmq/core/internal/runtime';
import { RocketBroker } from './broker.ts';
import { type RocketSettings, settingsSchema } from './settings.ts';

export type { RocketSettings } from './settings.ts';

const rocketmq: BrokerDefinition<RocketSettings> = defineBroker<RocketSettings>({
  name: 'rocketmq',
  apiVersion: BROKER_API_VERSION,
  reportsChanges: true,
  version: CORE_VERSION,
  configSchema: settingsSchema,
  checkConfig: ({ listeners, remoting }) => {
    checkListeners(listeners, 'listeners', { advertised: true });
    checkListeners(remoting.listeners, 'remoting.listeners', { advertised: true });
  },
  open: (ctx) => RocketBroker.open(ctx),
});

export default rocketmq;
