import type { AccessOptions } from './access-options.ts';
import type { AccessStore } from './access-store.ts';
import type { UserRow } from './rows.ts';
import { fits, isScramMechanism } from './scram.ts';
import { isUnexpandedPassword } from './unexpanded-password.ts';

/** Finds stored passwords that are unexpanded references. Refusing the text is not enough: SCRAM never sends it. */
export class PasswordRevocations {
  readonly #store: AccessStore;
  readonly #options: AccessOptions;

  constructor(store: AccessStore, options: AccessOptions) {
    this.#store = store;
    this.#options = options;
  }

  isRevoked(user: string): boolean {
    return this.#store.user(user)?.isPasswordRevoked === true;
  }

  /** `password` is known to match `row`. @returns whether it must be refused */
  async revokeIfUnexpanded(user: string, row: UserRow, password: Uint8Array | string = ''): Promise<boolean> {
    const { settings, logger } = this.#options;
    if (!isUnexpandedPassword(user, Buffer.from(password).toString(), settings.adminPassword)) return false;
    await this.#store
      .revokePassword(user, row)
      .catch((error: unknown) => logger.warn({ user, error }, 'a password could not be revoked'));
    return true;
  }

  /** Revokes the password of `admin` if it is one of the candidates. */
  async checkAdmin(candidates: readonly string[]): Promise<void> {
    const row = this.#store.user('admin');
    if (row === undefined) return;
    const { adminPassword } = this.#options.settings;
    const texts = [...new Set(candidates)].filter((text) => isUnexpandedPassword('admin', text, adminPassword));
    // Kafka's tools may have changed only one of the mechanisms
    for (const [mechanism, keys] of Object.entries(row.keys)) {
      if (!isScramMechanism(mechanism) || (adminPassword && (await fits(mechanism, keys, adminPassword)))) continue;
      const matches = await Promise.all(texts.map((text) => fits(mechanism, keys, text)));
      if (matches.includes(true)) return this.#store.revokePassword('admin', row);
    }
  }
}
