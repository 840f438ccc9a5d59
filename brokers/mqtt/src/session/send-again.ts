import type { Inbox } from '@robustmq/broker-common';
import { isStorageError, type Shard, sleep } from '@robustmq/core';
import { REASON } from '../codec/reason-codes.ts';
import type { MqttServices } from '../services.ts';
import type { InFlight, Outbound } from './outbox.ts';
import type { Session } from './session.ts';

const RETRY_MS = 1000;

export interface ResendOptions {
  readonly inbox: Inbox;
  /** Resolves when the queue has capacity, or the connection has ended. */
  room(): Promise<unknown>;
  /** Called once every message that can be read now is queued again, so that new messages may follow. */
  resumed(): void;
}

/**
 * Resends the messages that an earlier connection left in flight. Those whose shard cannot be read follow when it is
 * available again. Never rejects.
 */
export async function resend(
  session: Session,
  { clock, logger, retained }: Pick<MqttServices, 'clock' | 'logger' | 'retained'>,
  { inbox, room: waitForCapacity, resumed }: ResendOptions,
): Promise<void> {
  const { outbox, port } = session;
  const find = async (flight: InFlight): Promise<Outbound | undefined> => {
    const found = await readInFlight(flight, inbox, retained);
    return found !== undefined && port.authorize('read', found.message.topic) ? found : undefined;
  };
  const send = (flights: readonly InFlight[]): Promise<InFlight[]> =>
    sendAgain(session, flights, { find, room: waitForCapacity }).catch((err: unknown) => {
      logger.error({ err, client: session.clientId }, 'failed to resend the unacknowledged messages of a client');
      return [];
    });
  let unread = await send([...outbox.inFlight()]);
  resumed();
  while (unread.length > 0) {
    await sleep({ clock }, RETRY_MS);
    if (inbox.closed) return;
    unread = await send(unread.filter((flight) => outbox.get(flight.packetId) === flight));
  }
}

async function readInFlight(
  { shard, offset, retained: name, copy, qos }: InFlight,
  inbox: Inbox,
  retained: MqttServices['retained'],
): Promise<Outbound | undefined> {
  if (shard !== undefined) {
    const found = await inbox.again(shard, offset);
    return found && { ...found, qos, tail: { shard }, offset };
  }
  if (copy !== undefined) {
    const message = await retained.at(copy);
    return message && { message, qos, retain: true, identifiers: inbox.matching(message).identifiers, copy };
  }
  if (name === undefined) return undefined;
  for await (const [message] of retained.find(name))
    if (message !== undefined) return { message, qos, retain: true, identifiers: [] };
  return undefined;
}

interface SendAgainOptions extends Pick<ResendOptions, 'room'> {
  /**
   * Reads an in-flight message. Returns `undefined` if it no longer exists, or the client may not read it.
   * @throws if it is temporarily unreadable
   */
  find(flight: InFlight): Promise<Outbound | undefined>;
}

/**
 * Resends unacknowledged messages in their original order, under the same packet ids [MQTT-4.4.0-1, 4.6.0-1].
 * @returns the messages that cannot be read now; they keep their ids
 */
async function sendAgain(
  session: Session,
  flights: readonly InFlight[],
  { find, room: waitForCapacity }: SendAgainOptions,
): Promise<InFlight[]> {
  const { outbox, port } = session;
  /** Shards on a node that is down. */
  const unavailable = new Set<Shard | undefined>();
  const unread = new Set<InFlight>();
  for (const flight of flights) {
    const { packetId } = flight;
    const release = (): void => {
      if (session.connected) port.send({ type: 'pubrel', packetId, reason: REASON.success });
    };
    if (flight.state === 'released') {
      release();
      continue;
    }
    unread.add(flight);
    if (unavailable.has(flight.shard)) continue;
    const outbound = await find(flight).catch((error: unknown) => {
      if (!isStorageError(error)) throw error;
      unavailable.add(flight.shard);
      return undefined;
    });
    if (unavailable.has(flight.shard)) continue;
    unread.delete(flight);
    await waitForCapacity();
    if (!session.connected) return [];
    if (outbound !== undefined) outbox.again(outbound, packetId);
    else if (flight.qos === 1) outbox.done(packetId);
    else {
      // retention has removed the message, so the client only has to release the id
      flight.state = 'released';
      port.remember({ type: 'done', packetId }, release);
    }
  }
  return flights.filter((flight) => flight.state === 'sent' && unread.has(flight));
}
