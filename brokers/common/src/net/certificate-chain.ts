import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { TlsValues } from '@robustmq/core/internal/settings';

const PEM = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/**
 * A warning if the intermediate certificates seem to be missing. A single certificate is correct if a root signed it,
 * which the file does not show. But one that says where to download its issuer usually comes from an intermediate.
 */
export function chainWarning({ certificate, clientAuthorities }: TlsValues): string | undefined {
  const [own, ...chain] = certificatesIn(certificate);
  if (own === undefined || chain.length > 0 || own.infoAccess?.includes('CA Issuers') !== true) return undefined;
  // OpenSSL completes the chain from the authorities that it trusts
  if ([own, ...certificatesIn(clientAuthorities)].some((issuer) => own.checkIssued(issuer))) return undefined;
  const issuer = own.issuer.replaceAll('\n', ', ');
  return `${certificate} holds only the server's certificate. Unless ${issuer} is a root authority, append its certificate, or clients cannot verify the server`;
}

export function certificatesIn(file: string | undefined): X509Certificate[] {
  try {
    const texts = file === undefined ? [] : (readFileSync(file, 'latin1').match(PEM) ?? []);
    return texts.map((text) => new X509Certificate(text));
  } catch {
    return []; // reported where the files are loaded for use
  }
}
