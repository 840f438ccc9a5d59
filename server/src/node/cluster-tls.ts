import type { SecureContextOptions } from 'node:tls';
import { readTlsFiles, watchTlsFiles } from '@robustmq/broker-common';
import type { TlsValues } from '@robustmq/core/config';

const SETTING = 'cluster.tls';

/** @throws TLS_INVALID */
export function readAndWatchTls(
  tls: TlsValues,
  options: Omit<Parameters<typeof watchTlsFiles>[1], 'setting'>,
): { readonly context: SecureContextOptions; readonly unwatch: ReturnType<typeof watchTlsFiles> } {
  return { context: readTlsFiles(tls, SETTING), unwatch: watchTlsFiles(tls, { ...options, setting: SETTING }) };
}
