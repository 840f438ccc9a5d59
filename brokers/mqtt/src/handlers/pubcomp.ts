import type { Pubcomp } from '../codec/packet/pubcomp.ts';
import { protocolError } from '../errors.ts';
import type { Session } from '../session/session.ts';

/** The client has released the packet id, which may now be reused. */
export function onPubcomp(session: Session, { packetId }: Pubcomp): void {
  const { outbox, port } = session;
  const flight = outbox.get(packetId);
  if (flight === undefined) return; // duplicate acknowledgement
  if (flight.state !== 'released')
    throw protocolError(`a PUBCOMP for a message that was not released (section 4.3.${flight.qos + 1})`);
  outbox.done(packetId);
  port.remember({ type: 'forgotten', packetId }, () => {});
  session.pump();
}
