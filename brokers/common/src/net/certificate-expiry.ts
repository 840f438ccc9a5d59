import type { X509Certificate } from 'node:crypto';
import type { TlsValues } from '@robustmq/core/internal/settings';
import { certificatesIn } from './certificate-chain.ts';

const DAY_MS = 86_400_000;
const WARN_MS = 14 * DAY_MS;

/**
 * Warnings about certificates that have expired or will soon. Open connections are unaffected, so nothing else would
 * reveal this before a restart. The text changes daily.
 */
export function expiryWarnings(tls: TlsValues, now: number): string[] {
  return watchedCertificates(tls).flatMap(({ what, found }) => {
    const when = found && expiryNotice(found, now);
    return when === undefined ? [] : [`${what} ${when}: replace the file, which needs no restart`];
  });
}

/** When these files stop being valid, in ms since the epoch. Undefined if the certificate cannot be read. */
export function certificatesExpireAt(tls: TlsValues): number | undefined {
  const [own, authority] = watchedCertificates(tls).map(({ found }) => found && Date.parse(found.validTo));
  return own === undefined ? undefined : Math.min(own, authority ?? own);
}

function watchedCertificates({
  certificate,
  clientAuthorities,
}: TlsValues): { what: string; found: X509Certificate | undefined }[] {
  // a chain is only valid until its first certificate expires, but an expired CA certificate may remain beside its
  // successor
  return [
    { what: `a certificate in ${certificate}`, found: sortedByExpiry(certificate).at(0) },
    { what: `the last authority in ${clientAuthorities}`, found: sortedByExpiry(clientAuthorities).at(-1) },
  ];
}

function sortedByExpiry(file: string | undefined): X509Certificate[] {
  return certificatesIn(file).sort((a, b) => Date.parse(a.validTo) - Date.parse(b.validTo));
}

function expiryNotice({ validFrom, validTo }: X509Certificate, now: number): string | undefined {
  const end = Date.parse(validTo);
  // a short-lived certificate must not trigger a warning while it is new
  if (end - now > Math.min(WARN_MS, (end - Date.parse(validFrom)) / 5)) return undefined;
  const days = Math.ceil(Math.abs(end - now) / DAY_MS);
  const span = days > 1 ? `${days} days` : 'a day';
  return end > now ? `expires in less than ${span}` : `expired less than ${span} ago, and new connections fail`;
}
