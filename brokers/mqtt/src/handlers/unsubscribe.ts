import type { Unsubscribe } from '../codec/packet/unsubscribe.ts';
import type { Session } from '../session/session.ts';

export function onUnsubscribe({ port }: Session, { packetId, filters }: Unsubscribe): void {
  port.unsubscribe(packetId, filters);
}

/** Called by the `SessionPort` once the subscriptions are removed. Sends the UNSUBACK. */
export function onUnsubscribed(session: Session, packetId: number, codes: readonly number[]): void {
  if (session.connected) session.port.send({ type: 'unsuback', packetId, codes });
}
