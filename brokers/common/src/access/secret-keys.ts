import type { Clock, Logger, ScramKeys } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import type { AccessStore } from './access-store.ts';
import type { UserRow } from './rows.ts';
import { fits, scramKeys } from './scram.ts';
import { isPasswordOf } from './user-keys.ts';

const ATTRIBUTE = 'access.secretKey';
const MECHANISM = 'SCRAM-SHA-256';
const STORE_TIMEOUT_MS = 1000;

/** A salted hash of a secret key. Salt and key are in base64. */
type Mark = readonly [salt: string, iterations: number, storedKey: string];

/**
 * The configured keys that users sign requests with. A key that has been its user's password stops working when that
 * password is replaced. Its hash is stored with the user, so every node knows this, also after a restart.
 */
export class SecretKeys {
  readonly #store: AccessStore;
  readonly #keys: ReadonlyMap<string, string>;
  readonly #world: { readonly clock: Clock; readonly logger: Logger };
  readonly #verdicts = new WeakMap<UserRow, Promise<boolean>>();

  constructor(
    store: AccessStore,
    keys: Readonly<Record<string, string>>,
    world: { readonly clock: Clock; readonly logger: Logger },
  ) {
    this.#store = store;
    this.#keys = new Map(Object.entries(keys));
    this.#world = world;
    if (this.#keys.size === 0) return;
    // a key must be marked before its password is replaced, even if nobody has signed with it yet
    store.onChange(() => void this.#checkAll());
    void this.#checkAll();
  }

  /** Whether the user's key was its password, and no longer is. */
  async isReplaced(user: string): Promise<boolean> {
    const [row, key] = [this.#store.user(user), this.#keys.get(user)];
    if (row === undefined || key === undefined) return false;
    const verdict = this.#verdicts.get(row) ?? this.#check(user, row, key);
    this.#verdicts.set(row, verdict);
    return await verdict;
  }

  async #checkAll(): Promise<void> {
    for (const user of this.#keys.keys())
      await this.isReplaced(user).catch((err: unknown) =>
        this.#world.logger.warn({ user, err }, 'cannot check a secret key'),
      );
  }

  async #check(user: string, row: UserRow, key: string): Promise<boolean> {
    const mark = row.attributes?.[ATTRIBUTE] as Mark | undefined; // written by `#mark`
    const isMarked = mark !== undefined && (await fits(MECHANISM, keysOf(mark), key));
    if (!(await isPasswordOf(row, key))) return isMarked;
    if (isMarked) return false;
    // the login works without Meta too, and the next one tries again
    const marked = this.#mark(user, key).catch(() => this.#verdicts.delete(row));
    await settlesWithin(this.#world.clock, STORE_TIMEOUT_MS, marked);
    return false;
  }

  async #mark(user: string, key: string): Promise<void> {
    const { salt, iterations, storedKey } = await scramKeys(MECHANISM, key);
    const mark: Mark = [Buffer.from(salt).toString('base64'), iterations, Buffer.from(storedKey).toString('base64')];
    await this.#store.setUser(user, { exists: true, attributes: (all) => ({ ...all, [ATTRIBUTE]: mark }) });
  }
}

function keysOf([salt, iterations, stored]: Mark): ScramKeys {
  const storedKey = Buffer.from(stored, 'base64');
  return { salt: Buffer.from(salt, 'base64'), iterations, storedKey, serverKey: storedKey };
}
