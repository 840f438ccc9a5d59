import { topicFilterProblem } from '@robustmq/broker-common/internal/topics';
import type { Principal, Resource } from '@robustmq/core';
import type { AdminContext } from '../../admin/context.ts';

/** An MQTT name or filter as the broker authorizes it. A node without that broker does not know its topics. */
export function mqttResource(context: AdminContext, principal: Principal | undefined, name: string): Resource {
  const broker = context.brokers.find(({ retained }) => retained);
  const store = topicFilterProblem(name) === undefined ? broker?.retained : undefined;
  return (principal && store?.resourceOf(principal, name)) ?? { type: 'mqtt-topic', name };
}
