import { ERRORS } from '../error-codes.ts';
import type { KafkaFailure } from '../storage-errors.ts';
import type { RequestContext } from './api.ts';

export interface Outcome {
  readonly errorCode: number;
  readonly errorMessage: string | null;
}

/** Builds a response's error code and message, and counts the error. */
export function outcomeOf(failed: KafkaFailure | undefined, { services }: RequestContext): Outcome {
  if (failed !== undefined) services.metrics.error(failed.code);
  return { errorCode: failed?.code ?? ERRORS.NONE, errorMessage: failed?.message ?? null };
}
