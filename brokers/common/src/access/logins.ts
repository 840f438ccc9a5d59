import { type Login, type Principal, RobustError, type ScramKeys, type ScramMechanism } from '@robustmq/core';
import { DEFAULT_TENANT } from '../topics/tenancy.ts';
import type { AccessOptions, ExternalAuthenticator } from './access-options.ts';
import { type AccessStore, type KnownPrincipal, rulesOutdated } from './access-store.ts';
import { canonicalHost } from './canonical-host.ts';
import { FailedLogins } from './failed-logins.ts';
import { PasswordChecks } from './password-checks.ts';
import { RoleRechecks } from './role-rechecks.ts';
import type { UserRow } from './rows.ts';
import { PasswordRevocations } from './stored/password-revocations.ts';
import { isPasswordUnchanged } from './user-keys.ts';
import { ANONYMOUS_NAME } from './user-name.ts';

type Identity = Pick<Principal, 'name' | 'role' | 'until'>;

export interface LoginsOptions {
  readonly access: AccessOptions;
  readonly store: AccessStore;
  readonly externals: readonly ExternalAuthenticator[];
  mayConnect(principal: Principal): boolean;
}

/** Authenticates clients by password, certificate, token or hook, and audits their logins. */
export class Logins {
  readonly revocations: PasswordRevocations;
  readonly passwords: PasswordChecks;
  readonly rechecks: RoleRechecks;
  externals: readonly ExternalAuthenticator[];
  readonly #options: AccessOptions;
  readonly #store: AccessStore;
  readonly #isAllowedToConnect: LoginsOptions['mayConnect'];
  readonly #failedLogins: FailedLogins;
  /** For a principal whose login relied on a setting: whether that setting is still the same. */
  readonly #isSettingUnchanged = new WeakMap<Principal, () => boolean>();
  /** A principal's user as it was when it logged in with a password. */
  readonly #userAtLogin = new WeakMap<Principal, UserRow | undefined>();

  constructor({ access, store, externals, mayConnect }: LoginsOptions) {
    this.#options = access;
    this.#store = store;
    this.externals = externals;
    this.#isAllowedToConnect = mayConnect;
    this.#failedLogins = new FailedLogins(access.clock);
    this.revocations = new PasswordRevocations(store, access);
    this.passwords = new PasswordChecks(store, access.clock);
    this.rechecks = new RoleRechecks(access.clock, store);
  }

  unnamed(login: Login): Principal | undefined {
    if (this.#isSuspended(login)) return undefined;
    const principal = this.#principalWithoutUserName(login);
    // anonymous logins are too many and too uninformative to audit
    if (login.certificate !== undefined) this.#auditLogin(login, principal);
    return principal;
  }

  #principalWithoutUserName(login: Login): Principal | undefined {
    if (login.isCrossSite) return undefined;
    if (login.certificate !== undefined) return this.#externalPrincipal(login, { name: login.certificate });
    return this.#store.anonymous === 'refused' ? undefined : this.#principal(login, ANONYMOUS_NAME);
  }

