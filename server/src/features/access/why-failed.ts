import { redactUrl } from '@robustmq/core/internal/settings';

/**
 * Describes an error for a log line or a warning, with URLs redacted: errors of `fetch` may quote a URL with its
 * credentials.
 */
export function whyFailed(error: unknown): string {
  return withCause(error).replace(/https?:\/\/.*/is, redactUrl);
}

/** `fetch` says only "fetch failed": what happened, such as a refused connection or certificate, is in its cause. */
function withCause(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const { cause } = error;
  if (!(cause instanceof Error)) return error.message;
  // when several addresses all fail, the cause has a code but no message
  return `${error.message}: ${cause.message || ('code' in cause ? cause.code : cause.name)}`;
}
