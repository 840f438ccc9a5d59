import { constants, createPrivateKey, X509Certificate } from 'node:crypto';
import { type BigIntStats, readFileSync, statSync } from 'node:fs';
import { createSecureContext, type SecureContextOptions, type TlsOptions } from 'node:tls';
import { type Clock, type Listener, type Logger, RobustError, type Timer } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';
import type { TlsValues } from '@robustmq/core/internal/settings';
import { chainWarning } from './certificate-chain.ts';
import { expiryWarnings } from './certificate-expiry.ts';

/** Slow polling is enough, because certificates are renewed weeks before they expire. */
const POLL_INTERVAL_MS = 10_000;

/** @throws TLS_INVALID, which names the setting */
export function readTlsFiles(settings: TlsValues, setting: string): SecureContextOptions {
  const read = (name: keyof TlsValues): Buffer | undefined => {
    const path = settings[name];
    if (path === undefined) return undefined;
    // checked first, because the "file not found" error would put the private key in the log
    if (path.includes('-----BEGIN')) throw invalid(`${setting}.${name}: the value is PEM text, not the path of a file`);
    try {
      return readFileSync(path);
    } catch (cause) {
      throw invalid(`${setting}.${name}: ${errorMessage(cause)}`, cause);
    }
  };
  const ca = read('clientAuthorities');
  // Node silently ignores a file without PEM certificates, and would then reject every client
  if (ca?.includes('CERTIFICATE-----') === false)
    throw invalid(`${setting}.clientAuthorities: ${settings.clientAuthorities} holds no certificate in PEM`);
  if (ca !== undefined && lacksRoot(ca))
    throw new RobustError('TLS_INVALID', `${setting}: ${settings.clientAuthorities} holds no root certificate`, {
      hint: 'Add the self-signed certificate at the top of the chain: with only an intermediate authority, every client is rejected',
    });
  // no session resumption: a resuming client presents no certificate, and could connect after its own has expired
  const mutual = ca && { ca, secureOptions: constants.SSL_OP_NO_TICKET };
  const context = { cert: read('certificate'), key: read('key'), ...mutual, minVersion: 'TLSv1.2' } as const;
  try {
    createSecureContext(context);
    // OpenSSL accepts an RSA key with an EC certificate, and then fails every handshake
    if (!new X509Certificate(context.cert ?? '').checkPrivateKey(createPrivateKey(context.key ?? '')))
      throw new Error('the key does not match the certificate');
  } catch (cause) {
    throw invalid(
      `${setting}: ${settings.certificate} and ${settings.key} cannot be used: ${errorMessage(cause)}`,
      cause,
    );
  }
  return context;
}

/** Server options that require client certificates if `clientAuthorities` is set. */
export function needsCertificate({
  clientAuthorities,
}: TlsValues): Pick<TlsOptions, 'requestCert' | 'rejectUnauthorized'> {
  const isNeeded = clientAuthorities !== undefined;
  return { requestCert: isNeeded, rejectUnauthorized: isNeeded };
}

/** A function that stops the watch. It also exposes the current certificate warnings. */
export type TlsWatch = (() => void) & Required<Pick<Listener, 'certificateWarnings'>>;

/**
 * Calls `changed` with the files' contents once any of them has changed and they are valid together. Also warns before
 * a certificate expires, and about an incomplete chain.
 */
export function watchTlsFiles(
  settings: TlsValues,
  options: {
    readonly setting: string;
    readonly clock: Clock;
    readonly logger: Logger;
    readonly changed: (context: SecureContextOptions) => void;
  },
): TlsWatch {
  return watchSince(versionOf(settings), settings, options);
}

type WatchOptions = Parameters<typeof watchTlsFiles>[1];

export interface TlsFiles {
  readonly context: SecureContextOptions;
  /** Like {@link watchTlsFiles}, but also reports a change between the read of `context` and this call. */
  watch(options: Omit<WatchOptions, 'setting'>): TlsWatch;
}

/** For a listener, which needs its certificates before it can watch them. @throws TLS_INVALID */
export function loadTlsFiles(settings: TlsValues, setting: string): TlsFiles {
  const version = versionOf(settings);
  return {
    context: readTlsFiles(settings, setting),
    watch: (options) => watchSince(version, settings, { ...options, setting }),
  };
}

function watchSince(version: string, settings: TlsValues, options: WatchOptions): TlsWatch {
  const { setting, clock, logger, changed } = options;
  let known = version;
  let logged = '';
  let loggedWarnings: string[] = [];
  let warnings: string[] | undefined;
  let timer: Timer;
  const checkChain = (): void => {
    const warning = chainWarning(settings);
    if (warning !== undefined) logger.warn({ setting }, warning);
  };
  const poll = (): void => {
    const now = versionOf(settings);
    if (now !== known) {
      try {
        changed(readTlsFiles(settings, setting));
        known = now;
        logger.info({ setting }, 'certificates have changed and are in use');
        checkChain();
      } catch (error) {
        // one of the files may not be written yet; the old certificates stay in use
        if (logged !== now) logger.warn({ err: error, setting }, 'certificates have changed and cannot be used');
        logged = now;
      }
    }
    warnings = expiryWarnings(settings, clock.wall());
    for (const warning of warnings) if (!loggedWarnings.includes(warning)) logger.warn({ setting }, warning);
    loggedWarnings = warnings;
    timer = clock.timer(POLL_INTERVAL_MS, poll);
  };
  checkChain();
  timer = clock.timer(POLL_INTERVAL_MS, poll);
  return Object.assign(() => timer.cancel(), {
    certificateWarnings() {
      warnings ??= expiryWarnings(settings, clock.wall());
      return warnings.map((detail) => ({ where: setting, detail }));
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
    return false; // Node uses the certificates before a corrupt one
  }
}

function versionOf({ certificate, key, clientAuthorities }: TlsValues): string {
  return [certificate, key, clientAuthorities].map((path) => path && fileVersion(path)).join();
}

function fileVersion(path: string): string {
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
