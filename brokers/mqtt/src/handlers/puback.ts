import type { Puback } from '../codec/packet/puback.ts';
import { protocolError } from '../errors.ts';
import { FAILURE, type Session } from '../session/session.ts';

/** The client acknowledges or refuses a QoS 1 message. */
export function onPuback(session: Session, { packetId, reason }: Puback): void {
  const flight = session.outbox.get(packetId);
  if (flight === undefined) return; // duplicate acknowledgement
  if (flight.qos !== 1) throw protocolError('a PUBACK for a message of QoS 2 (section 4.3.3)');
  if (reason >= FAILURE) session.rejected(flight, () => done(session, packetId));
  else done(session, packetId);
}

function done(session: Session, packetId: number): void {
  session.outbox.done(packetId);
  session.pump();
}
