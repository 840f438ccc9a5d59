/** The step of the session state machine that creates, resumes or takes over a session. */

import type { Principal } from '@robustmq/core';
import { advanceDone } from './change-steps.ts';
import type { ConnectCommand, ResumedSession } from './commands.ts';
import { remove, WILL_GRACE_MS } from './disconnect-steps.ts';
import { storeDueWill } from './due-wills.ts';
import { storedHolder } from './holder.ts';
import { positionsIn, type StoredSession } from './records.ts';

import type { SessionCallbacks } from './session-callbacks.ts';
import type { Sessions } from './sessions.ts';
import type { StepContext } from './step-context.ts';

export function connect(
  sessions: Sessions,
  command: ConnectCommand,
  now: number,
  context: StepContext,
  callbacks: SessionCallbacks,
): void {
  const isCluster = callbacks.restored !== undefined;
  const { client, connection, expiry, will, user, principal, to, isForced = false, waitsUntil = 0 } = command;
  const isIn = command.isIn === true && now >= waitsUntil;
  const known = sessions.get(client);
  // the same connection sends the command again because the response was lost
  const isRepeated = known?.by === connection;
  const isOtherUser = known?.user !== undefined && known.user !== user;
  if (!mayConnect(sessions, command, known, callbacks)) {
    if (sessions.newest.get(client) === connection) sessions.newest.delete(client);
    context.answer(to, { isStored: false, found: undefined, isRefused: true });
    return;
  }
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
  const previousSessionEnds = cleanStart || known?.isBrief === true;
  const left = previousSessionEnds || (isRepeated && known?.isNew === true) ? undefined : known;
  // a session that ends publishes its will at once; one that is resumed in time cancels it [MQTT-3.1.2-8, 3.1.3-9]
  const wasConnected = known?.due === null && !isRepeated;
  const { will: lastWill, willAt = wasConnected ? now + WILL_GRACE_MS : undefined } = known ?? {};
  // on a single node, a clean session's stored will is only for a client that does not return
  const isCancelled = isIn || (!isCluster && known?.isBrief === true);
  if (lastWill !== undefined && !isCancelled && willAt !== undefined && (previousSessionEnds || willAt <= now))
    storeDueWill(sessions, { client, will: lastWill }, now, context, callbacks);
  if (known !== undefined && cleanStart) remove(sessions, client, context, callbacks);
  const isStored = expiry > 0 || left !== undefined;
  const isRegistered = isCluster || command.keepsWill === true;
  if (isStored || isRegistered) {
    sessions.connections.set(client, connection);
    context.put(client, {
      due: null,
      ...(isRegistered && {
        by: connection,
        ...(left === undefined && { isNew: true }),
        ...(!isStored && { isBrief: true }),
      }),
      ...positionsIn(left ?? { next: [], sent: [] }),
      expiry,
      filters: left?.filters ?? [],
      ...(will && { will }),
      ...(typeof user === 'string' && { user }),
      ...(typeof user === 'string' && principal && { login: loginOf(principal) }),
      ...(command.isReadmitted && { isReadmitted: true }),
    });
    // Forget the earlier connection, or its late commands would be stored although no session exists.
  } else sessions.connections.delete(client);
  context.answer(to, { isStored, found: left && resumedSession(sessions, client, left) });
}

function mayConnect(
  sessions: Sessions,
  { client, user, principal }: ConnectCommand,
  known: StoredSession | undefined,
  callbacks: SessionCallbacks,
): boolean {
  if (known === undefined || principal === undefined || (known.user ?? null) === user) return true;
  return callbacks.mayReplace(principal, storedHolder(client, known, sessions.extras(client)?.filters.values()));
}

function loginOf({ role, host }: Principal): NonNullable<StoredSession['login']> {
  return { ...(role && { role }), ...(host !== undefined && { host }) };
}

/**
 * Whether the session has expired. Expired sessions are removed by the next tick, but a client may reconnect or take
 * over the session before then [MQTT-3.1.2-23].
 */
function hasExpired(session: StoredSession | undefined, now: number): boolean {
  return session !== undefined && (session.away ?? now) + session.expiry * 1000 <= now;
}

function resumedSession(sessions: Sessions, client: string, session: StoredSession): ResumedSession {
  const extras = sessions.extras(client);
  const done = new Map(extras?.done);
  for (const { place, isShared } of extras?.flights.values() ?? [])
    if (place !== undefined && !isShared) advanceDone(done, place);
  return {
    ...positionsIn(session),
    filters: [...session.filters, ...(extras?.filters.values() ?? [])],
    received: [...(extras?.received ?? [])],
    flights: [...(extras?.flights ?? [])].map(([packetId, flight]) => ({ packetId, flight })),
    done: [...done.values()],
  };
}
