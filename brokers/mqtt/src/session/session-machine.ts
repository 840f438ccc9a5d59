/**
 * Persistent sessions as a pure state machine: a command goes in, records and responses come out.
 *
 *     none       connect -> connected
 *     connected  leave, or the node was killed -> away; another connection takes over -> connected
 *     away       connect -> connected; the will's delay is over -> away, and the will is published; expired -> none
 *     any        connect with a clean start, or by another user -> the old session is gone
 *     away       its user is deleted -> none
 */
import type { Answer, Machine, Reply } from '@robustmq/broker-common';
import type { RobustError } from '@robustmq/core';
import type {
  ChangeCommand,
  ClientCommand,
  Command,
  ConnectAnswer,
  ConnectCommand,
  EndedSession,
  LeaveCommand,
  LiveGatewaysCommand,
  ReceiveCommand,
  ResumedSession,
  SessionCommand,
  SubscribeCommand,
} from './commands.ts';
import { gatewayOf, nodeOf } from './connection-id.ts';
import { dueWills, publishWill, storeDueWill, type WillCallbacks } from './due-wills.ts';
import { listSessions } from './listing.ts';
import {
  doneRecord,
  filterRecord,
  flightRecord,
  positionsIn,
  receivedRecord,
  type StoredPlace,
  type StoredSession,
  sessionRecord,
} from './records.ts';
import { type Extras, Sessions, shardOf } from './sessions.ts';
import { sharedParts } from './shared-filter.ts';
import { StepContext } from './step-context.ts';

/**
 * Limits on the filters stored in the session's own record, which keep a step small. A typical device has few filters,
 * so its session is one record.
 */
const MAX_INLINE_FILTERS = 16;
const MAX_INLINE_FILTER_LENGTH = 1024;
/** Maximum sessions handled per tick. */
const MAX_DUE = 100;
/** A tick ends after this many bytes, so that its records fit in one batch. */
const TICK_BYTES = 256 * 1024;
/** After a crash, clients that are still alive get this long to reconnect before their wills are published. */
const WILL_GRACE_MS = 30_000;

export interface SessionCallbacks extends WillCallbacks {
  /** Notified only of sessions with shared subscriptions. */
  readonly ended: Reply<EndedSession>;
  /**
   * Set in a cluster. Called after loading sessions whose clients may be connected elsewhere; the host responds with
   * the `living` command.
   */
  readonly restored?: (() => void) | undefined;
  /** Delays the response to a CONNECT until the client's will is published and its old session has left its groups. */
  afterCleanup(client: string, to: Reply<ConnectAnswer>): Reply<ConnectAnswer>;
  isDeleted(user: string): boolean;
}

export function sessionMachine(callbacks: SessionCallbacks): Machine<Sessions, SessionCommand, Answer> {
  return {
    create: () => new Sessions(),
    apply: (sessions, record) => sessions.apply(record),
    handle(sessions, command, now) {
      const context = new StepContext();
      if (command.type === 'connect')
        connect(
          sessions,
          { ...command, to: callbacks.afterCleanup(command.client, command.to) },
          now,
          context,
          callbacks,
        );
      else if (command.type === 'will') publishWill(sessions, command, context);
      else if (command.type === 'users') wakeOwnerless(sessions, now, callbacks);
      else if (command.type === 'living') disconnectDeadGateways(sessions, command, now);
      else if (command.type === 'list') context.answer(command.to, listSessions(sessions, command));
      else handleClientCommand(sessions, command, now, context, callbacks);
      return context;
    },
    due: (sessions) => sessions.next,
    tick(sessions, now) {
      const context = new StepContext();
      for (let handled = 0; handled < MAX_DUE && context.bytes < TICK_BYTES; handled++) {
        const client = sessions.takeDue(now);
        if (client === undefined) break;
        if (!sessions.connections.has(client)) advance(sessions, client, now, context, callbacks);
      }
      return context;
    },
    loaded(sessions, now) {
      sessions.scan(now);
      for (const client of sessions.connectedAtEnd()) {
        const by = callbacks.restored && sessions.get(client)?.by;
        if (by === undefined) sessions.wake(client, now);
        else sessions.connections.set(client, by);
      }
      wakeOwnerless(sessions, now, callbacks);
      for (const due of dueWills(sessions)) callbacks.willIsDue.answered(due);
      callbacks.restored?.();
    },
    owed: () => [],
  };
}

