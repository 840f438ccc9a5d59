import { bindError } from '@robustmq/core/internal/runtime';

const BIND_CODES: readonly unknown[] = ['EADDRINUSE', 'EACCES', 'EADDRNOTAVAIL', 'ENOTFOUND'];

/** Turns a bind failure into an error that names the setting. Other errors are returned unchanged. */
export function listenError(
  error: unknown,
  where: { readonly setting: string; readonly host: string; readonly port: number },
): unknown {
  for (let at = error; at instanceof Error; at = at.cause) {
    const cause: NodeJS.ErrnoException = at;
    if (BIND_CODES.includes(cause.code)) return bindError(where, cause);
  }
  return error;
}
