import { Access } from '@robustmq/broker-common/internal/access';
import type { BrokerContext, Principal } from '@robustmq/core';
import { amqpRefusal } from './amqp-refusal.ts';
import type { NameRights } from './name-rights.ts';
import type { MqttSettings } from './settings.ts';

/**
 * Explains a refused publish that is probably the operator's oversight. Undefined if the user's MQTT rights just leave
 * the name out.
 */
export function publishRefusal(
  ctx: BrokerContext<MqttSettings>,
  rights: NameRights,
  principal: Principal,
  name: string,
): string | undefined {
  const { accessControl: access, config } = ctx;
  const why = amqpRefusal(ctx, principal, 'write', rights.resourceOf(principal, name));
  if (why !== undefined) return why;
  if (rights.isLostToTopic(principal, name))
    return `the topic ${name} has this MQTT name, and needs a rule of its own: acl add allow USER write topic ${name}`;
  if (!(access instanceof Access) || access.dataRulesOf(principal).length > 0) return undefined;
  const topics = [config.catchAll, ...config.mappings.map(({ topic }) => topic)];
  return access.hasMqttRights(principal, topics) ? undefined : 'the user has no role or rule that allows MQTT';
}
