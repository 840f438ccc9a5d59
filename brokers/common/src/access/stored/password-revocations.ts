import { hasReference } from '@robustmq/core/internal/settings';
import type { AccessOptions } from '../access-options.ts';
import type { AccessStore } from '../access-store.ts';
import type { UserRow } from '../rows.ts';
import { fits, isScramMechanism } from '../scram.ts';
import { isUnexpandedPassword } from '../unexpanded-password.ts';

/** Finds stored passwords that are unexpanded references. Refusing the text is not enough: SCRAM never sends it. */
export class PasswordRevocations {
  readonly #store: AccessStore;
  readonly #options: AccessOptions;
  readonly #guesses = new WeakMap<UserRow, Promise<string | undefined>>();

  constructor(store: AccessStore, options: AccessOptions) {
    this.#store = store;
    this.#options = options;
  }

  isRevoked(user: string): boolean {
    return this.#store.user(user)?.isPasswordRevoked === true;
  }

  /** `password` is known to match `row`. @returns whether it must be refused */
  async revokeIfUnexpanded(user: string, row: UserRow, password: Uint8Array | string = ''): Promise<boolean> {
    const { logger } = this.#options;
    if (!isUnexpandedPassword(user, Buffer.from(password).toString(), this.#store.settings.adminPassword)) return false;
    await this.#store
      .revokePassword(user, row)
      .catch((error: unknown) => logger.warn({ user, error }, 'a password could not be revoked'));
    return true;
  }

  /** For a login that proves its password without sending it. Tries likely references, once for each row. */
  async revokeIfGuessed(user: string, row: UserRow): Promise<boolean> {
    const guess = this.#guesses.get(row) ?? findPassword(row, likelyReferences(user));
    this.#guesses.set(row, guess);
    return this.revokeIfUnexpanded(user, row, await guess);
  }

  /** Revokes the password of `admin` if it is one of the candidates. */
  async checkAdmin(candidates: readonly string[]): Promise<void> {
    const row = this.#store.user('admin');
    if (row === undefined) return;
    const texts = [...new Set(candidates)].filter((text) => hasReference(text) || /^\$\w+$/.test(text));
    if ((await findPassword(row, texts, this.#store.settings.adminPassword)) !== undefined)
      await this.#store.revokePassword('admin', row);
  }
}

function likelyReferences(user: string): string[] {
  const prefixes = ['', 'ADMIN_', 'KAFKA_', `${user.toUpperCase().replaceAll(/\W/g, '_')}_`];
  return prefixes.map((prefix) => `\${${prefix}PASSWORD}`);
}

/** Tries each mechanism, because Kafka's tools may have changed only one. Skips the `intended` password. */
async function findPassword(row: UserRow, texts: readonly string[], intended?: string): Promise<string | undefined> {
  for (const [mechanism, keys] of Object.entries(row.keys)) {
    if (!isScramMechanism(mechanism) || (intended && (await fits(mechanism, keys, intended)))) continue;
    for (const text of texts) if (await fits(mechanism, keys, text)) return text;
  }
  return undefined;
}
