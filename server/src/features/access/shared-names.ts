import { AmqpPermissions, CatchAllNames, leavesMqttPublishers, TimeBudget } from '@robustmq/broker-common/internal';
import { holdOn, servicesOf } from '@robustmq/core/internal';
import type { AdminContext } from '../../admin/context.ts';
import type { NodeParts } from '../../node/node-parts.ts';
import { warnOfNames } from './name-warning.ts';

/** Warns where a name that protocols share gives a user more or fewer messages, which may or may not be intended. */
export function warnOfSharedNames(context: AdminContext, parts: NodeParts): void {
  warnOfNames(parts, {
    code: 'QUEUE_SHARES_TOPIC',
    text: 'users with only a RabbitMQ permission reach the topics and MQTT names of these queues',
    search: async (limit) => (await AmqpPermissions.of(context.access)?.exposedTopics?.(limit)) ?? [],
  });
  warnOfNames(parts, {
    code: 'MQTT_NAME_TAKEN',
    text: 'users who are limited to MQTT miss the MQTT messages that are stored in these topics',
    search: async (limit) => {
      const names = servicesOf(context.storage()).get(CatchAllNames);
      const budget = new TimeBudget(parts.machineClock);
      const found: string[] = [];
      for (const { name } of [...context.storage().topics()].filter((topic) => names?.taken.has(topic))) {
        if (names?.hasExcludedReader(name) && found.push(name) === limit) break;
        await budget.turn();
      }
      return found;
    },
  });
  warnOfNames(parts, {
    code: 'MQTT_NAME_LEFT',
    text: 'MQTT messages with the names of these topics go to the catch-all topic, because their creators had no rights to those MQTT names',
    search: async () => {
      const names = servicesOf(context.storage()).get(CatchAllNames);
      return (
        [...context.storage().topics()]
          // an import leaves the name of every queue, so a queue is listed only once a client uses its name
          .filter((topic) => (leavesMqttPublishers(topic) && !holdOn(topic)) || names?.bypassed.has(topic))
          .flatMap(({ name }) => (names?.mayHold({ name: names.topic, internal: false }, name) ? name : []))
      );
    },
  });
}
