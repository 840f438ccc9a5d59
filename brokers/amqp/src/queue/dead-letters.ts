/** What queues in memory and on topics share in sending dead letters. */
import type { Steps } from '@robustmq/broker-common';
import { AmqpError } from '../errors.ts';
import type { Message } from '../model/message.ts';
import type { DeadLetterTarget } from '../model/stored-queue.ts';
import { NOBODY } from './backing.ts';
import type { InFlight } from './in-flight.ts';

/** Dead letters of a queue that may wait before no further message expires or is pushed out. */
export const MAX_DYING = 2000;
const RETRY_MS = 1000;

/** When a letter that has failed is tried again. A queue with many retries at most one per ms. */
export function retryDelayMs(waiting: number): number {
  return Math.max(RETRY_MS, waiting);
}

/** Hands a letter to its queues without waiting until they have stored it. */
export function* enqueueLetter(message: Message, targets: readonly DeadLetterTarget[], letters: InFlight): Steps {
  for (const { queue } of targets) yield queue.enqueue(message, letters, letters.add(NOBODY, 0));
}

export function isRefusal(error: unknown): error is AmqpError {
  return error instanceof AmqpError && error.reply === 'ACCESS_REFUSED';
}
