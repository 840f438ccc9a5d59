/**
 * Generates an in-memory certificate for the Java and Go clients, which use TLS by default and accept any certificate.
 */
import { generateKeyPairSync, sign } from 'node:crypto';
import type { SecureContextOptions } from 'node:tls';

const TAG = { integer: 2, bits: 3, text: 12, utcTime: 23, time: 24, sequence: 48, set: 49 } as const;
const ECDSA_WITH_SHA256 = Buffer.from('06082a8648ce3d040302', 'hex');
const COMMON_NAME = Buffer.from('0603550403', 'hex');

/** RFC 5280, 4.1: a version 1 certificate that never expires. */
export function selfSigned(): SecureContextOptions {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const algorithm = der('sequence', ECDSA_WITH_SHA256);
  const name = der('sequence', der('set', der('sequence', COMMON_NAME, der('text', Buffer.from('RobustMQ')))));
  const signed = der(
    'sequence',
    der('integer', Buffer.of(1)),
    algorithm,
    name,
    der('sequence', der('utcTime', Buffer.from('200101000000Z')), der('time', Buffer.from('99991231235959Z'))),
    name,
    publicKey.export({ type: 'spki', format: 'der' }),
  );
  const certificate = der('sequence', signed, algorithm, der('bits', Buffer.of(0), sign('sha256', signed, privateKey)));
  return {
    cert: `-----BEGIN CERTIFICATE-----\n${certificate.toString('base64').replace(/.{64}(?=.)/g, '$&\n')}\n-----END CERTIFICATE-----\n`,
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }),
  };
}

function der(tag: keyof typeof TAG, ...parts: readonly Buffer[]): Buffer {
  const content = Buffer.concat(parts);
  const { length } = content;
  const size = length < 128 ? [length] : length < 256 ? [0x81, length] : [0x82, length >> 8, length & 255];
  return Buffer.concat([Buffer.of(TAG[tag], ...size), content]);
}
