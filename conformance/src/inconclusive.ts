import { AssertionError } from 'node:assert';
import { once } from 'node:events';
import { connect } from 'node:net';
import { systemClock } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal';
import { Inconclusive } from './check.ts';
import type { ServiceAddress } from './service-world.ts';

const NO_ANSWER_CODES: readonly unknown[] = ['TIMEOUT', 'ETIMEDOUT', 'ECONNREFUSED', 'TimeoutError'];
/** Many drivers, such as ioredis and pg, name a timeout only in the message, and child processes report only that. */
const NO_ANSWER_TEXT = /\b(timed out|timeout|ETIMEDOUT|ECONNREFUSED)\b/i;
const MAX_CAUSES = 10;
const CONNECT_MS = 2000;
const HANG_UP_MS = 100;

/** Whether a time limit ended the check or a connection was refused, in the suite, the engine or its driver. */
export function gotNoAnswer(error: unknown): boolean {
  for (let at = error, depth = 0; at instanceof Error && depth < MAX_CAUSES; at = at.cause, depth++) {
    if (at instanceof AssertionError) return false;
    const { code, name } = Object(at);
    if (at instanceof Inconclusive || NO_ANSWER_CODES.includes(code) || NO_ANSWER_CODES.includes(name)) return true;
    const isBug = at instanceof TypeError || at instanceof ReferenceError;
    if (!(at.cause instanceof Error)) return !isBug && NO_ANSWER_TEXT.test(at.message);
  }
  return false;
}

/** A container's forwarded port accepts connections while its service is down, and closes them at once. */
export async function isDown(service: ServiceAddress): Promise<boolean> {
  const socket = connect(service).resume();
  const closed = once(socket, 'close').catch(() => {});
  const connected = once(socket, 'connect').catch(() => {});
  try {
    if (!(await settlesWithin(systemClock, CONNECT_MS, connected))) return true;
    return await settlesWithin(systemClock, HANG_UP_MS, closed);
  } finally {
    socket.destroy();
  }
}
