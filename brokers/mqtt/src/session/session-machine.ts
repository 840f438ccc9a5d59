/**
 * Sessions that outlive their connections, as a pure machine: a command in, records and answers out.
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
  DueWill,
  EndedSession,
  LeaveCommand,
  LeftSession,
  LivingCommand,
  ReceiveCommand,
  SessionCommand,
  SubscribeCommand,
} from './commands.ts';
import { gatewayOf, nodeOf } from './connection-id.ts';
import { dueWills, publishWill, storeDueWill } from './due-wills.ts';
import { listSessions } from './listing.ts';
import {
  doneRecord,
  filterRecord,
  flightRecord,
  receivedRecord,
  type StoredPlace,
  type StoredSession,
  sessionRecord,
  standingIn,
} from './records.ts';
import { type Extras, Sessions, shardOf } from './sessions.ts';
import { sharedParts } from './shared-filter.ts';
import { Turn } from './turn.ts';

/** So that a step stays small: a device has few filters, and its session is one record. */
const FIRST_FILTERS = 16;
const LONG_FILTER = 1024;
/** Sessions that one tick looks after. */
const MAX_DUE = 100;
/** A tick ends after this, so that its records stay in one batch. */
const TICK_BYTES = 256 * 1024;
/** After a crash: clients that are still there come back within this. */
const WILL_PATIENCE_MS = 30_000;

export interface SessionSurroundings {
  /** Answers with the `will` command. */
  readonly willIsDue: Reply<DueWill>;
  /** Told only of sessions with shared subscriptions. */
  readonly ended: Reply<EndedSession>;
  /** Set in a cluster. Called when sessions were read whose clients may be connected elsewhere; answers with the `living` command. */
  readonly restored?: (() => void) | undefined;
  /** Holds the answer to a CONNECT back until the client's will is published and its old session has left its groups. */
  afterCleanup(client: string, to: Reply<ConnectAnswer>): Reply<ConnectAnswer>;
  isDeleted(user: string): boolean;
}

export function sessionMachine(around: SessionSurroundings): Machine<Sessions, SessionCommand, Answer> {
  return {
    create: () => new Sessions(),
    apply: (sessions, record) => sessions.apply(record),
    handle(sessions, command, now) {
      const turn = new Turn();
      if (command.type === 'connect')
        connect(sessions, { ...command, to: around.afterCleanup(command.client, command.to) }, now, turn, around);
      else if (command.type === 'will') publishWill(sessions, command, turn);
      else if (command.type === 'users') wakeOwnerless(sessions, now, around);
      else if (command.type === 'living') leaveDead(sessions, command, now);
      else if (command.type === 'list') turn.answer(command.to, listSessions(sessions, command));
      else take(sessions, command, now, turn, around);
      return turn;
    },
    due: (sessions) => sessions.next,
    tick(sessions, now) {
      const turn = new Turn();
      for (let looks = 0; looks < MAX_DUE && turn.bytes < TICK_BYTES; looks++) {
        const client = sessions.takeDue(now);
        if (client === undefined) break;
        if (!sessions.connections.has(client)) advance(sessions, client, now, turn, around);
      }
      return turn;
    },
    loaded(sessions, now) {
      sessions.look(now);
      for (const client of sessions.left()) {
        const by = around.restored && sessions.get(client)?.by;
        if (by === undefined) sessions.wake(client, now);
        else sessions.connections.set(client, by);
      }
      wakeOwnerless(sessions, now, around);
      for (const due of dueWills(sessions)) around.willIsDue.answered(due);
      around.restored?.();
    },
    owed: () => [],
  };
}

