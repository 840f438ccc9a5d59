import type { Disconnect } from '../codec/packet/disconnect.ts';
import { REASON } from '../codec/reason-codes.ts';
import { protocolError } from '../errors.ts';
import type { Session } from '../session/session.ts';

/** The client disconnects. Its will is discarded unless the reason code says otherwise [MQTT-3.14.4-3]. */
export function onDisconnect(session: Session, { reason, properties }: Disconnect): void {
  const { client, limits } = session;
  const { sessionExpiry } = properties;
  if (sessionExpiry !== undefined) {
    if (sessionExpiry > 0 && (client.connect.properties.sessionExpiry ?? 0) === 0)
      throw protocolError('a session expiry in the DISCONNECT after none in the CONNECT (section 3.14.2.2.2)');
    client.expiry = Math.min(sessionExpiry, Math.floor(limits.maxSessionExpiryMs / 1000));
  }
  if (reason === REASON.success) client.will = undefined;
  session.end(
    reason < REASON.unspecifiedError
      ? 'the client disconnected'
      : `the client disconnected with reason 0x${reason.toString(16)}`,
    true,
  );
}
