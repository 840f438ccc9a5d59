import {
  type ErrorJson,
  errorToJson,
  isStorageError,
  type Outcome,
  RobustError,
  STORAGE_CODES,
  type StorageCode,
  StorageError,
} from './errors.ts';

/** An error serialized for another thread or node, since its class does not survive the transfer. */
export interface SerializedError extends ErrorJson {
  readonly retryable: boolean;
  readonly outcome?: Outcome;
}

export function packError(error: RobustError): SerializedError {
  const { retryable } = error;
  return { ...errorToJson(error), retryable, ...(isStorageError(error) && { outcome: error.outcome }) };
}

export function unpackError({ code, message, ...details }: SerializedError): RobustError {
  if (!Object.hasOwn(STORAGE_CODES, code)) return new RobustError(code, message, details);
  return new StorageError(code as StorageCode, message, details);
}
