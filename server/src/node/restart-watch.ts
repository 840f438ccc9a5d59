import type { Clock, Logger } from '@robustmq/core';
import { Loop } from '@robustmq/core/internal/runtime';
import type { Readiness } from './readiness.ts';

const CHECK_MS = 1000;
/** Time for probes to read the reason before the node stops. */
const GRACE_MS = 5000;

export interface RestartWatch {
  /** Resolves once `/livez` has failed for a few seconds. */
  readonly needed: Promise<void>;
  close(): Promise<void>;
}

/** Follows the node's own `/livez`, because systemd and Docker restart only a process that has exited. */
export function watchForRestart(readiness: Readiness, clock: Clock, logger: Logger): RestartWatch {
  const { promise: needed, resolve } = Promise.withResolvers<void>();
  let failedAt: number | undefined;
  const round = async (): Promise<void> => {
    const [failure] = readiness.failures();
    if (failure === undefined) failedAt = undefined;
    else if (failedAt === undefined) {
      failedAt = clock.monotonic();
      logger.error({ ...failure }, 'this node needs a restart');
    } else if (clock.monotonic() - failedAt >= GRACE_MS) resolve();
  };
  const loop = new Loop({ name: 'liveness', intervalMs: CHECK_MS, clock, logger, round });
  loop.start();
  return { needed, close: () => loop.stop() };
}
