import type { SecureContextOptions } from 'node:tls';
import { loadTlsFiles, type TlsFiles, type TlsWatch } from '@robustmq/broker-common/internal';
import type { TlsValues } from '@robustmq/core/config';

/** @throws TLS_INVALID */
export function readAndWatchTls(
  tls: TlsValues,
  options: Parameters<TlsFiles['watch']>[0],
): { readonly context: SecureContextOptions; readonly unwatch: TlsWatch } {
  const { context, watch } = loadTlsFiles(tls, 'cluster.tls');
  return { context, unwatch: watch(options) };
}
