import type { Config } from '@robustmq/core/internal/config';

type Broker = Config['brokers'][number];

/** The order of the configuration, except that the AMQP broker opens after the MQTT broker whose bridge it joins. */
export function inOpeningOrder(brokers: readonly Broker[]): readonly Broker[] {
  if (!brokers.some(createsBridge)) return brokers;
  return [...brokers.filter((broker) => !isAmqp(broker)), ...brokers.filter(isAmqp)];
}

export function createsBridge({ definition, config }: Broker): boolean {
  return definition.name === 'mqtt' && config.amqpVirtualHost !== undefined;
}

export function isAmqp({ definition, source }: Broker): boolean {
  return definition.name === 'amqp' && source === 'first-party';
}
