import { StoreError, type StoreErrorKind } from '@robustmq/engine-objects';
import { wasNeverSent } from '@robustmq/engine-objects/internal';

/** What a client library knows of a failed request. */
export interface Failure {
  /** The store's own error code, such as `NoSuchKey`. */
  readonly code?: string | undefined;
  readonly status?: number | undefined;
  readonly message: string;
  readonly cause?: unknown;
}

/** Error kinds by the store's error code, regardless of the HTTP status. */
const BY_CODE: Readonly<Record<string, StoreErrorKind>> = {
  NoSuchKey: 'not-found',
  NoSuchLifecycleConfiguration: 'not-found',
  NotFound: 'not-found',
  PreconditionFailed: 'exists',
  ConditionalRequestConflict: 'conflict',
  OperationAborted: 'conflict',
  SlowDown: 'slow-down',
  SlowDownRead: 'slow-down',
  SlowDownWrite: 'slow-down',
  TooManyRequests: 'slow-down',
  RequestLimitExceeded: 'slow-down',
  Throttling: 'slow-down',
  ThrottlingException: 'slow-down',
  ServiceUnavailable: 'slow-down',
  Busy: 'slow-down',
  InternalError: 'server',
  XMinioBackendDown: 'server',
  ServerNotInitialized: 'server',
  XMinioServerNotInitialized: 'server',
  RequestTimeout: 'timeout',
  TimeoutError: 'timeout',
  // the request body was corrupted or truncated in transit
  IncompleteBody: 'unreachable',
  BadDigest: 'unreachable',
  XAmzContentSHA256Mismatch: 'unreachable',
  XAmzContentChecksumMismatch: 'unreachable',
  XMinioStorageFull: 'full',
  XMinioAdminBucketQuotaExceeded: 'full',
  QuotaExceeded: 'full',
  InsufficientStorage: 'full',
  AccessDenied: 'denied',
  AllAccessDisabled: 'denied',
  AccountProblem: 'denied',
  // errors of the encryption key: a disabled key may be enabled again
  'KMS.DisabledException': 'denied',
  'KMS.InvalidKeyUsageException': 'denied',
  'KMS.KMSInvalidStateException': 'denied',
  'KMS.NotFoundException': 'denied',
  InvalidAccessKeyId: 'credentials',
  SignatureDoesNotMatch: 'credentials',
  CredentialsProviderError: 'credentials',
  InvalidToken: 'credentials',
  InvalidTokenId: 'credentials',
  InvalidClientTokenId: 'credentials',
  ExpiredToken: 'expired',
  ExpiredTokenException: 'expired',
  TokenRefreshRequired: 'expired',
  RequestExpired: 'expired',
  RequestTimeTooSkewed: 'clock-skew',
  NoSuchBucket: 'no-bucket',
  // the bucket belongs to another account, since all accounts share one namespace
  BucketAlreadyExists: 'no-bucket',
  PermanentRedirect: 'wrong-region',
  AuthorizationHeaderMalformed: 'wrong-region',
  IllegalLocationConstraintException: 'wrong-region',
  NoSuchUpload: 'no-upload',
  InvalidPart: 'no-upload',
  // R2's bucket lock, with status 409
  ObjectLockedByBucketPolicy: 'refused',
  InvalidObjectState: 'frozen',
  InvalidRange: 'truncated',
};

/** Used if the store returned no known error code. A HEAD response has no body to carry one. */
function byStatus(status: number): StoreErrorKind {
  if (status === 404) return 'not-found';
  if (status === 412) return 'exists';
  if (status === 409) return 'conflict';
  if (status === 416) return 'truncated';
  if (status === 401) return 'credentials';
  if (status === 403) return 'denied';
  if (status === 408) return 'timeout';
  if (status === 301 || status === 307) return 'wrong-region';
  if (status === 429 || status === 503) return 'slow-down';
  if (status === 501) return 'refused';
  if (status === 507) return 'full';
  return status >= 500 ? 'server' : 'refused';
}

