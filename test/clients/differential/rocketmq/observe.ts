/** What an application sees of a message. Offsets, times and addresses depend on the store, and are left out. */
import type { Pulled } from './remoting.ts';

/** Bookkeeping of Apache's timer, retry queues and proxy, and the history that our dead letters have in addition. */
const INTERNAL =
  /^(robust\.dead\.|TIMER_|REAL_|__BORNHOST$|BORN_TIMESTAMP$|1ST_POP_TIME$|PGROUP$|RECONSUME_TIME$|WAIT$|DELAY$)/;

export function pulled({ body, topic, flag, retries, properties }: Pulled): object {
  const { ORIGIN_MESSAGE_ID, ...others } = properties;
  return { body, topic, flag, retries, hasOrigin: ORIGIN_MESSAGE_ID !== undefined, ...visible(others) };
}

export function received({ body, topic, userProperties = {}, systemProperties }): object {
  const { messageId, tag, keys, messageGroup, messageType, deliveryAttempt, deadLetterQueue } = systemProperties;
  return {
    body: `${body}`,
    topic: topic.name,
    messageId,
    tag,
    keys,
    messageGroup,
    messageType,
    deliveryAttempt,
    deadLetterQueue,
    ...visible(userProperties),
    // Apache repeats the message group here
    __SHARDINGKEY: undefined,
  };
}

/** Without the fields that README.md lists as accepted differences. */
export function receivedLetter(message): object {
  return { ...received(message), messageType: undefined, deliveryAttempt: undefined, deadLetterQueue: undefined };
}

function visible(properties: object): object {
  return Object.fromEntries(Object.entries(properties).filter(([name]) => !INTERNAL.test(name)));
}