/** Performs the due action of a session without a connection. */
function advance(
  sessions: Sessions,
  client: string,
  now: number,
  context: StepContext,
  callbacks: SessionCallbacks,
): void {
  const session = sessions.get(client);
  if (session === undefined) return;
  const { will, willAt = 0, ...rest } = session;
  if (will !== undefined && session.willOf !== undefined) return; // it is being published
  if (isOwnerless(session, callbacks)) remove(sessions, client, context, callbacks);
  else if (session.away === undefined) context.put(client, awaySince(session, now, WILL_GRACE_MS));
  else if (will !== undefined && willAt <= now) {
    storeDueWill(sessions, { client, will }, now, context, callbacks);
    context.put(client, { ...rest, due: session.away + session.expiry * 1000 });
  } else if (session.away + session.expiry * 1000 <= now) remove(sessions, client, context, callbacks);
  else if (session.due !== null) sessions.wake(client, Math.max(session.due, now + 1)); // it was woken early
}

function isOwnerless({ user, isReadmitted }: StoredSession, callbacks: SessionCallbacks): boolean {
  return user !== undefined && isReadmitted !== true && callbacks.isDeleted(user);
}

function wakeOwnerless(sessions: Sessions, now: number, callbacks: SessionCallbacks): void {
  for (const client of sessions.ownedBy((user) => callbacks.isDeleted(user))) sessions.wake(client, now);
}

/** Handles a command from a connection that holds, or held, a session. */
function handleClientCommand(
  sessions: Sessions,
  command: Exclude<ClientCommand, ConnectCommand>,
  now: number,
  context: StepContext,
  callbacks: SessionCallbacks,
): void {
  const { type, client, connection } = command;
  if (type === 'leave' && sessions.newest.get(client) === connection) sessions.newest.delete(client);
  if (!isCurrent(sessions, command)) context.refuse(command.to);
  else if (type === 'leave') leave(sessions, command, now, context, callbacks);
  else if (type === 'receive') receive(sessions, command, context);
  else change(sessions, command, context);
}

/** Also true for a connection whose node was wrongly presumed dead. */
function isCurrent(sessions: Sessions, { client, connection }: Command): boolean {
  if (sessions.connections.get(client) === connection) return true;
  if (sessions.get(client)?.by !== connection) return false;
  sessions.connections.set(client, connection);
  return true;
}

function connect(
  sessions: Sessions,
  command: ConnectCommand,
  now: number,
  context: StepContext,
  callbacks: SessionCallbacks,
): void {
  const isCluster = callbacks.restored !== undefined;
  const { client, connection, expiry, will, to, isForced = false, waitsUntil = 0 } = command;
  const isIn = command.isIn === true && now >= waitsUntil;
  const known = sessions.get(client);
  const { user = known?.user } = command;
  // a retry, because the response was lost
  const isRepeated = known?.by === connection;
  const isOtherUser = known?.user !== undefined && known.user !== user;
  const cleanStart = command.cleanStart || isOtherUser || (!isRepeated && hasExpired(known, now));
  const heldBy = isCluster && !isForced && !isRepeated ? sessions.connections.get(client) : undefined;
  if (heldBy !== undefined) {
    sessions.newest.set(client, connection);
    context.answer(to, { isStored: false, found: undefined, heldBy });
    return;
  }
  const newest = sessions.newest.get(client) ?? connection;
  if (isForced && !isRepeated && newest !== connection) {
    context.refuse(to);
    return;
  }
  if (isForced) sessions.newest.delete(client);
  else if (newest !== connection) sessions.newest.set(client, connection);
  const isOver = cleanStart || known?.isBrief === true;
  const left = isOver || (isRepeated && known?.isNew === true) ? undefined : known;
  // a session that ends publishes its will at once; one that is resumed in time cancels it [MQTT-3.1.2-8, 3.1.3-9]
  const isLeftNow = known?.due === null && !isRepeated;
  const { will: lastWill, willAt = isLeftNow ? now + WILL_GRACE_MS : undefined } = known ?? {};
  if (lastWill !== undefined && !isIn && willAt !== undefined && (isOver || willAt <= now))
    storeDueWill(sessions, { client, will: lastWill }, now, context, callbacks);
  if (known !== undefined && cleanStart) remove(sessions, client, context, callbacks);
  const isStored = expiry > 0 || left !== undefined;
  if (isStored || isCluster) {
    sessions.connections.set(client, connection);
    context.put(client, {
      due: null,
      ...(isCluster && {
        by: connection,
        ...(left === undefined && { isNew: true }),
        ...(!isStored && { isBrief: true }),
      }),
      ...positionsIn(left ?? { next: [], sent: [] }),
      expiry,
      filters: left?.filters ?? [],
      ...(will && { will }),
      ...(typeof user === 'string' && { user }),
      ...(command.isReadmitted && { isReadmitted: true }),
    });
    // otherwise late commands from an earlier connection would be stored without a session
  } else sessions.connections.delete(client);
  context.answer(to, { isStored, found: left && resumedSession(sessions, client, left) });
}

