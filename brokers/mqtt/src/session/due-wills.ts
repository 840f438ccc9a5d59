/**
 * A will that is due moves from its session to a row of its own. One transaction then publishes it and deletes that row,
 * so it is published once, whenever the node dies and whatever happens to the session meanwhile. To an earlier release the
 * row is an ended session whose will is due.
 */
import type { Reply } from '@robustmq/broker-common';
import type { RobustError } from '@robustmq/core';
import type { DueWill, WillCommand } from './commands.ts';
import { type StoredWill, sessionRecord } from './records.ts';
import type { Sessions } from './sessions.ts';
import { Turn } from './turn.ts';

/** The caller removes the will from its session in the same step. */
export function storeDueWill(
  sessions: Sessions,
  { client, will: given }: { readonly client: string; readonly will: StoredWill },
  now: number,
  turn: Turn,
  willIsDue: Reply<DueWill>,
): void {
  const id = sessions.newWillId(now);
  const filters = [...(sessions.get(client)?.filters ?? []), ...(sessions.extras(client)?.filters.values() ?? [])];
  const will: StoredWill = filters.some(({ noLocal }) => noLocal) ? { ...given, isNoLocal: true } : given;
  turn.put(id, {
    due: now,
    isBrief: true,
    expiry: 0,
    away: now,
    will,
    willAt: now,
    willOf: client,
    next: [],
    sent: [],
    filters: [],
  });
  turn.answer(willIsDue, { id, client, will });
}

/** Those that the shard's previous owner has left. */
export function* dueWills(sessions: Sessions): Iterable<DueWill> {
  for (const id of sessions.willIds()) {
    const { will, willOf: client } = sessions.get(id) ?? {};
    if (will !== undefined && client !== undefined) yield { id, client, will };
  }
}

export function publishWill(sessions: Sessions, { id, message, to }: WillCommand, turn: Turn): void {
  const settle = (step: Turn, error?: RobustError): Turn => {
    sessions.publishingWills.delete(id);
    step.records.push(sessionRecord(id, null));
    step.answer(to, error);
    return step;
  };
  // a will is handed over again whenever the shard's state is loaded
  if (sessions.get(id)?.will === undefined || sessions.publishingWills.has(id)) turn.answer(to, undefined);
  else if (message === undefined) settle(turn);
  else {
    sessions.publishingWills.add(id);
    turn.publish = {
      messages: [message],
      published: () => settle(new Turn()),
      refused: (error) => settle(new Turn(), error),
    };
  }
}
