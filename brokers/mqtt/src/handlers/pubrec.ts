import type { Pubrec } from '../codec/packet/pubrec.ts';
import { REASON } from '../codec/reason-codes.ts';
import { protocolError } from '../errors.ts';
import { FAILURE, type Session } from '../session/session.ts';

/**
 * The client has received a QoS 2 message, which is never resent from now on. If the client refuses it instead, the
 * exchange ends here.
 */
export function onPubrec(session: Session, { packetId, reason }: Pubrec): void {
  const { port, outbox } = session;
  const flight = outbox.get(packetId);
  if (flight?.qos === 1) throw protocolError('a PUBREC for a message of QoS 1 (section 4.3.2)');
  if (reason >= FAILURE) {
    if (flight === undefined) return;
    session.rejected(flight, () => {
      outbox.done(packetId);
      port.remember({ type: 'forgotten', packetId }, () => {});
      session.pump();
    });
    return;
  }
  const release = (): void => {
    if (session.connected) port.send({ type: 'pubrel', packetId, reason: REASON.success });
  };
  if (flight?.state !== 'sent') {
    release(); // duplicate PUBREC: resend the PUBREL
    return;
  }
  flight.state = 'released';
  port.remember({ type: 'done', packetId }, release);
}