/** A tick removes an expired session, but its client may reconnect before that, or take it over [MQTT-3.1.2-23]. */
function hasExpired(session: StoredSession | undefined, now: number): boolean {
  return session !== undefined && (session.away ?? now) + session.expiry * 1000 <= now;
}

function disconnectDeadGateways(sessions: Sessions, { gateways, silent }: LiveGatewaysCommand, now: number): void {
  for (const [client, connection] of sessions.connections) {
    const gateway = gatewayOf(connection);
    if (gateways.has(gateway) || silent.has(nodeOf(gateway))) continue;
    sessions.connections.delete(client);
    sessions.wake(client, now);
  }
}

function resumedSession(sessions: Sessions, client: string, session: StoredSession): ResumedSession {
  const extras = sessions.extras(client);
  const done = new Map(extras?.done);
  for (const { place } of extras?.flights.values() ?? []) if (place !== undefined) advanceDone(done, place);
  return {
    ...positionsIn(session),
    filters: [...session.filters, ...(extras?.filters.values() ?? [])],
    received: [...(extras?.received ?? [])],
    flights: [...(extras?.flights ?? [])].map(([packetId, flight]) => ({ packetId, flight })),
    done: [...done.values()],
  };
}

function leave(
  sessions: Sessions,
  command: LeaveCommand,
  now: number,
  context: StepContext,
  callbacks: SessionCallbacks,
): void {
  const { client, expiry, hasWill, next, to } = command;
  const known = sessions.get(client);
  sessions.connections.delete(client);
  context.answer(to, undefined);
  if (known === undefined) return;
  // a clean session's will was already published by its node, and a deleted user's will is dropped
  if (known.isBrief || isOwnerless(known, callbacks)) {
    remove(sessions, client, context, callbacks);
    return;
  }
  const { will, by: _, isNew: __, ...session } = known;
  // a session that ends with its connection is removed once its will is published
  context.put(
    client,
    awaySince({ ...session, expiry, ...positionsIn(command), ...(hasWill && will && { will }) }, now, 0),
  );
  // after a crash the client may not have reached these positions again
  const reached = new Map(next.map((place) => [shardOf(place), place[2]]));
  const done = [...(sessions.extras(client)?.done.values() ?? [])];
  const ahead = done.filter((place) => place[2] > (reached.get(shardOf(place)) ?? 0));
  if (ahead.length < done.length) context.records.push(doneRecord(client, ahead.length === 0 ? null : ahead));
}

/**
 * `graceMs` is the minimum delay of the will, and of the removal of a clean session, whose client may still be
 * connected.
 */
function awaySince(session: StoredSession, now: number, graceMs: number): StoredSession {
  const ends = now + Math.max(session.expiry * 1000, session.isBrief ? graceMs : 0);
  if (session.will === undefined) return { ...session, due: ends, away: now };
  const willAt = Math.max(Math.min(now + session.will.delay * 1000, ends), now + graceMs);
  return { ...session, due: willAt, away: now, willAt };
}