/** Error kinds by Node's socket error code. */
const BY_ERRNO: Readonly<Record<string, StoreErrorKind>> = {
  ETIMEDOUT: 'timeout',
  ESOCKETTIMEDOUT: 'timeout',
  ECONNREFUSED: 'unreachable',
  ECONNRESET: 'unreachable',
  ECONNABORTED: 'unreachable',
  EPIPE: 'unreachable',
  ENOTFOUND: 'unreachable',
  EAI_AGAIN: 'unreachable',
  EHOSTUNREACH: 'unreachable',
  ENETUNREACH: 'unreachable',
  EPROTO: 'unreachable',
};

/**
 * Errors after which the request certainly had no effect. SlowDown is not one of them: it may mean a write that too few
 * of the store's drives accepted, or come from a proxy that gave up waiting for the store.
 */
const NOT_APPLIED: ReadonlySet<StoreErrorKind> = new Set([
  'not-found',
  'exists',
  'conflict',
  'full',
  'denied',
  'credentials',
  'expired',
  'clock-skew',
  'no-bucket',
  'wrong-region',
  'no-upload',
  'frozen',
  'refused',
  'truncated',
  'wrong-range',
]);

export function storeError(failure: Failure, what: string, isPut = false): StoreError {
  const { code, status, message, cause } = failure;
  const kind = errorKindOf(code, status);
  // only a server that is not S3 answers a PUT with a bare 404
  const trouble = kind === 'not-found' && isPut && !(code && BY_CODE[code]) ? 'refused' : kind;
  return new StoreError(trouble, `${what}: ${message === '' ? (code ?? `status ${status}`) : message}`, {
    mayBeApplied: !NOT_APPLIED.has(trouble) && !wasNeverSent(code),
    code,
    status,
    cause,
  });
}

/** S3 sends status 200 before it knows the outcome, so only the result in the body confirms success. */
export function noResult(what: string): StoreError {
  return new StoreError('server', `${what}: the response has status 200, but no result`, { mayBeApplied: true });
}

function errorKindOf(code: string | undefined, status: number | undefined): StoreErrorKind {
  const known = code === undefined ? undefined : (BY_CODE[code] ?? BY_ERRNO[code]);
  if (known !== undefined) return known;
  // a success status with a truncated or unparsable body is not a rejection
  if (status !== undefined && status >= 300) return byStatus(status);
  // no error response and no known code: assume that the connection ended
  return 'unreachable';
}

/** Runs a HEAD. @returns `undefined` when there is no such object */
export async function headOrAbsent<T>(run: Promise<T>): Promise<T | undefined> {
  try {
    return await run;
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    if (error.trouble === 'not-found') return undefined;
    if (error.status !== 400 || error.trouble !== 'refused') throw error;
    // ExpiredToken has this status, and a HEAD response has no body that could name it
    throw new StoreError('expired', `${error.message} (status 400: credentials may have expired)`, {
      mayBeApplied: false,
      status: error.status,
      cause: error,
    });
  }
}

/** Runs a bucket creation. A bucket that this account already owns counts as success. */
export async function ignoreAlreadyOwned(run: Promise<unknown>): Promise<void> {
  try {
    await run;
  } catch (error) {
    if (error instanceof StoreError && error.code === 'BucketAlreadyOwnedByYou') return;
    throw error;
  }
}

/** A request to create a bucket must name the region, unless it is this default region. */
export const DEFAULT_REGION = 'us-east-1';

/** Runs a deletion. A missing object or upload counts as success. */
export async function ignoreNotFound(run: Promise<unknown>): Promise<void> {
  try {
    await run;
  } catch (error) {
    if (error instanceof StoreError && (error.trouble === 'not-found' || error.trouble === 'no-upload')) return;
    throw error;
  }
}