  /** The principal identified by a certificate, or `by` a token or the hook. */
  #externalPrincipal(login: Login, found: Identity, by?: ExternalAuthenticator): KnownPrincipal | undefined {
    const { external: defaultRole } = this.#store.settings;
    const principal = this.#withExternalRole(login, found);
    const hasDefaultRole = principal?.role !== undefined && found.role === undefined;
    if (principal !== undefined)
      this.#isSettingUnchanged.set(
        principal,
        () =>
          (by === undefined || this.externals.includes(by)) &&
          (!hasDefaultRole || this.#store.settings.external === defaultRole),
      );
    return principal;
  }

  /** A deleted user is refused rather than given the default role from `access.external`. */
  #withExternalRole(login: Login, { name, role, until }: Identity): KnownPrincipal | undefined {
    const principal = { ...this.#principal(login, name), ...(until !== undefined && { until }) };
    // the principal gets no role of its own, so it loses all rights when the user is deleted
    if (this.#store.hasUser(name)) return principal;
    if (!this.#store.isDeletedPrincipal(principal))
      return { ...principal, role: role ?? this.#store.settings.external };
    return role === undefined || this.#store.isRevoked(name) ? undefined : { ...principal, role, isReadmitted: true };
  }

  async login(login: Login): Promise<Principal | undefined> {
    const principal = await this.#login(login).catch((error: unknown) => this.#undecided(login, error));
    this.#auditLogin(login, principal);
    return principal;
  }

  async #undecided(login: Login, error: unknown): Promise<undefined> {
    if (!(error instanceof RobustError) || !error.retryable) throw error;
    await this.#refuse(login.host);
    if (login.canRetry === undefined) return undefined;
    this.#auditLogin(login, undefined);
    throw error;
  }

  /** The Admin API decides by route, so that operators can still see the node's status. */
  #isSuspended({ protocol }: Login): boolean {
    return this.#store.isOutdated && protocol !== 'admin';
  }

  async #login(login: Login): Promise<Principal | undefined> {
    if (this.#isSuspended(login)) throw rulesOutdated();
    const { user, password, host } = login;
    // the hook might admit it by its address or its visitor's certificate
    if (login.isCrossSite && !password?.length && login.token === undefined) return this.#refuse(host);
    for (const external of this.externals) {
      const found = await external.authenticate(login);
      if (found === undefined) continue;
      const principal = found === 'refused' ? undefined : this.#externalPrincipal(login, found, external);
      if (found !== 'refused' && principal?.role !== undefined)
        this.rechecks.add(principal, external, login, found.role);
      return principal === undefined ? this.#refuse(host) : this.#admitIfAllowed(principal);
    }
    if (login.token !== undefined) return this.#refuse(host);
    // Many clients send a user name by default, so it is ignored while the cluster has no users. It is also ignored if
    // there is no password and the name is empty or comes with a certificate.
    const isNameIgnored = !password?.length && (user === '' || login.certificate !== undefined);
    if (user === undefined || isNameIgnored || this.#store.hasNoUsers) {
      const unnamed = this.#principalWithoutUserName(login);
      return unnamed === undefined ? this.#refuse(host) : this.#admitIfAllowed(unnamed);
    }
    const before = this.#store.user(user);
    const isRight = await this.passwords.verify(user, password);
    if (isRight && before && (await this.revocations.revokeIfUnexpanded(user, before, password)))
      return this.#refuse(host);
    if (isRight && before && password !== undefined) await this.passwords.rehash(user, before, password);
    // the password may have changed while it was checked
    return this.#completeLogin(login, isRight && isPasswordUnchanged(this.#store.user(user), before));
  }

  async proved(login: Login, isRight: boolean): Promise<Principal | undefined> {
    if (this.#isSuspended(login)) return this.#undecided(login, rulesOutdated());
    const { user = '' } = login;
    const before = this.#store.user(user);
    const isValid = isRight && !(before && (await this.revocations.revokeIfGuessed(user, before)));
    const principal = await this.#completeLogin(login, isValid && isPasswordUnchanged(this.#store.user(user), before));
    this.#auditLogin(login, principal);
    return principal;
  }

  #auditLogin({ protocol, host, clientId, user }: Login, principal: Principal | undefined): void {
    // programs authenticate with every Admin API request, so only failures are audited
    if (principal !== undefined && protocol === 'admin') return;
    const name = principal?.name ?? user;
    this.#options.audit?.({
      event: 'login',
      allowed: principal !== undefined,
      protocol,
      host,
      ...(name !== undefined && { user: name }),
      ...(clientId !== undefined && { clientId }),
    });
  }

  async #completeLogin(login: Login, isRight: boolean): Promise<Principal | undefined> {
    const { user, host } = login;
    if (!isRight || user === undefined) return this.#refuse(host);
    const principal = this.#principal(login, user);
    this.#userAtLogin.set(principal, this.#store.user(user));
    return this.#admitIfAllowed(principal);
  }

  scramKeys(user: string, mechanism: ScramMechanism): ScramKeys {
    return this.passwords.scramKeys(user, mechanism);
  }

  /** Whether the password, the setting or the hook's answer that the principal's login relied on has changed. */
  isStale(principal: Principal): boolean {
    return (
      !isPasswordUnchanged(this.#store.user(principal.name), this.#userAtLogin.get(principal)) ||
      this.#isSettingUnchanged.get(principal)?.() === false ||
      this.rechecks.hasChanged(principal)
    );
  }

  /** The principal has no role: a user's role is looked up on each request. */
  #principal({ host, clientId }: Login, name: string): Principal {
    return {
      name,
      tenant: DEFAULT_TENANT,
      host: canonicalHost(host),
      ...(clientId !== undefined && { clientId }),
    };
  }

  async #admitIfAllowed(principal: Principal): Promise<Principal | undefined> {
    if (this.#isAllowedToConnect(principal)) return principal;
    return this.#refuse(principal.host ?? '');
  }

  async #refuse(host: string): Promise<undefined> {
    await this.#failedLogins.pause(host);
    return undefined;
  }
}
