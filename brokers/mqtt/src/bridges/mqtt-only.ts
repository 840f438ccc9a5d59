import type { ConnectionServices } from '../connection.ts';
import { targetName } from '../delayed.ts';

/** Limits a bridge to MQTT's own topics. It may subscribe to anything, and the messages of other topics are skipped. */
export function limitedToMqtt(services: ConnectionServices): ConnectionServices {
  const { publishing, includes } = services.mqttOnly;
  return {
    ...services,
    publishing,
    checksEachName: true,
    authorize: (_, operation, name) => operation === 'read' || includes(targetName(name)),
    mayRead: (_, name) => includes(name),
  };
}
