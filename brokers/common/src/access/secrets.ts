import { randomBytes } from 'node:crypto';

/** Secrets must be unpredictable, so they come from the system rather than from the injected `Random`. */
export function secretBytes(count: number): Buffer {
  return randomBytes(count);
}

/** A random password of 20 characters. */
export function newPassword(): string {
  return secretBytes(15).toString('base64url');
}
