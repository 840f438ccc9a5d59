import { isStorageError, type StorageCode, StorageError } from '@robustmq/core';
import type { Hints } from '../backend.ts';
import { StoreError, type StoreErrorKind } from './port.ts';

interface Advice {
  readonly code: StorageCode;
  readonly retryable: boolean;
  readonly hint: string;
}

/** The error code and the operator's hint for each kind of store error. */
const ADVICE: Readonly<Record<StoreErrorKind, Advice>> = {
  'not-found': {
    code: 'SEGMENT_LOST',
    retryable: false,
    hint: 'The object was deleted externally: restore it from a copy',
  },
  exists: {
    code: 'SEGMENT_EXISTS',
    retryable: false,
    hint: 'Another writer uses the same names: give each cluster its own prefix',
  },
  conflict: { code: 'STORE_UNAVAILABLE', retryable: true, hint: 'The request is retried automatically' },
  'slow-down': {
    code: 'STORE_UNAVAILABLE',
    retryable: true,
    hint: 'The store is throttling requests: raise flushIntervalMs, or ask its operator for a higher limit',
  },
  unreachable: {
    code: 'STORE_UNAVAILABLE',
    retryable: true,
    hint: 'Check the address in the settings, the network, and that the store is running',
  },
  timeout: {
    code: 'STORE_UNAVAILABLE',
    retryable: true,
    hint: 'The store is slow or down: check it, or raise requestTimeoutMs',
  },
  server: { code: 'STORE_UNAVAILABLE', retryable: true, hint: "Check the store's own log" },
  'not-active': { code: 'STORE_UNAVAILABLE', retryable: true, hint: 'Make sure that one of the servers is active' },
  'read-only': { code: 'STORE_UNAVAILABLE', retryable: true, hint: 'The store does not accept writes at the moment' },
  unclosed: {
    code: 'STORE_UNAVAILABLE',
    retryable: true,
    hint: 'The store has to close the file first; the request is retried automatically',
  },
  full: { code: 'DISK_FULL', retryable: true, hint: 'Free space in the store, or raise its quota' },
  truncated: {
    code: 'CORRUPT',
    retryable: false,
    hint: 'The object was modified externally: restore it from a copy',
  },
  'wrong-range': {
    code: 'STORE_UNAVAILABLE',
    retryable: true,
    hint: 'An intermediary is modifying requests to the store: check proxies and caches',
  },
  denied: {
    code: 'STORE_DENIED',
    retryable: true,
    hint: 'Allow this user to read, write and delete in the store',
  },
  credentials: {
    code: 'STORE_DENIED',
    retryable: true,
    hint: 'Set credentials that the store accepts',
  },
  expired: {
    code: 'STORE_DENIED',
    retryable: true,
    hint: 'Renew the credentials',
  },
  'clock-skew': {
    code: 'STORE_DENIED',
    retryable: true,
    hint: 'The clock of this machine and that of the store are too far apart: synchronise them',
  },
  'no-bucket': {
    code: 'STORE_MISCONFIGURED',
    retryable: false,
    hint: 'Create the bucket, or correct the setting that names it',
  },
  gone: {
    code: 'STORE_UNAVAILABLE',
    retryable: true,
    hint: 'The folder of the objects was moved or deleted externally: restore it',
  },
  'wrong-region': {
    code: 'STORE_MISCONFIGURED',
    retryable: false,
    hint: 'The bucket is in another region: correct the region setting',
  },
  'no-upload': {
    code: 'STORE_UNAVAILABLE',
    retryable: true,
    hint: 'The store has discarded the upload; the object is uploaded again',
  },
  frozen: {
    code: 'STORE_MISCONFIGURED',
    retryable: true,
    hint: 'The object is in a storage class that must be restored before it can be read: restore it, and exclude these objects from the rule that moves them there',
  },
  aborted: { code: 'ABORTED', retryable: false, hint: '' },
  refused: {
    code: 'STORE_MISCONFIGURED',
    retryable: false,
    hint: 'The store does not accept such requests: check the settings of the instance against what the store supports',
  },
};

export interface ErrorContext {
  /** Whether any of the attempts may have been applied. */
  readonly mayBeApplied: boolean;
  /** True if the last response says nothing reliable about the object. */
  readonly isUnsure: boolean;
  /** Hints specific to this kind of store. */
  readonly hints: Hints;
}

export function asStorageError(
  error: StoreError,
  where: string,
  { mayBeApplied, isUnsure, hints }: ErrorContext,
): StorageError {
  const trouble = isUnsure ? 'unreachable' : error.trouble;
  const { code, retryable, hint: general } = ADVICE[trouble];
  const hint = hints[trouble] ?? general;
  return new StorageError(code, error.message, {
    where,
    retryable,
    outcome: mayBeApplied ? 'unknown' : 'none',
    cause: error,
    ...(hint === '' ? {} : { hint }),
  });
}

/** Returns the kind of store error that caused `error`, if any. */
export function storeErrorKindOf(error: unknown): StoreErrorKind | undefined {
  return error instanceof StorageError && error.cause instanceof StoreError ? error.cause.trouble : undefined;
}

/**
 * Returns undefined if the object is missing. S3 denies access to a missing object if the user may not list the bucket,
 * so a denial counts too, unless `isHidden` finds that it has another cause.
 */
export function unlessMissing<T>(read: Promise<T>, isHidden?: () => Promise<boolean>): Promise<T | undefined> {
  return read.catch(async (error: unknown) => {
    if (isStorageError(error, 'SEGMENT_LOST')) return undefined;
    if (storeErrorKindOf(error) === 'denied' && (await isHidden?.()) !== false) return undefined;
    throw error;
  });
}

/** Whether the same request may succeed if it is retried shortly. */
export function isTransient(trouble: StoreErrorKind): boolean {
  return TRANSIENT.has(trouble);
}

const TRANSIENT: ReadonlySet<StoreErrorKind> = new Set([
  'gone',
  'conflict',
  'slow-down',
  'unreachable',
  'timeout',
  'server',
  'not-active',
  'read-only',
  'unclosed',
  'full',
  'truncated',
  'wrong-range',
  // credentials may be renewed in the meantime, and a policy or a clock may be fixed
  'denied',
  'credentials',
  'expired',
  'clock-skew',
]);
