import { createHmac } from 'node:crypto';
import { lruCache } from '@robustmq/core/internal/runtime';
import { secretBytes } from './secrets.ts';

const MAX_CACHED = 100_000;

/**
 * Caches recently verified passwords, so that ten thousand devices reconnecting at once don't each cost a key
 * derivation. Only an HMAC is kept, with a key that exists only in this process.
 */
export class PasswordCache {
  readonly #secret = secretBytes(32);
  /** By user, oldest first. */
  readonly #digests = lruCache<string, string>(MAX_CACHED);

  /** `keys` is the user's current stored key, so a replaced password no longer matches. */
  has(user: string, password: Uint8Array | string, keys: Uint8Array): boolean {
    return this.#digests.get(user) === this.#digest(password, keys);
  }

  add(user: string, password: Uint8Array | string, keys: Uint8Array): void {
    this.#digests.set(user, this.#digest(password, keys));
  }

  #digest(password: Uint8Array | string, keys: Uint8Array): string {
    return createHmac('sha256', this.#secret).update(keys).update(password).digest('base64');
  }
}
