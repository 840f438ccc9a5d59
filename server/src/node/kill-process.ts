/**
 * `process.exit` joins worker threads and libuv's thread pool, so it never returns while one of them is blocked on a
 * disk.
 */

import { type Logger, systemClock } from '@robustmq/core';
import { settlesWithin, sleep } from '@robustmq/core/internal/runtime';

const FILE_OPERATIONS_TIMEOUT_MS = 1000;
const POLL_MS = 10;
/** Time for a pipe to take the last lines of the log. */
const FLUSH_TIMEOUT_MS = 200;

/** Ends this process with SIGKILL. It returns only in process 1 of a container, which cannot kill itself. */
export async function killProcess(): Promise<void> {
  await settlesWithin(systemClock, FLUSH_TIMEOUT_MS, new Promise((resolve) => process.stderr.write('', resolve)));
  process.kill(process.pid, 'SIGKILL');
}

/** Call before exiting: kills the process if a file operation that nobody waits for would block the exit. */
export async function killIfFileOperationHangs(logger: Logger): Promise<void> {
  for (let waitedMs = 0; hasFileOperation(); waitedMs += POLL_MS) {
    if (waitedMs >= FILE_OPERATIONS_TIMEOUT_MS) {
      logger.error({}, 'a file operation does not return and would block the exit: killing the process');
      return killProcess();
    }
    await sleep({ clock: systemClock }, POLL_MS);
  }
}

function hasFileOperation(): boolean {
  return process.getActiveResourcesInfo().some((type) => type.startsWith('FSReq'));
}
