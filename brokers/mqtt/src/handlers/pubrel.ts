import type { Pubrel } from '../codec/packet/pubrel.ts';
import { REASON } from '../codec/reason-codes.ts';
import type { Session } from '../session/session.ts';

/** The client has received its PUBREC, so the next PUBLISH with this packet id is a new message [MQTT-4.3.3-12]. */
export function onPubrel(session: Session, { packetId }: Pubrel): void {
  const { port, received } = session;
  // paho-mqtt also sends a PUBREL for a refused message, and would report success to its application unless the PUBCOMP
  // has an error. Any other unknown id was released before a reconnect, and gets success.
  const reason = session.refused.delete(packetId) ? REASON.packetIdNotFound : REASON.success;
  const complete = (): void => {
    if (session.connected) port.send({ type: 'pubcomp', packetId, reason });
  };
  if (received.delete(packetId)) port.remember({ type: 'released', packetId }, complete);
  else complete();
}
