import { ConditionError } from './condition.ts';
import type { Fields } from './values.ts';

const MIN_FRAME_BYTES = 512;
const MIN_IDLE_TIMEOUT_MS = 100;
/**
 * The largest idle time-out accepted. Heartbeats are sent at half the time-out, and that interval must fit in a Node.js
 * timer.
 */
const MAX_IDLE_TIMEOUT_MS = 2 ** 32 - 2;

export interface Open {
  readonly clientId: string;
  readonly vhost: string;
  /** The lower of the client's and the broker's limits. */
  readonly maxFrameBytes: number;
}

/** Reads and validates a client's `open` performative. @throws ConditionError */
export function readOpen(open: Fields, frameLimit: number): Open {
  const clientId = open.text(0) ?? '';
  const hostname = open.text(1) ?? '';
  const maxFrameBytes = Math.min(open.uint(2) ?? frameLimit, frameLimit);
  const idleMs = open.uint(4) || MIN_IDLE_TIMEOUT_MS;
  if (maxFrameBytes < MIN_FRAME_BYTES)
    throw new ConditionError('amqp:invalid-field', `max-frame-size must be at least ${MIN_FRAME_BYTES}`);
  if (idleMs < MIN_IDLE_TIMEOUT_MS || idleMs > MAX_IDLE_TIMEOUT_MS)
    throw new ConditionError('amqp:invalid-field', `idle-time-out must be ${MIN_IDLE_TIMEOUT_MS} ms to 49 days`);
  const vhost = hostname.startsWith('vhost:') ? hostname.slice('vhost:'.length) : '/';
  return { clientId, vhost, maxFrameBytes };
}
