import type { Clock, ScramKeys, ScramMechanism } from '@robustmq/core';
import { Semaphore, sleep } from '@robustmq/core/internal/runtime';
import type { AccessStore } from './access-store.ts';
import { PasswordCache } from './password-cache.ts';
import { hashCost, matchesHash, type PasswordHash } from './password-hash.ts';
import type { UserRow } from './rows.ts';
import { fits, keysOfNobody, SCRAM_ITERATIONS } from './scram.ts';
import { secretBytes } from './secrets.ts';
import { hasScramKeys, keysOfPassword } from './user-keys.ts';

/** Maximum concurrent password checks. Each occupies a pool thread that file I/O also needs. */
const MAX_CONCURRENT_DERIVATIONS = 2;
/** Further users are rehashed at a later login. */
const MAX_PENDING_REHASHES = 100;

/** Checks passwords against users' SCRAM keys or imported hashes, without revealing which users exist. */
export class PasswordChecks {
  readonly #store: AccessStore;
  readonly #clock: Clock;
  readonly #cache = new PasswordCache();
  readonly #deriving = new Semaphore(MAX_CONCURRENT_DERIVATIONS);
  /** Imported hashes can be slow. They use one thread at most, so that other users do not queue behind them. */
  readonly #hashing = new Semaphore(1);
  /** Used to derive dummy keys for unknown users. Stable until the node restarts. */
  readonly #secret = secretBytes(32);
  readonly #rehashing = new Set<string>();
  #slowest: { readonly hash: PasswordHash; readonly durationMs: Promise<number> } | undefined;

  constructor(store: AccessStore, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  scramKeys(user: string, mechanism: ScramMechanism): ScramKeys {
    return this.#store.user(user)?.keys[mechanism] ?? keysOfNobody(mechanism, user, this.#secret);
  }

  async verify(user: string, password: Uint8Array | string | undefined): Promise<boolean> {
    const row = this.#store.user(user);
    const hash = row === undefined || hasScramKeys(row) ? undefined : row.passwordHash;
    const startedAt = this.#clock.monotonic();
    if (hash !== undefined && password !== undefined && (await this.#verifyHash(user, hash, password))) return true;
    const hashingMs = this.#clock.monotonic() - startedAt;
    // A user with only a hash has dummy keys, like an unknown user, so both failures include this work.
    if (await this.#verifyKeys(user, password ?? '')) return true;
    await this.#padFailure(hashingMs);
    return false;
  }

  /** Adds SCRAM keys to an imported hash that is slower to check. `password` is known to match `row`. */
  async rehash(user: string, row: UserRow, password: Uint8Array | string): Promise<void> {
    const hash = row.passwordHash;
    if (hash === undefined || hasScramKeys(row) || hashCost(hash) <= SCRAM_ITERATIONS) return;
    if (this.#rehashing.has(user) || this.#rehashing.size >= MAX_PENDING_REHASHES) return;
    this.#rehashing.add(user);
    const keys = await this.#deriving.run(() => keysOfPassword(password));
    // the login does not wait for Meta, and the next one tries again
    const done = (): unknown => this.#rehashing.delete(user);
    this.#store.addKeysOfHash(user, hash, keys).then(done, done);
  }

  async #verifyHash(user: string, hash: PasswordHash, password: Uint8Array | string): Promise<boolean> {
    const version = Buffer.from(JSON.stringify(hash));
    if (this.#cache.has(user, password, version)) return true;
    const isRight = await this.#runHash(
      // many devices may share a user, and an earlier one in the queue may have filled the cache
      async () => this.#cache.has(user, password, version) || (await matchesHash(hash, password)),
    );
    if (isRight) this.#cache.add(user, password, version);
    return isRight;
  }

  async #verifyKeys(user: string, password: Uint8Array | string): Promise<boolean> {
    // Kafka's tools may have set only one of the mechanisms
    const has = this.#store.user(user)?.keys;
    const mechanism =
      has?.['SCRAM-SHA-256'] === undefined && has?.['SCRAM-SHA-512'] ? 'SCRAM-SHA-512' : 'SCRAM-SHA-256';
    const keys = this.scramKeys(user, mechanism);
    if (this.#cache.has(user, password, keys.storedKey)) return true;
    const isRight = await this.#deriving.run(() => fits(mechanism, keys, password));
    if (isRight) this.#cache.add(user, password, keys.storedKey);
    return isRight;
  }

  /**
   * Makes every failure last as long as a check of the slowest imported hash. That hash is timed once; computing it for
   * each failure would let unknown users occupy the thread.
   */
  async #padFailure(hashingMs: number): Promise<void> {
    const hash = this.#store.slowestHash;
    if (hash === undefined) return;
    if (this.#slowest?.hash !== hash) this.#slowest = { hash, durationMs: this.#deriving.run(() => this.#time(hash)) };
    const remainingMs = (await this.#slowest.durationMs) - hashingMs;
    if (remainingMs >= 1) await sleep({ clock: this.#clock }, remainingMs);
  }

  async #time(hash: PasswordHash): Promise<number> {
    const startedAt = this.#clock.monotonic();
    // a hash that cannot be computed must not fail the logins of other users
    await matchesHash(hash, 'timing').catch(() => false);
    return this.#clock.monotonic() - startedAt;
  }

  #runHash(task: () => Promise<boolean>): Promise<boolean> {
    return this.#hashing.run(() => this.#deriving.run(task));
  }
}