function receive(sessions: Sessions, { client, packetId, message, to }: ReceiveCommand, context: StepContext): void {
  if (sessions.extras(client)?.received.has(packetId) === true) {
    context.answer(to, undefined);
    return;
  }
  const receiving = sessions.receiving.get(client) ?? new Map<number, ReceiveCommand['to'][]>();
  // the client has reconnected and resends a message that is still being stored
  if (receiving.get(packetId)?.push(to) !== undefined) return;
  const waiting = [to];
  sessions.receiving.set(client, receiving.set(packetId, waiting));
  const settled = (error: RobustError | undefined): StepContext => {
    const step = new StepContext();
    receiving.delete(packetId);
    // otherwise its session has ended meanwhile
    if (sessions.receiving.get(client) === receiving) {
      if (error === undefined) step.records.push(receivedRecord(client, packetId, true));
      if (receiving.size === 0) sessions.receiving.delete(client);
    }
    for (const each of waiting) step.answer(each, error);
    return step;
  };
  context.publish = { messages: [message], published: () => settled(undefined), refused: settled };
}

function change(sessions: Sessions, command: SubscribeCommand | ChangeCommand, context: StepContext): void {
  const { client } = command;
  const session = sessions.get(client);
  const extras = sessions.extras(client);
  context.answer(command.to, undefined);
  if (session === undefined) return;
  switch (command.type) {
    case 'stand': {
      const { away: _, willAt: __, ...connected } = session;
      context.put(client, { ...connected, due: null, ...positionsIn(command) });
      break;
    }
    case 'subscribe':
      subscribe(session, extras, command, context);
      break;
    case 'sending':
      context.records.push(flightRecord(client, command.packetId, command.flight));
      break;
    case 'done':
      context.records.push(
        flightRecord(client, command.packetId, { ...extras?.flights.get(command.packetId), released: true }),
      );
      break;
    case 'forgotten':
      forget(client, extras, command.packetId, context);
      break;
    case 'released':
      context.records.push(receivedRecord(client, command.packetId, false));
  }
}

/** Messages are sent in offset order, so once one is done, nothing below the highest sent offset may be sent as new. */
function forget(client: string, extras: Extras | undefined, packetId: number, context: StepContext): void {
  const place = extras?.flights.get(packetId)?.place;
  context.records.push(flightRecord(client, packetId, null));
  if (extras === undefined || place === undefined) return;
  const done = new Map(extras.done);
  if (advanceDone(done, place)) context.records.push(doneRecord(client, [...done.values()]));
}

/** Records that the message at this position was sent. @returns false if that was already recorded */
function advanceDone(done: Map<string, StoredPlace>, place: StoredPlace): boolean {
  const [topicId, shard, offset] = place;
  if ((done.get(shardOf(place))?.[2] ?? 0) > offset) return false;
  done.set(shardOf(place), [topicId, shard, offset + 1]);
  return true;
}

function subscribe(
  session: StoredSession,
  extras: Extras | undefined,
  command: SubscribeCommand,
  context: StepContext,
): void {
  const { client, add, remove } = command;
  const gone = new Set([...remove, ...add.map(({ filter }) => filter)]);
  const filters = session.filters.filter(({ filter }) => !gone.has(filter));
  for (const name of gone) if (extras?.filters.has(name)) context.records.push(filterRecord(client, name, null));
  for (const filter of add)
    if (
      filters.length < MAX_INLINE_FILTERS &&
      filter.filter.length <= MAX_INLINE_FILTER_LENGTH &&
      filter.since === undefined
    )
      filters.push(filter);
    else context.records.push(filterRecord(client, filter.filter, filter));
  context.put(client, { ...session, filters, ...positionsIn(command) });
}

/**
 * The session row is deleted last, so that if a crash keeps only the first records, the rest is still found and
 * removed.
 */
function remove(sessions: Sessions, client: string, context: StepContext, { ended }: SessionCallbacks): void {
  sessions.receiving.delete(client);
  const extras = sessions.extras(client);
  const filters = [...(sessions.get(client)?.filters ?? []), ...(extras?.filters.values() ?? [])];
  const shared = filters.filter(({ filter }) => sharedParts(filter).name !== undefined);
  if (shared.length > 0) context.answer(ended, { client, shared });
  if (extras !== undefined) {
    for (const name of extras.filters.keys()) context.records.push(filterRecord(client, name, null));
    for (const packetId of extras.received) context.records.push(receivedRecord(client, packetId, false));
    for (const packetId of extras.flights.keys()) context.records.push(flightRecord(client, packetId, null));
    if (extras.done.size > 0) context.records.push(doneRecord(client, null));
  }
  context.records.push(sessionRecord(client, null));
}
