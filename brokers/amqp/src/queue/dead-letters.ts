/** Dead-letter helpers shared by in-memory and topic-backed queues. */
import type { Steps } from '@robustmq/broker-common/internal/net';
import { AmqpError } from '../errors.ts';
import type { Message } from '../model/message.ts';
import type { DeadLetterTarget } from '../model/stored-queue.ts';
import { NULL_SINK } from './backing.ts';
import type { InFlight } from './in-flight.ts';

/** When a queue has this many pending dead letters, it stops expiring messages and dropping them on overflow. */
export const MAX_PENDING_DEAD_LETTERS = 2000;
const RETRY_MS = 1000;

/**
 * The delay before a failed dead letter is retried. It grows with the backlog, so that a queue averages at most one
 * retry per ms.
 */
export function retryDelayMs(waiting: number): number {
  return Math.max(RETRY_MS, waiting);
}

/** Enqueues a dead letter in its target queues without waiting for it to be stored. */
export function* enqueueDeadLetter(message: Message, targets: readonly DeadLetterTarget[], letters: InFlight): Steps {
  for (const { queue } of targets) yield queue.enqueue(message, letters, letters.add(NULL_SINK, 0));
}

export function isAccessRefused(error: unknown): error is AmqpError {
  return error instanceof AmqpError && error.reply === 'ACCESS_REFUSED';
}
