import { isStorageError, RobustError } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { AmqpError } from '../errors.ts';

/** An import has left an earlier definition in effect. The request must fail, since tools look only at the status. */
export class NotReplaced extends AmqpError {}

/** @throws NotReplaced if `isReplacing` and the new definition is rejected */
export async function replacing<T>(isReplacing: boolean, put: () => Promise<T>): Promise<T> {
  try {
    return await put();
  } catch (error) {
    const isRejected = error instanceof RobustError && !isStorageError(error);
    throw isReplacing && isRejected ? new NotReplaced('PRECONDITION_FAILED', errorMessage(error)) : error;
  }
}
