import type { RecordToWrite, Topic } from '@robustmq/core';

/** Set on the topic of an AMQP queue with priorities. The value is the highest priority. */
export const MAX_PRIORITY_ANNOTATION = 'amqp.max-priority';
const PRIORITY_HEADER = 'robust.amqp.priority';

/** The shard that a record must go to if its topic holds an AMQP queue with priorities; undefined for other topics. */
export function priorityShardOf(
  { annotations }: Pick<Topic, 'annotations'>,
  { headers }: Pick<RecordToWrite, 'headers'>,
): number | undefined {
  const max = annotations?.[MAX_PRIORITY_ANNOTATION];
  if (max === undefined) return undefined;
  const value = headers?.findLast(({ key }) => key === PRIORITY_HEADER)?.value;
  const text = value && value.length <= 3 ? String.fromCharCode(...value) : '';
  const priority = /^\d+$/.test(text) && Number(text) < 256 ? Number(text) : 0;
  return Math.min(priority, Number(max));
}
