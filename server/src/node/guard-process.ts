import type { Logger } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';
import type { RunningNode } from './running-node.ts';

export interface ProcessGuard {
  /** Sets the node to mark as failed after an uncaught error. */
  watch(node: RunningNode): void;
  /** Resolves on an uncaught exception or unhandled rejection, and when the node needs a restart. */
  readonly failed: Promise<void>;
  hasFailed(): boolean;
}

/**
 * An uncaught error leaves the node in an unknown state. It is logged, `/readyz` fails, and the node stops with a
 * non-zero exit code. Acknowledged records are on disk, and a supervisor restarts the node.
 */
export function guardProcess(logger: Logger): ProcessGuard {
  let node: RunningNode | undefined;
  let failed = false;
  const { promise, resolve } = Promise.withResolvers<void>();
  const fail = (what: string) => (error: unknown) => {
    // report only the first error, so that more errors during the stop do not cascade
    if (failed) return;
    logger.error({ err: error instanceof Error ? error : new Error(String(error)), uncaught: true }, what);
    failed = true;
    node?.fail(`${what}: ${errorMessage(error)}`);
    // before the node exists, there is nothing to stop gracefully
    if (node === undefined) process.exit(70);
    resolve();
  };
  process.on('unhandledRejection', fail('unhandled promise rejection'));
  process.on('uncaughtException', fail('uncaught exception'));
  return {
    watch: (running) => {
      node = running;
      void running.failed?.then(() => {
        failed = true;
        resolve();
      });
    },
    failed: promise,
    hasFailed: () => failed,
  };
}
