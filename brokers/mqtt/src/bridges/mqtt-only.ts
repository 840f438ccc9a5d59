import { hasWildcard } from '@robustmq/broker-common/internal/topics';
import type { ConnectionServices } from '../connection.ts';
import { targetName } from '../delayed.ts';
import type { BridgeSettings, BridgeTopic } from './settings.ts';

/** The settings that decide which topics a bridge reaches. */
export type Reach = Pick<BridgeSettings, 'topics' | 'mqttOnly'>;

/**
 * Limits a bridge to MQTT's own topics, and to those that a pattern spells out. It may subscribe to anything, and the
 * messages of other topics are skipped.
 */
export function limitedToMqtt(services: ConnectionServices, bridge: Reach): ConnectionServices {
  const { directPublishing, publishing, rights } = services;
  const [incoming, outgoing] = [namedTopicsOf(bridge, 'in'), namedTopicsOf(bridge, 'out')];
  const reads = readsOf(bridge, rights);
  const mayWrite = (name: string): boolean => incoming.has(name) || rights.isMqttOnly(name);
  return {
    ...services,
    publishing: bridge.mqttOnly ? directPublishing : publishing,
    checksEachName: true,
    authorize: (_, operation, name) => operation === 'read' || mayWrite(targetName(name)),
    mayRead: (_, name) => reads(name),
    mayReadFrom: (_, name, topic) => outgoing.has(name) || !rights.wasNameOf(name, topic),
  };
}

/** Whether the bridge may send the messages with a name. */
export function readsOf(bridge: Reach, rights: ConnectionServices['rights']): (name: string) => boolean {
  const named = namedTopicsOf(bridge, 'out');
  return (name) => named.has(name) || rights.isMqttOnly(name);
}

/** The local names of the patterns without a wildcard, which reach a topic that has such a name. */
export function namedTopicsOf({ topics, mqttOnly }: Reach, way?: 'in' | 'out'): ReadonlySet<string> {
  const counts = ({ pattern, direction }: BridgeTopic): boolean =>
    !mqttOnly && !hasWildcard(pattern) && (way === undefined || direction === way || direction === 'both');
  return new Set(topics.filter(counts).map(({ localPrefix, pattern }) => localPrefix + pattern));
}
