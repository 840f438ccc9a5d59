/**
 * Persistent sessions as a pure state machine: a command goes in, records and responses come out. Each line below gives
 * a state, then its transitions as `event -> next state`. "away" means that the client is disconnected.
 *
 *     none       connect -> connected
 *     connected  leave, or the node was killed -> away; another connection takes over -> connected
 *     away       connect -> connected; the will's delay is over -> away, and the will is published; expired -> none
 *     any        connect with a clean start, or by another user whose rights cover it -> the old session is gone
 *     away       its user is deleted -> none
 *     any        a written retention deletes a message that it is owed -> none
 */
import type { Answer, Machine } from '@robustmq/broker-common/internal/state';
import { change, receive } from './change-steps.ts';
import type { ClientCommand, Command, ConnectCommand, SessionCommand } from './commands.ts';
import { connect } from './connect-step.ts';
import { advance, disconnectDeadGateways, endSessions, leave, wakeSessionsOfDeletedUsers } from './disconnect-steps.ts';
import { dueWills, publishWill } from './due-wills.ts';
import { describeSession, listSessions, subscribedNames } from './listing.ts';
import type { SessionCallbacks } from './session-callbacks.ts';
import { Sessions } from './sessions.ts';
import { StepContext } from './step-context.ts';

/** Maximum sessions handled per tick. */
const MAX_SESSIONS_PER_TICK = 100;
/** A tick ends after this many bytes, so that its records fit in one batch. */
const MAX_TICK_BYTES = 256 * 1024;

export function sessionMachine(callbacks: SessionCallbacks): Machine<Sessions, SessionCommand, Answer> {
  return {
    targetsOf(command) {
      if (!('message' in command) || command.message === undefined) return [];
      return [command.message, ...(command.copies ?? [])].map(({ shard }) => shard);
    },
    create: () => new Sessions(),
    apply: (sessions, record) => sessions.apply(record),
    handle(sessions, command, now) {
      const context = new StepContext();
      if (command.type === 'connect')
        connect(
          sessions,
          { ...command, to: callbacks.afterCleanup(command.client, command.to, command.principal) },
          now,
          context,
          callbacks,
        );
      else if (command.type === 'will') publishWill(sessions, command, context);
      else if (command.type === 'users') wakeSessionsOfDeletedUsers(sessions, now, callbacks);
      else if (command.type === 'living') disconnectDeadGateways(sessions, command, now);
      else if (command.type === 'list') context.answer(command.to, listSessions(sessions, command));
      else if (command.type === 'names') context.answer(command.to, subscribedNames(sessions, command));
      else if (command.type === 'describe') context.answer(command.to, describeSession(sessions, command.client));
      else if (command.type === 'sync') context.answer(command.to, undefined);
      else if (command.type === 'end') endSessions(sessions, command, now, context);
      else handleClientCommand(sessions, command, now, context, callbacks);
      return context;
    },
    due: (sessions) => sessions.next,
    tick(sessions, now) {
      const context = new StepContext();
      for (let handled = 0; handled < MAX_SESSIONS_PER_TICK && context.bytes < MAX_TICK_BYTES; handled++) {
        const client = sessions.takeDue(now);
        if (client === undefined) break;
        if (!sessions.connections.has(client)) advance(sessions, client, now, context, callbacks);
      }
      return context;
    },
    loaded(sessions, now) {
      sessions.scan(now);
      for (const client of sessions.connectedAtEnd()) {
        const by = sessions.get(client)?.by;
        if (by === undefined || !(callbacks.restored || callbacks.isOwnConnection?.(by))) sessions.wake(client, now);
        else sessions.connections.set(client, by);
      }
      wakeSessionsOfDeletedUsers(sessions, now, callbacks);
      for (const due of dueWills(sessions)) callbacks.willIsDue.answered(due);
      callbacks.restored?.();
    },
    owed: () => [],
  };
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

/**
 * Whether the command comes from the connection that holds the session. Also true for a connection whose node was
 * wrongly presumed dead.
 */
function isCurrent(sessions: Sessions, { client, connection }: Command): boolean {
  if (sessions.connections.get(client) === connection) return true;
  if (sessions.get(client)?.by !== connection) return false;
  sessions.connections.set(client, connection);
  return true;
}
