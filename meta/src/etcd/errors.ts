import type { ServiceError } from '@grpc/grpc-js';
import { isStorageError, StorageError } from '@robustmq/core';

/** Status codes of gRPC, as etcd uses them. */
export const GRPC = {
  invalidArgument: 3,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  outOfRange: 11,
  unauthenticated: 16,
} as const;

/**
 * The error of a member that is still joining. Older etcd versions return it as UNAVAILABLE, newer ones as
 * FAILED_PRECONDITION.
 */
const LEARNER_ERROR_TEXT = 'not supported for learner';

/**
 * Whether the error is a definitive response that every member would give. Other errors mean that there was no
 * response.
 */
export function isDefinitiveError({ code, details }: ServiceError): boolean {
  return Object.values<number>(GRPC).includes(code) && !details.includes(LEARNER_ERROR_TEXT);
}

export function grpcCode(error: unknown): number | undefined {
  const cause = isStorageError(error) ? (error.cause as Partial<ServiceError> | undefined) : undefined;
  return cause?.code;
}

export function etcdError(cause: ServiceError, where: string): StorageError {
  // strip the context that gRPC adds around the reason; `null` means that the connection has just failed for another
  // call
  const reason = cause.details
    .replace(/^etcdserver: |^No connection established\. Last error: (Error: )?| Resolution note: .*$/g, '')
    .replace(/^null\.?$/, 'no connection')
    .replace(/^Cancelled on client$/, 'no answer in time');
  if (reason.includes(LEARNER_ERROR_TEXT))
    return unavailable(
      `etcd does not answer: ${reason}`,
      'Check that its voting members run and are in meta.endpoints',
    );
  switch (cause.code) {
    case GRPC.outOfRange:
      return new StorageError('META_COMPACTED', `etcd no longer keeps these changes: ${reason}`, { where, cause });
    case GRPC.invalidArgument:
      if (!/user|password|auth/.test(reason))
        return new StorageError('META_LIMIT', `etcd refused a request: ${reason}`, {
          where,
          cause,
          hint: 'Leave --max-txn-ops and --max-request-bytes of etcd at their defaults or above',
        });
      return unavailable(`etcd refused the user: ${reason}`, 'Check meta.user and meta.password');
    case GRPC.unauthenticated:
      return unavailable(`etcd refused the user: ${reason}`, 'Check meta.user and meta.password');
    case GRPC.failedPrecondition:
      return unavailable(
        `etcd refused the user: ${reason}`,
        'Enable authentication in etcd, or leave out meta.user and meta.password',
      );
    case GRPC.permissionDenied:
      return unavailable(
        `etcd refused a request: ${reason}`,
        'Give the user a role that may read and write all keys with meta.prefix',
      );
    case GRPC.resourceExhausted:
      if (reason.includes('too many requests'))
        return unavailable(`etcd is behind: ${reason}`, 'Give etcd a faster disk, or reduce its load');
      return unavailable(
        `etcd takes no more writes: ${reason}`,
        'Compact and defragment it, disarm its alarm, and run it with --auto-compaction-retention=1h',
      );
    default:
      return unavailable(`etcd does not answer: ${reason}`, hintOf(reason));
  }

  /**
   * Even a rejected write has an unknown outcome: etcd may apply the write that exceeds its quota and still respond "no
   * space", and a member tried earlier may have applied it without responding. Callers that get `none` delete the data
   * that the write refers to.
   */
  function unavailable(message: string, hint: string): StorageError {
    return new StorageError('META_UNAVAILABLE', message, { where, cause, hint, outcome: 'unknown' });
  }
}

/** A hint for the most common causes of a failed connection. */
function hintOf(reason: string): string {
  if (/wrong version number|packet length|before secure TLS/i.test(reason))
    return 'This endpoint has no TLS: write http:// in meta.endpoints';
  if (/certificate required|handshake failure|bad certificate/i.test(reason))
    return 'This etcd asks clients for a certificate: set meta.tls.certificate and meta.tls.key';
  if (/certificate|altname/i.test(reason))
    return 'Set meta.tls.authorities to the file with the authority of its certificate, and use a name that is in it';
  // A server without TLS sometimes resets a TLS connection, which looks the same as a server that went down.
  return 'Check that etcd runs and has a leader. In meta.endpoints, write http:// if it has no TLS, and else https://';
}
