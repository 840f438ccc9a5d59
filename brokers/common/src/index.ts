/** What a broker plug-in builds on. See docs/reference/plug-ins/writing-a-broker.md. */

export { RESERVED_PREFIX } from './mqtt/message/properties-to-headers.ts';
export type { ListenerSettings } from './net/listener-settings.ts';
export { checkListeners } from './net/listeners.ts';
export type { Protocol, ProtocolClient, ProtocolSession } from './protocol/protocol.ts';
export { serveProtocol } from './protocol/serve-protocol.ts';
export { type ProtocolSettings, protocolSchema } from './protocol/settings.ts';
export { utf8Text } from './utf8.ts';
