/**
 * A QoS 2 message of a shared subscription is sent in three steps: the session stores it as unclaimed, the member
 * claims it from the group, and the session stores the result. After a crash at any step, exactly one member has it.
 */
import type { GroupClaims } from '../fanout/group-claims.ts';
import type { InFlight } from './outbox.ts';
import type { PersistentSession } from './persistent-session.ts';
import type { Session } from './session.ts';

/** The last two steps. Calls `then` with whether the message is this client's to send. */
export function claimShared(
  claims: GroupClaims | undefined,
  session: Session,
  persistent: PersistentSession | undefined,
  flight: InFlight,
  then: (isGranted: boolean) => void,
): void {
  const { unclaimedIn: group, claimToken: token, shard, offset, packetId } = flight;
  if (claims === undefined || group === undefined || shard === undefined || session.closed) {
    then(true);
    return;
  }
  const claim = { shard, offset, token, isResumed: flight.group === undefined, isWanted: () => !session.closed };
  void claims.claim(group, claim).then((isGranted) => {
    if (persistent === undefined || session.closed) return then(isGranted);
    persistent.remember(isGranted ? { type: 'claimed', flight } : { type: 'forgotten', packetId }, () => {
      flight.unclaimedIn = undefined;
      if (isGranted && token !== undefined) claims.release(group, token);
      then(isGranted);
    });
  });
}
