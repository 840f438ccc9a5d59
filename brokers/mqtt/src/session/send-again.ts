import { offsetAfterTrim } from '@robustmq/broker-common/internal/log';
import { type Filterable, filterMatches } from '@robustmq/broker-common/internal/topics';
import { isStorageError, type Shard } from '@robustmq/core';
import { readWithDeadline } from '@robustmq/core/internal/cluster';
import { sleep } from '@robustmq/core/internal/runtime';
import { instanceAt } from '@robustmq/core/internal/shard';
import { REASON } from '../codec/reason-codes.ts';
import type { Inbox } from '../fanout/inbox.ts';
import { subscriptionWants } from '../fanout/subscription.ts';
import type { RetainedMessage } from '../retained/retained-records.ts';
import type { MqttServices } from '../services.ts';
import type { InFlight, Outbound } from './outbox.ts';
import type { Session } from './session.ts';

const RETRY_MS = 1000;

export interface ResendOptions {
  readonly inbox: Inbox;
  /** Reads a message that does not come from a subscription. Returns undefined at once for any other. */
  readonly readOwn?: ((flight: InFlight) => Promise<Outbound | undefined> | undefined) | undefined;
  /** Resolves when the queue has capacity, or the connection has ended. */
  room(): Promise<unknown>;
  /**
   * Called once every message that can be read now is queued again, so that new messages may follow, `except` from the
   * shards whose store is late. Called again for each of those.
   */
  resumed(except: ReadonlySet<Shard>): void;
}

/**
 * Resends the messages that an earlier connection left in flight. Those whose shard cannot be read follow when it is
 * available again, and removed ones after an undo. Never rejects.
 */
export async function resend(
  session: Session,
  services: Pick<MqttServices, 'clock' | 'logger' | 'retained' | 'storage'>,
  { inbox, readOwn, room: waitForCapacity, resumed }: ResendOptions,
): Promise<void> {
  const { clock, logger, retained } = services;
  const { outbox, port } = session;
  const find = async (flight: InFlight): Promise<Outbound | undefined> => {
    const found = await (readOwn?.(flight) ?? readInFlight(flight, inbox, retained, port));
    return found !== undefined && port.authorize('read', found.message.topic) ? found : undefined;
  };
  const lateInstances = new Set<string>();
  const lateShards = new Set<Shard>();
  const findUnlessLate: SendAgainOptions['find'] = async (flight) => {
    const { shard, offset } = flight;
    if (shard === undefined) return find(flight);
    const instance = instanceAt(shard, offset);
    const found = lateInstances.has(instance) ? 'late' : await readWithDeadline(services, shard, find(flight));
    if (found !== 'late') return found;
    lateInstances.add(instance);
    lateShards.add(shard);
    return 'unavailable';
  };
  const send = (flights: readonly InFlight[], read: SendAgainOptions['find'] = find): Promise<InFlight[]> =>
    sendAgain(session, flights, { find: read, room: waitForCapacity }).catch((err: unknown) => {
      logger.error({ err, client: session.clientId }, 'failed to resend the unacknowledged messages of a client');
      return [];
    });
  const isOpen = (flight: InFlight): boolean => outbox.get(flight.packetId) === flight;
  const sendRest = async (shard: Shard | undefined, flights: readonly InFlight[]): Promise<void> => {
    let unread = flights;
    if (shard !== undefined && lateShards.has(shard)) {
      unread = await send(unread.filter(isOpen));
      lateShards.delete(shard);
      resumed(lateShards);
    }
    while (unread.length > 0) {
      await sleep({ clock }, RETRY_MS);
      if (inbox.closed) return;
      unread = await send(unread.filter(isOpen));
    }
  };
  const rest = await send([...outbox.inFlight()], findUnlessLate);
  resumed(lateShards);
  const shards = new Set([...lateShards, ...rest.map(({ shard }) => shard)]);
  const flightsIn = (shard: Shard | undefined): InFlight[] => rest.filter((flight) => flight.shard === shard);
  await Promise.all([...shards].map((shard) => sendRest(shard, flightsIn(shard))));
}

async function readInFlight(
  { shard, offset, retained: name, copy, qos }: InFlight,
  inbox: Inbox,
  retained: MqttServices['retained'],
  port: Session['port'],
): Promise<Outbound | undefined> {
  const mayReadFrom = port.mayReadFrom?.bind(port);
  if (shard !== undefined) {
    const found = await inbox.again(shard, offset);
    if (found === undefined || mayReadFrom?.(found.message.topic, shard.topic) === false) return undefined;
    return { ...found, qos, tail: { shard }, offset };
  }
  const outboundOf = (message: RetainedMessage): Outbound => {
    const { identifiers } = inbox.matching(message);
    return { message, qos, retain: true, identifiers, copy: message.copy };
  };
  const original = copy && (await retained.at(copy, { mayReadFrom }));
  if (original !== undefined) return outboundOf(original);
  if (name === undefined) return undefined;
  const isWanted = (record: Filterable): boolean =>
    [...inbox.subscriptions.values()].some((one) => filterMatches(one.filter, name) && subscriptionWants(one, record));
  // Compaction removes a message once it is replaced. The session's backlog has its successor, unless that has QoS 0.
  for await (const [message] of retained.find(name, copy && isWanted, undefined, { mayReadFrom }))
    if (message !== undefined && (copy === undefined || message.qos === 0)) return outboundOf(message);
  return undefined;
}

interface SendAgainOptions extends Pick<ResendOptions, 'room'> {
  /**
   * Reads an in-flight message. Returns `undefined` if it no longer exists, or the client may not read it.
   * @throws if it is temporarily unreadable
   */
  find(flight: InFlight): Promise<Outbound | 'unavailable' | undefined>;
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
  /** Shards on a node that is down, or on a store that is late. */
  const unavailable = new Set<Shard | undefined>();
  /** By shard: the log start, if a message below it is kept for an undo. */
  const removedTo = new Map<Shard | undefined, number>();
  const unread = new Set<InFlight>();
  const refused = new Set<InFlight>();
  const claim = async (flight: InFlight): Promise<void> => {
    if (!(await new Promise((resolve) => session.claim(flight, resolve)))) refused.add(flight);
  };
  const unclaimed = flights.filter(({ unclaimedIn, state }) => unclaimedIn !== undefined && state === 'sent');
  if (unclaimed.length > 0) await Promise.all(unclaimed.map(claim));
  for (const flight of flights) {
    const { packetId } = flight;
    const release = (): void => {
      if (session.connected) port.send({ type: 'pubrel', packetId, reason: REASON.success });
    };
    if (flight.state === 'released') {
      release();
      continue;
    }
    if (refused.has(flight)) {
      outbox.done(packetId);
      continue;
    }
    unread.add(flight);
    if (unavailable.has(flight.shard) || flight.offset < (removedTo.get(flight.shard) ?? flight.offset)) continue;
    const outbound = await find(flight).catch((error: unknown) => {
      if (!isStorageError(error)) throw error;
      return offsetAfterTrim(error) ?? ('unavailable' as const);
    });
    if (typeof outbound === 'number') {
      removedTo.set(flight.shard, outbound);
      continue;
    }
    if (outbound === 'unavailable') {
      unavailable.add(flight.shard);
      continue;
    }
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
