import type { Broker } from '@robustmq/core';
import type { ConfiguredBroker } from '@robustmq/core/config';
import { listenError } from './listen-error.ts';

export async function openBroker(
  broker: ConfiguredBroker,
  common: Omit<Parameters<ConfiguredBroker['definition']['open']>[0], 'instance' | 'config'>,
): Promise<Broker> {
  const logger = common.logger.child({ broker: broker.name });
  try {
    return await broker.definition.open({ ...common, logger, instance: broker.name, config: broker.config });
  } catch (error) {
    const { host, port } = broker.config;
    throw listenError(error, { setting: `brokers.${broker.name}.port`, host: String(host), port: Number(port) });
  }
}
