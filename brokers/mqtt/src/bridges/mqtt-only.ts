import type { ConnectionServices } from '../connection.ts';
import { targetName } from '../delayed.ts';

/** Limits a bridge to MQTT's own topics. It may subscribe to anything, and the messages of other topics are skipped. */
export function limitedToMqtt(services: ConnectionServices): ConnectionServices {
  const { directPublishing, rights } = services;
  return {
    ...services,
    publishing: directPublishing,
    isMqttOnly: true,
    authorize: (_, operation, name) => operation === 'read' || rights.isMqttOnly(targetName(name)),
    mayRead: (_, name) => rights.isMqttOnly(name),
    mayReadFrom: (_, _name, topic) => !rights.isLeft(topic),
  };
}