/** Does what is due for a session without a connection. */
function advance(sessions: Sessions, client: string, now: number, turn: Turn, around: SessionSurroundings): void {
  const session = sessions.get(client);
  if (session === undefined) return;
  const { will, willAt = 0, ...rest } = session;
  if (will !== undefined && session.willOf !== undefined) return; // it is being published
  if (isOwnerless(session, around)) remove(sessions, client, turn, around);
  else if (session.away === undefined) turn.put(client, awaySince(session, now, WILL_PATIENCE_MS));
  else if (will !== undefined && willAt <= now) {
    storeDueWill(sessions, { client, will }, now, turn, around.willIsDue);
    turn.put(client, { ...rest, due: session.away + session.expiry * 1000 });
  } else if (session.away + session.expiry * 1000 <= now) remove(sessions, client, turn, around);
  else if (session.due !== null) sessions.wake(client, Math.max(session.due, now + 1)); // it was woken early
}

function isOwnerless({ user, isReadmitted }: StoredSession, around: SessionSurroundings): boolean {
  return user !== undefined && isReadmitted !== true && around.isDeleted(user);
}

function wakeOwnerless(sessions: Sessions, now: number, around: SessionSurroundings): void {
  for (const client of sessions.ownedBy((user) => around.isDeleted(user))) sessions.wake(client, now);
}

/** What a connection says that has a session, or had it. */
function take(
  sessions: Sessions,
  command: Exclude<ClientCommand, ConnectCommand>,
  now: number,
  turn: Turn,
  around: SessionSurroundings,
): void {
  const { type, client, connection } = command;
  if (type === 'leave' && sessions.newest.get(client) === connection) sessions.newest.delete(client);
  if (!isCurrent(sessions, command)) turn.refuse(command.to);
  else if (type === 'leave') leave(sessions, command, now, turn, around);
  else if (type === 'receive') receive(sessions, command, turn);
  else change(sessions, command, turn);
}

/** Also of a connection whose node was taken for dead, and is not. */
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
  turn: Turn,
  around: SessionSurroundings,
): void {
  const isCluster = around.restored !== undefined;
  const { client, connection, expiry, will, to, isForced = false, waitsUntil = 0 } = command;
  const isIn = command.isIn === true && now >= waitsUntil;
  const known = sessions.get(client);
  const { user = known?.user } = command;
  // its answer was lost on the way
  const isRepeated = known?.by === connection;
  const isOtherUser = known?.user !== undefined && known.user !== user;
  const cleanStart = command.cleanStart || isOtherUser || (!isRepeated && hasExpired(known, now));
  const heldBy = isCluster && !isForced && !isRepeated ? sessions.connections.get(client) : undefined;
  if (heldBy !== undefined) {
    sessions.newest.set(client, connection);
    turn.answer(to, { isStored: false, found: undefined, heldBy });
    return;
  }
  const newest = sessions.newest.get(client) ?? connection;
  if (isForced && !isRepeated && newest !== connection) {
    turn.refuse(to);
    return;
  }
  if (isForced) sessions.newest.delete(client);
  else if (newest !== connection) sessions.newest.set(client, connection);
  const isOver = cleanStart || known?.isBrief === true;
  const left = isOver || (isRepeated && known?.isNew === true) ? undefined : known;
  // a session that ends waits for its will no longer; one that goes on in time has none [MQTT-3.1.2-8, 3.1.3-9]
  const isLeftNow = known?.due === null && !isRepeated;
  const { will: lastWill, willAt = isLeftNow ? now + WILL_PATIENCE_MS : undefined } = known ?? {};
  if (lastWill !== undefined && !isIn && willAt !== undefined && (isOver || willAt <= now))
    storeDueWill(sessions, { client, will: lastWill }, now, turn, around.willIsDue);
  if (known !== undefined && cleanStart) remove(sessions, client, turn, around);
  const isStored = expiry > 0 || left !== undefined;
  if (isStored || isCluster) {
    sessions.connections.set(client, connection);
    turn.put(client, {
      due: null,
      ...(isCluster && {
        by: connection,
        ...(left === undefined && { isNew: true }),
        ...(!isStored && { isBrief: true }),
      }),
      ...standingIn(left ?? { next: [], sent: [] }),
      ...{ expiry, filters: left?.filters ?? [], ...(will && { will }) },
      ...(typeof user === 'string' && { user }),
      ...(command.isReadmitted && { isReadmitted: true }),
    });
  } else sessions.connections.delete(client); // what an earlier connection still sends would be stored for no session
  turn.answer(to, { isStored, found: left && leftSession(sessions, client, left) });
}

