/**
 * RocketMQ clients sign with HMAC-SHA1 and the secret key. The signature covers the timestamp of a gRPC call, or the
 * whole of a remoting request.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import type { RocketSettings } from './settings.ts';

/** Verifies a signature. Returns `undefined` if the access key has no secret key, so there is nothing to check. */
export function verifySignature(
  { secretKeys }: Pick<RocketSettings, 'secretKeys'>,
  accessKey: string | undefined,
  read: () => { readonly signature: Uint8Array; readonly signed: readonly (string | Uint8Array)[] },
): boolean | undefined {
  if (secretKeys === undefined || accessKey === undefined || !Object.hasOwn(secretKeys, accessKey)) return undefined;
  const { signature, signed } = read();
  const hmac = createHmac('sha1', secretKeys[accessKey] ?? '');
  for (const part of signed) hmac.update(part);
  const expected = hmac.digest();
  return signature.length === expected.length && timingSafeEqual(signature, expected);
}
