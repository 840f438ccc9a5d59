/** When an operator last gave up records of a topic. Transactions that were open then may have lost some. */
import type { Topic, TopicOverrides } from '../adapter.ts';

const ANNOTATION = 'robust.loss-accepted-at';

export function lossAcceptedAt(wallMs: number): TopicOverrides {
  return { annotations: { [ANNOTATION]: String(Math.floor(wallMs)) } };
}

/** Both are wall times. The upper bound keeps a node whose clock was far ahead from blocking all later transactions. */
export function hasLostRecordsBetween(topic: Topic | undefined, from: number, to: number): boolean {
  const at = Number(topic?.annotations?.[ANNOTATION]);
  return from <= at && at <= to;
}