/** A tick removes such a session, but its client may be back before that, or take it over [MQTT-3.1.2-23]. */
function hasExpired(session: StoredSession | undefined, now: number): boolean {
  return session !== undefined && (session.away ?? now) + session.expiry * 1000 <= now;
}

function leaveDead(sessions: Sessions, { gateways, silent }: LivingCommand, now: number): void {
  for (const [client, connection] of sessions.connections) {
    const gateway = gatewayOf(connection);
    if (gateways.has(gateway) || silent.has(nodeOf(gateway))) continue;
    sessions.connections.delete(client);
    sessions.wake(client, now);
  }
}

function leftSession(sessions: Sessions, client: string, session: StoredSession): LeftSession {
  const extras = sessions.extras(client);
  const done = new Map(extras?.done);
  for (const { place } of extras?.flights.values() ?? []) if (place !== undefined) raise(done, place);
  return {
    ...standingIn(session),
    filters: [...session.filters, ...(extras?.filters.values() ?? [])],
    received: [...(extras?.received ?? [])],
    flights: [...(extras?.flights ?? [])].map(([packetId, flight]) => ({ packetId, flight })),
    done: [...done.values()],
  };
}

function leave(sessions: Sessions, command: LeaveCommand, now: number, turn: Turn, around: SessionSurroundings): void {
  const { client, expiry, hasWill, next, to } = command;
  const known = sessions.get(client);
  sessions.connections.delete(client);
  turn.answer(to, undefined);
  if (known === undefined) return;
  // the node of a brief session has published its will, and that of a deleted user is dropped
  if (known.isBrief || isOwnerless(known, around)) {
    remove(sessions, client, turn, around);
    return;
  }
  const { will, by: _, isNew: __, ...session } = known;
  // a session that ends with its connection goes when its will is out
  turn.put(client, awaySince({ ...session, expiry, ...standingIn(command), ...(hasWill && will && { will }) }, now, 0));
  // after a crash the client may not have come as far again
  const reached = new Map(next.map((place) => [shardOf(place), place[2]]));
  const done = [...(sessions.extras(client)?.done.values() ?? [])];
  const ahead = done.filter((place) => place[2] > (reached.get(shardOf(place)) ?? 0));
  if (ahead.length < done.length) turn.records.push(doneRecord(client, ahead.length === 0 ? null : ahead));
}

/** `patienceMs`: how long a will waits at least, and what ends with its connection: that may be there all the same. */
function awaySince(session: StoredSession, now: number, patienceMs: number): StoredSession {
  const ends = now + Math.max(session.expiry * 1000, session.isBrief ? patienceMs : 0);
  if (session.will === undefined) return { ...session, due: ends, away: now };
  const willAt = Math.max(Math.min(now + session.will.delay * 1000, ends), now + patienceMs);
  return { ...session, due: willAt, away: now, willAt };
}

function receive(sessions: Sessions, { client, packetId, message, to }: ReceiveCommand, turn: Turn): void {
  if (sessions.extras(client)?.received.has(packetId) === true) {
    turn.answer(to, undefined);
    return;
  }
  const receiving = sessions.receiving.get(client) ?? new Map<number, ReceiveCommand['to'][]>();
  // the client has come back, and sends again what is still on its way
  if (receiving.get(packetId)?.push(to) !== undefined) return;
  const waiting = [to];
  sessions.receiving.set(client, receiving.set(packetId, waiting));
  const settled = (error: RobustError | undefined): Turn => {
    const step = new Turn();
    receiving.delete(packetId);
    // else its session has ended meanwhile
    if (sessions.receiving.get(client) === receiving) {
      if (error === undefined) step.records.push(receivedRecord(client, packetId, true));
      if (receiving.size === 0) sessions.receiving.delete(client);
    }
    for (const each of waiting) step.answer(each, error);
    return step;
  };
  turn.publish = { messages: [message], published: () => settled(undefined), refused: settled };
}

