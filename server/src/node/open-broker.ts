import { type Broker, RobustError } from '@robustmq/core';
import type { ConfiguredBroker } from '@robustmq/core/internal/config';
import { listenError } from './listen-error.ts';

export async function openBroker(
  broker: ConfiguredBroker,
  common: Omit<Parameters<ConfiguredBroker['definition']['open']>[0], 'instance' | 'config'>,
): Promise<Broker> {
  const logger = common.logger.child({ broker: broker.name });
  try {
    return await broker.definition.open({ ...common, logger, instance: broker.name, config: broker.config });
  } catch (error) {
    // a broker may have several listeners, and only its own error says which one failed
    if (error instanceof RobustError && (error.code === 'PORT_IN_USE' || error.code === 'BIND_FAILED')) throw error;
    const { host, port } = broker.config;
    throw listenError(error, { setting: `brokers.${broker.name}`, host: String(host), port: Number(port) });
  }
}
