import { readFileSync } from 'node:fs';
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls, createSecureContext, type SecureContext } from 'node:tls';
import { addressOf } from '@robustmq/broker-common/internal';
import { RobustError } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal';
import type { BridgeSettings } from './settings.ts';

/** Starts to connect to a bridge's other broker. @throws TLS_INVALID */
export function dial(settings: BridgeSettings): Socket {
  const { host, port } = addressOf(settings.address);
  const secureContext = secureContextOf(settings);
  if (secureContext === undefined) return connect({ host, port, noDelay: true });
  const servername = settings.tls?.serverName ?? (isIP(host) === 0 ? host : undefined);
  return connectTls({ host, port, secureContext, ...(servername !== undefined && { servername }) }).setNoDelay();
}

/** Reads the bridge's TLS files, if it uses TLS. @throws TLS_INVALID */
export function secureContextOf({ name, tls }: BridgeSettings): SecureContext | undefined {
  if (tls === undefined) return undefined;
  const read = (path: string | undefined): Buffer | undefined => (path === undefined ? undefined : readFileSync(path));
  try {
    return createSecureContext({ ca: read(tls.authorities), cert: read(tls.certificate), key: read(tls.key) });
  } catch (error) {
    throw new RobustError('TLS_INVALID', `the TLS files of the bridge ${name} are not usable: ${errorMessage(error)}`, {
      hint: 'Check that the files are readable PEM, that the key belongs to the certificate, and that it has no passphrase',
    });
  }
}