function change(sessions: Sessions, command: SubscribeCommand | ChangeCommand, turn: Turn): void {
  const { client } = command;
  const session = sessions.get(client);
  const extras = sessions.extras(client);
  turn.answer(command.to, undefined);
  if (session === undefined) return;
  switch (command.type) {
    case 'stand': {
      const { away: _, willAt: __, ...connected } = session;
      turn.put(client, { ...connected, due: null, ...standingIn(command) });
      break;
    }
    case 'subscribe':
      subscribe(session, extras, command, turn);
      break;
    case 'sending':
      turn.records.push(flightRecord(client, command.packetId, command.flight));
      break;
    case 'done':
      turn.records.push(
        flightRecord(client, command.packetId, { ...extras?.flights.get(command.packetId), released: true }),
      );
      break;
    case 'forgotten':
      forget(client, extras, command.packetId, turn);
      break;
    case 'released':
      turn.records.push(receivedRecord(client, command.packetId, false));
  }
}

/** Messages go out in the order of their offsets: once one is done, nothing below the furthest that was sent may go out as new. */
function forget(client: string, extras: Extras | undefined, packetId: number, turn: Turn): void {
  const place = extras?.flights.get(packetId)?.place;
  turn.records.push(flightRecord(client, packetId, null));
  if (extras === undefined || place === undefined) return;
  const done = new Map(extras.done);
  if (raise(done, place)) turn.records.push(doneRecord(client, [...done.values()]));
}

/** Notes that the message in this place was sent. @returns false when that is known */
function raise(done: Map<string, StoredPlace>, place: StoredPlace): boolean {
  const [topicId, shard, offset] = place;
  if ((done.get(shardOf(place))?.[2] ?? 0) > offset) return false;
  done.set(shardOf(place), [topicId, shard, offset + 1]);
  return true;
}

function subscribe(session: StoredSession, extras: Extras | undefined, command: SubscribeCommand, turn: Turn): void {
  const { client, add, remove } = command;
  const gone = new Set([...remove, ...add.map(({ filter }) => filter)]);
  const filters = session.filters.filter(({ filter }) => !gone.has(filter));
  for (const name of gone) if (extras?.filters.has(name)) turn.records.push(filterRecord(client, name, null));
  for (const filter of add)
    if (filters.length < FIRST_FILTERS && filter.filter.length <= LONG_FILTER && filter.since === undefined)
      filters.push(filter);
    else turn.records.push(filterRecord(client, filter.filter, filter));
  turn.put(client, { ...session, filters, ...standingIn(command) });
}

/** The row goes last: if a crash keeps only the first records, the rest is still found and removed. */
function remove(sessions: Sessions, client: string, turn: Turn, { ended }: SessionSurroundings): void {
  sessions.receiving.delete(client);
  const extras = sessions.extras(client);
  const filters = [...(sessions.get(client)?.filters ?? []), ...(extras?.filters.values() ?? [])];
  const shared = filters.filter(({ filter }) => sharedParts(filter).name !== undefined);
  if (shared.length > 0) turn.answer(ended, { client, shared });
  if (extras !== undefined) {
    for (const name of extras.filters.keys()) turn.records.push(filterRecord(client, name, null));
    for (const packetId of extras.received) turn.records.push(receivedRecord(client, packetId, false));
    for (const packetId of extras.flights.keys()) turn.records.push(flightRecord(client, packetId, null));
    if (extras.done.size > 0) turn.records.push(doneRecord(client, null));
  }
  turn.records.push(sessionRecord(client, null));
}
