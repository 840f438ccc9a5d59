/**
 * Each protocol's file exports `{ name, connect, rows, exempt, registered }`. A row describes one operation that reads,
 * writes, creates or deletes:
 *
 * - `way`: the route, API or method as `registered` lists it, optionally followed by a comma and what distinguishes
 *   this row.
 * - `needs`: the required permissions, as `OPERATION RESOURCE [PATTERN [mqttOnly]]`. Each is withheld and revoked in
 *   turn. Permissions in `given` are always granted.
 * - `prepare(attempt)`: creates the resources that the row works on, as an admin.
 * - `use(attempt)`: performs the operation as the user, and throws `Refused` if the node refuses.
 * - `start(attempt)`, in place of `use`: begins an operation that waits, streams or acts later. It returns a function
 *   that is called after the user's permissions have changed, and that throws `Refused` if nothing arrives.
 * - `effect(attempt)`: whether an admin can see that the operation took effect.
 * - `audit`: text that the operation's single audit line contains. A row without `audit` must write no audit line.
 * - `survivesPassword`: the node acts on the user's behalf without a login, so a password change does not stop the
 *   operation.
 * - `outlivesAuthor`: as on RabbitMQ, it must also continue without its user, or without that user's AMQP permission.
 */
import { eventually } from '../../support/wait.ts';

export class Refused extends Error {}

/** Throws `Refused` unless the answer contains the text, because a listing refuses access by omitting the entry. */
export function mustShow(answer, text) {
  const all = typeof answer === 'string' ? answer : JSON.stringify(answer);
  if (!(text instanceof RegExp ? text.test(all) : all.includes(text))) throw new Refused();
}

/** Rejects with `Refused` if the node closes the connection first. */
export function unlessClosed(closed, work) {
  return Promise.race([work, closed.then(() => Promise.reject(new Refused()))]);
}

export const createTopic = (attempt) => attempt.createTopic();
export const createTopicWithRecord = (attempt) => attempt.createTopic().then(() => attempt.write());
export const isWritten = (attempt) => attempt.hasRecordIn(attempt.sink);
export const isCreated = (attempt) => attempt.exists(`topics/${attempt.newTopic}`);
export const isDeleted = async (attempt) => !(await attempt.exists(`topics/${attempt.topic}`));

/** Several delays, so that one message is due soon after the rights change, however long that takes. */
const DELAYS_S = [1, 2, 3, 5, 8, 13, 21, 34, 55];

/** The part of a row for delayed messages, which `send(attempt, seconds)` schedules for the attempt's topic. */
export function delayed(send) {
  return {
    survivesPassword: true,
    prepare: createTopic,
    async start(attempt) {
      await Promise.all(DELAYS_S.map((seconds) => send(attempt, seconds)));
      return async () => {
        if (!attempt.isRevoked) return void (await eventually(() => attempt.hasRecordIn(attempt.topic)));
        await eventually(async () => (await attempt.site.delayedMessages()).some(isHeldFor(attempt)));
        throw new Refused();
      };
    },
  };
}

function isHeldFor({ topic }) {
  return (message) => message.topic === topic && message.held;
}

/** For `start`: sends a request that waits for a record. The record is written after the change of rights. */
export function longPoll(poll) {
  const answer = poll();
  answer.catch(() => {}); // This promise is awaited later, and must not count as an unhandled rejection until then.
  return async (attempt) => {
    await attempt.write();
    // on a slow machine the poll may already have timed out
    if (!`${await answer}`.includes(attempt.id)) mustShow(await poll(), attempt.id);
  };
}
