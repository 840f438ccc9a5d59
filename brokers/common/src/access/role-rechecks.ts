import type { Clock, Login, Principal, Timer } from '@robustmq/core';
import { Semaphore } from '@robustmq/core/internal/runtime';
import type { ExternalAuthenticator } from './access-options.ts';
import type { AccessStore, KnownPrincipal } from './access-store.ts';

const MAX_CONCURRENT_RECHECKS = 4;

interface ExternalLogin {
  readonly external: ExternalAuthenticator;
  readonly login: Login;
  readonly role: Principal['role'];
  /** The round in which it was last checked. Infinity during a check. */
  round: number;
  hasChanged: boolean;
}

/**
 * Asks the hook again for the roles of open connections. Each round makes the brokers validate their connections, so
 * closed ones are not asked about. A denial is ignored, because the password may have been valid for one login only.
 */
export class RoleRechecks {
  readonly #logins = new WeakMap<Principal, ExternalLogin>();
  readonly #checks = new Semaphore(MAX_CONCURRENT_RECHECKS);
  readonly #clock: Clock;
  readonly #store: Pick<AccessStore, 'settings' | 'notify'>;
  #round = 0;
  #intervalMs: number | undefined;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(clock: Clock, store: Pick<AccessStore, 'settings' | 'notify'>) {
    this.#clock = clock;
    this.#store = store;
  }

  /** `role` is the one that `external` has given. */
  add(principal: Principal, external: ExternalAuthenticator, login: Login, role: Principal['role']): void {
    if (!external.recheckMs || this.#isClosed) return;
    // a view of the password would retain the buffer that it was read into
    const password = login.password instanceof Uint8Array && { password: Uint8Array.from(login.password) };
    const known = { external, login: { ...login, ...password }, role, round: this.#round, hasChanged: false };
    this.#logins.set(principal, known);
    if (external.recheckMs === this.#intervalMs) return;
    this.#timer?.cancel();
    this.#intervalMs = external.recheckMs;
    this.#schedule(external.recheckMs);
  }

  /** Also starts the principal's check, if one is due. */
  hasChanged(principal: Principal): boolean {
    const known = this.#logins.get(principal);
    if (known === undefined) return false;
    if (known.round < this.#round) {
      known.round = Number.POSITIVE_INFINITY;
      void this.#checks.run(() => this.#check(principal, known));
    }
    return known.hasChanged;
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #schedule(intervalMs: number): void {
    this.#timer = this.#clock.timer(intervalMs, () => {
      this.#round++;
      this.#store.notify();
      this.#schedule(intervalMs);
    });
  }

  async #check(principal: KnownPrincipal, known: ExternalLogin): Promise<void> {
    if (this.#isClosed) return;
    // the hook reports its own outage, and the connection continues
    const answer = await known.external.authenticate(known.login).catch(() => undefined);
    known.round = this.#round;
    if (typeof answer !== 'object' || answer.role === known.role) return;
    // the new role decides on what the connection does until it is closed, and on its will
    Object.assign(principal, {
      role: answer.role ?? (principal.isReadmitted ? 'none' : this.#store.settings.external),
    });
    known.hasChanged = true;
    this.#store.notify();
  }
}
