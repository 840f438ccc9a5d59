import { isStorageError, RobustError, type Topic } from '@robustmq/core';
import type { MirrorStop, SkippedRange } from '@robustmq/core/internal/mirror';
import { errorMessage, messageWithHint } from '@robustmq/core/internal/runtime';
import type { StopCause } from './status.ts';

const START_OVER = 'To keep its records here, promote it by force. Otherwise delete the topic here to copy it again';

/** A failure that a retry cannot fix. It stops the topic's mirror. */
export class CannotFollow extends Error {
  override readonly cause: StopCause;
  readonly skippable: SkippedRange | undefined;

  constructor(cause: StopCause, what: string, hint: string = START_OVER, skippable?: SkippedRange) {
    super(`${what}. ${hint}`);
    this.cause = cause;
    this.skippable = skippable;
  }
}

export class NoAnswer extends Error {}

/** Returns undefined if the mirror should try again. */
export function stopFor(error: unknown, { name }: Topic, shard: number): MirrorStop | undefined {
  if (error instanceof CannotFollow) return { cause: error.cause, message: error.message, skippable: error.skippable };
  if (!isStorageError(error, 'BATCH_INVALID', 'BATCH_TOO_LARGE')) return undefined;
  const fix = error.code === 'BATCH_INVALID' ? 'Delete it at the source' : 'Change the engine';
  return {
    cause: 'invalid-batch',
    message: `partition ${shard} has a batch that cannot be copied: ${error.message}. ${fix}, then run: robust-server mirror resume ${name}`,
  };
}

export function notReady(message: string, hint: string): RobustError {
  return new RobustError('MIRROR_NOT_READY', message, { hint });
}

export function reasonOf(error: unknown): string {
  return error instanceof RobustError ? messageWithHint(error) : errorMessage(error);
}
