import { StoreError, type StoreErrorKind } from '@robustmq/engine-objects';
import { wasNeverSent } from '@robustmq/engine-objects/internal';

/** The fields of the SDK's errors that we use. All are optional, because any value may be thrown. */
interface SdkError {
  readonly message?: string;
  readonly code?: string;
  readonly statusCode?: number;
  readonly response?: { readonly bodyAsText?: string | null; readonly headers: { get(name: string): unknown } };
}

const BY_CODE: ReadonlyMap<string | undefined, StoreErrorKind> = new Map([
  ['BlobNotFound', 'not-found'],
  ['ContainerNotFound', 'no-bucket'],
  ['ContainerBeingDeleted', 'no-bucket'],
  ['BlobAlreadyExists', 'exists'],
  // a hierarchical namespace uses this code instead
  ['PathAlreadyExists', 'exists'],
  // the only condition that we send is If-None-Match: *
  ['ConditionNotMet', 'exists'],
  ['BlobArchived', 'frozen'],
  ['BlobBeingRehydrated', 'frozen'],
  ['InvalidBlockList', 'no-upload'],
  ['InvalidRange', 'truncated'],
  ['AuthenticationFailed', 'credentials'],
  ['KeyBasedAuthenticationNotPermitted', 'credentials'],
]);

/** 404 is missing on purpose: without Azure's error code, it does not prove that a blob does not exist. */
const BY_STATUS: ReadonlyMap<number, StoreErrorKind> = new Map([
  [401, 'credentials'],
  [403, 'denied'],
  [408, 'timeout'],
  [429, 'slow-down'],
  [503, 'slow-down'],
]);

/**
 * Converts whatever the SDK threw. The result has neither the original error as its cause nor the response's text,
 * because both can contain the request's URL, and with it a shared access signature.
 */
export function toStoreError(what: string, thrown: unknown): StoreError {
  if (thrown instanceof StoreError) return thrown;
  const error: SdkError = thrown ?? {};
  const { message, statusCode: status, response } = error;
  if (status === undefined) {
    const { code } = error;
    return new StoreError('unreachable', `${what}: ${message || code}`, { mayBeApplied: !wasNeverSent(code), code });
  }
  const header = response?.headers.get('x-ms-error-code');
  const code = typeof header === 'string' && /^\w{1,80}$/.test(header) ? header : undefined;
  const isRejected = status >= 400 && status < 500;
  const kind = BY_CODE.get(code) ?? BY_STATUS.get(status) ?? (isRejected ? 'refused' : 'server');
  return new StoreError(
    kind === 'credentials' ? authenticationFailureOf(response?.bodyAsText ?? '') : kind,
    `${what}: ${code ?? 'the response has no Azure error code'} (status ${status})`,
    { mayBeApplied: !isRejected, code, status },
  );
}

/** Azure uses one error code for these causes, and names the cause only in the response's text. */
function authenticationFailureOf(body: string): StoreErrorKind {
  if (body.includes('Request date header too')) return 'clock-skew';
  return /not valid in the specified (key )?time frame|must be after signed start time/.test(body)
    ? 'expired'
    : 'credentials';
}
