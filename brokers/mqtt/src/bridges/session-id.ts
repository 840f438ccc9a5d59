/** Client ids with this prefix are refused on the listeners, so that no client can take a bridge's session. */
export const BRIDGE_CLIENT_PREFIX = '$bridge/';

/** All MQTT brokers of a node share one session store, so the id includes the broker's name. */
export function bridgeSessionId(instance: string, name: string): string {
  return `${BRIDGE_CLIENT_PREFIX}${instance}/${name}`;
}

export function parseBridgeSessionId(clientId: string): { instance: string; name: string } | undefined {
  if (!clientId.startsWith(BRIDGE_CLIENT_PREFIX)) return undefined;
  const [instance, name, more] = clientId.slice(BRIDGE_CLIENT_PREFIX.length).split('/');
  return instance && name && more === undefined ? { instance, name } : undefined;
}
