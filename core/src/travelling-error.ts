import {
  isStorageError,
  type Outcome,
  RobustError,
  STORAGE_CODES,
  type StorageCode,
  StorageError,
  type ToldError,
  toldError,
} from './errors.ts';

/** An error serialized for another thread or node, since its class does not survive the transfer. */
export interface TravellingError extends ToldError {
  readonly retryable: boolean;
  readonly outcome?: Outcome;
}

export function packError(error: RobustError): TravellingError {
  const { retryable } = error;
  return { ...toldError(error), retryable, ...(isStorageError(error) && { outcome: error.outcome }) };
}

export function unpackError({ code, message, ...details }: TravellingError): RobustError {
  if (!Object.hasOwn(STORAGE_CODES, code)) return new RobustError(code, message, details);
  return new StorageError(code as StorageCode, message, details);
}
