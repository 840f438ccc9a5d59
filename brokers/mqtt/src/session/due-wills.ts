/**
 * A will that is due moves from its session to a row of its own. One transaction then publishes it and deletes that
 * row, so it is published exactly once, even if the node crashes or the session changes meanwhile. The row has the
 * form of an ended session whose will is due, and its key hashes to the client's shard.
 */
import type { Reply } from '@robustmq/broker-common/internal/state';
import type { RobustError } from '@robustmq/core';
import type { DueWill, WillCommand } from './commands.ts';
import { type StoredWill, sessionRecord } from './records.ts';
import type { Sessions } from './sessions.ts';
import { StepContext } from './step-context.ts';

export interface WillCallbacks {
  /** Notified when a will is due. `SessionHost` then sends the `will` command. */
  readonly willIsDue: Reply<DueWill>;
  /** The shard of `__sessions` that a key hashes to. */
  shardOf(key: string): number;
}

/** The caller removes the will from its session in the same step. */
export function storeDueWill(
  sessions: Sessions,
  { client, will: given }: { readonly client: string; readonly will: StoredWill },
  now: number,
  context: StepContext,
  { willIsDue, shardOf }: WillCallbacks,
): void {
  const shard = shardOf(client);
  const id = sessions.newWillId(now, (key) => shardOf(key) === shard);
  const filters = [...(sessions.get(client)?.filters ?? []), ...(sessions.extras(client)?.filters.values() ?? [])];
  const will: StoredWill = filters.some(({ noLocal }) => noLocal) ? { ...given, isNoLocal: true } : given;
  context.put(id, {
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
  context.answer(willIsDue, { id, client, will });
}

/** The due wills that the shard's previous owner left unpublished. */
export function* dueWills(sessions: Sessions): Iterable<DueWill> {
  for (const id of sessions.willIds()) {
    const { will, willOf: client } = sessions.get(id) ?? {};
    if (will !== undefined && client !== undefined) yield { id, client, will };
  }
}

export function publishWill(
  sessions: Sessions,
  { id, message, copies = [], to }: WillCommand,
  context: StepContext,
): void {
  const settle = (step: StepContext, error?: RobustError): StepContext => {
    sessions.publishingWills.delete(id);
    if (error === undefined || (!error.retryable && copies.length === 0)) step.records.push(sessionRecord(id, null));
    step.answer(to, error);
    return step;
  };
  // a will is submitted again whenever the shard's state is loaded
  if (sessions.get(id)?.will === undefined || sessions.publishingWills.has(id)) context.answer(to, undefined);
  else if (message === undefined) settle(context);
  else {
    sessions.publishingWills.add(id);
    context.publish = {
      messages: [message, ...copies],
      published: () => settle(new StepContext()),
      refused: (error) => settle(new StepContext(), error),
    };
  }
}
