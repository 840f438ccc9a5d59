import { type Clock, isDiskFull, isStorageError, type Logger, RobustError, StorageError } from '@robustmq/core';

/** A step that takes longer than this is logged. */
const SLOW_STEP_MS = 10_000;
/** How long a step may keep running after the node is told to stop: enough for one that honors its signal. */
const GRACE_MS = 1000;

export interface StartStepsOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Abort it to stop the node during startup. */
  readonly signal: AbortSignal;
  /** Called with the name of each step as it begins. */
  readonly onStep: (what: string) => void;
}

/** Runs the startup steps. If a plug-in's `open` never returns, the log names it and a signal still stops the node. */
export class StartSteps {
  readonly #options: StartStepsOptions;

  constructor(options: StartStepsOptions) {
    this.#options = options;
  }

  /** @throws START_INTERRUPTED; DISK_FULL if a full disk is the cause; otherwise what `run` throws */
  async run<T>(what: string, run: () => Promise<T>): Promise<T> {
    const { clock, logger, signal, onStep } = this.#options;
    if (signal.aborted) throw interrupted(`before ${what} was opened`);
    onStep(what);
    const slow = clock.timer(SLOW_STEP_MS, () =>
      logger.warn({}, `opening ${what} has taken more than ${SLOW_STEP_MS / 1000} s`),
    );
    let startGraceTimer = (): void => {};
    const graceExpired = new Promise<never>((_, reject) => {
      startGraceTimer = () => {
        clock.timer(GRACE_MS, () => reject(new Error(`opening ${what} did not finish`)));
      };
      signal.addEventListener('abort', startGraceTimer, { once: true });
    });
    try {
      return await Promise.race([run(), graceExpired]);
    } catch (error) {
      // any failure at this point is caused by the stop request
      if (signal.aborted) throw interrupted(`while ${what} was being opened`, error);
      if (!isDiskFull(error) || isStorageError(error, 'DISK_FULL')) throw error;
      throw new StorageError('DISK_FULL', `no space left for ${what}`, {
        ...(isStorageError(error) && error.where !== undefined ? { where: error.where } : {}),
        hint: 'Free space there, then start again',
        cause: error,
      });
    } finally {
      slow.cancel();
      signal.removeEventListener('abort', startGraceTimer);
    }
  }
}

function interrupted(when: string, cause?: unknown): RobustError {
  return new RobustError('START_INTERRUPTED', `the node was told to stop ${when}`, {
    hint: 'Everything that was opened has been closed',
    cause,
  });
}
