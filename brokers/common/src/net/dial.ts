import { readFileSync } from 'node:fs';
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls, createSecureContext, type SecureContext } from 'node:tls';
import { RobustError } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { addressOf } from './endpoint.ts';

export interface DialOptions {
  /** Who connects, for error messages: `the bridge plant`. */
  readonly owner: string;
  readonly tls?:
    | {
        readonly authorities?: string;
        readonly certificate?: string;
        readonly key?: string;
        readonly serverName?: string;
      }
    | undefined;
}

/** Starts to connect to another broker at `host:port`. @throws TLS_INVALID */
export function dial(address: string, options: DialOptions): Socket {
  const { host, port } = addressOf(address);
  const secureContext = clientSecureContext(options);
  if (secureContext === undefined) return connect({ host, port, noDelay: true });
  const servername = options.tls?.serverName ?? (isIP(host) === 0 ? host : undefined);
  return connectTls({ host, port, secureContext, ...(servername !== undefined && { servername }) }).setNoDelay();
}

/** Reads the TLS files, if TLS is used. @throws TLS_INVALID */
export function clientSecureContext({ owner, tls }: DialOptions): SecureContext | undefined {
  if (tls === undefined) return undefined;
  const read = (path: string | undefined): Buffer | undefined => (path === undefined ? undefined : readFileSync(path));
  try {
    return createSecureContext({ ca: read(tls.authorities), cert: read(tls.certificate), key: read(tls.key) });
  } catch (error) {
    throw new RobustError('TLS_INVALID', `the TLS files of ${owner} are not usable: ${errorMessage(error)}`, {
      hint: 'Check that the files are readable PEM, that the key belongs to the certificate, and that it has no passphrase',
    });
  }
}
