import { constants, createPrivateKey, X509Certificate } from 'node:crypto';
import { type BigIntStats, readFileSync, statSync } from 'node:fs';
import { createSecureContext, type SecureContextOptions, type TlsOptions } from 'node:tls';
import { type Clock, type Listener, type Logger, RobustError, type Timer } from '@robustmq/core';
import type { TlsValues } from '@robustmq/core/config';
import { expiryWarnings } from './certificate-end.ts';

/** Certificates are renewed weeks before they end. */
const LOOK_EVERY_MS = 10_000;

/** @throws TLS_INVALID, which names the setting */
export function readTlsFiles(settings: TlsValues, setting: string): SecureContextOptions {
  const read = (name: keyof TlsValues): Buffer | undefined => {
    const path = settings[name];
    if (path === undefined) return undefined;
    // the error of a missing file would quote the key
    if (path.includes('-----BEGIN')) throw invalid(`${setting}.${name}: the value is PEM text, not the path of a file`);
    try {
      return readFileSync(path);
    } catch (cause) {
      throw invalid(`${setting}.${name}: ${messageOf(cause)}`, cause);
    }
  };
  const ca = read('clientAuthorities');
  // Node passes over anything else without a word, and would let no client in
  if (ca?.includes('CERTIFICATE-----') === false)
    throw invalid(`${setting}.clientAuthorities: ${settings.clientAuthorities} holds no certificate in PEM`);
  if (ca !== undefined && lacksRoot(ca))
    throw new RobustError('TLS_INVALID', `${setting}: ${settings.clientAuthorities} holds no root certificate`, {
      hint: 'Add the self-signed certificate at the top of the chain: an intermediate authority alone lets nobody in',
    });
  // no sessions: who resumes one shows no certificate, and would get in after its own has expired
  const mutual = ca && { ca, secureOptions: constants.SSL_OP_NO_TICKET };
  const context = { cert: read('certificate'), key: read('key'), ...mutual, minVersion: 'TLSv1.2' } as const;
  try {
    createSecureContext(context);
    // OpenSSL takes an RSA key beside an EC certificate, and then fails each handshake
    if (!new X509Certificate(context.cert ?? '').checkPrivateKey(createPrivateKey(context.key ?? '')))
      throw new Error('the key is not that of the certificate');
  } catch (cause) {
    throw invalid(`${setting}: ${settings.certificate} and ${settings.key} cannot be used: ${messageOf(cause)}`, cause);
  }
  return context;
}

/** Of a server that asks clients for certificates where the settings name who signs them. */
export function needsCertificate({
  clientAuthorities,
}: TlsValues): Pick<TlsOptions, 'requestCert' | 'rejectUnauthorized'> {
  const isNeeded = clientAuthorities !== undefined;
  return { requestCert: isNeeded, rejectUnauthorized: isNeeded };
}

/** Called, it stops. */
export type TlsWatch = (() => void) & Required<Pick<Listener, 'certificateWarnings'>>;

/** Calls `changed` with what the files hold once any of them has changed and all are right together; warns before a certificate expires. */
export function watchTlsFiles(
  settings: TlsValues,
  options: {
    readonly setting: string;
    readonly clock: Clock;
    readonly logger: Logger;
    readonly changed: (context: SecureContextOptions) => void;
  },
): TlsWatch {
  const { setting, clock, logger, changed } = options;
  const files = [settings.certificate, settings.key, settings.clientAuthorities].filter((path) => path !== undefined);
  let known = files.map(stamp).join();
  let told = '';
  let toldEnds: string[] = [];
  let ends: string[] | undefined;
  let timer: Timer;
  const look = (): void => {
    const now = files.map(stamp).join();
    if (now !== known) {
      try {
        changed(readTlsFiles(settings, setting));
        known = now;
        logger.info({ setting }, 'certificates have changed and are in use');
      } catch (error) {
        // one of them may not be written yet; the old ones stay in use
        if (told !== now) logger.warn({ err: error, setting }, 'certificates have changed and cannot be used');
        told = now;
      }
    }
    ends = expiryWarnings(settings, clock.wall());
    for (const end of ends) if (!toldEnds.includes(end)) logger.warn({ setting }, end);
    toldEnds = ends;
    timer = clock.timer(LOOK_EVERY_MS, look);
  };
  timer = clock.timer(LOOK_EVERY_MS, look);
  return Object.assign(() => timer.cancel(), {
    certificateWarnings() {
      ends ??= expiryWarnings(settings, clock.wall());
      return ends.map((detail) => ({ where: setting, detail }));
    },
  });
}

/** OpenSSL trusts only chains that end in a self-signed certificate, or in one that is marked as trusted. */
function lacksRoot(authorities: Buffer): boolean {
  if (authorities.includes('TRUSTED CERTIFICATE')) return false;
  const pems = authorities.toString().match(/-----BEGIN [^-]*CERTIFICATE-----[^-]*-----END [^-]*-----/g) ?? [];
  try {
    return pems.map((pem) => new X509Certificate(pem)).every(({ issuer, subject }) => issuer !== subject);
  } catch {
    return false; // Node uses those before a damaged one
  }
}

function stamp(path: string): string {
  try {
    const { ino, size, mtimeNs }: BigIntStats = statSync(path, { bigint: true });
    return `${ino}:${size}:${mtimeNs}`;
  } catch {
    return 'none';
  }
}

function invalid(message: string, cause?: unknown): RobustError {
  return new RobustError('TLS_INVALID', message, {
    cause,
    hint: 'Give PEM files that this user may read, a key without a passphrase, and the certificate that belongs to it',
  });
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
