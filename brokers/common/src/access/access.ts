import {
  type AccessControl,
  type Authenticator,
  type Authorizer,
  FollowedRows,
  type Login,
  type Meta,
  type Operation,
  type Principal,
  type Quota,
  type QuotaMeter,
  type Resource,
  RobustError,
  type Role,
  type ScramKeys,
  type ScramMechanism,
} from '@robustmq/core';
import { CHANGE_OPERATIONS } from '@robustmq/core/internal';
import { DEFAULT_TENANT } from '../topics/tenancy.ts';
import type { AccessOptions, ExternalAuthenticator } from './access-options.ts';
import { auditEventOf } from './audit-event.ts';
import { canonicalHost } from './canonical-host.ts';
import { FailedLogins } from './failed-logins.ts';
import { PasswordCache } from './password-cache.ts';
import { QuotaTracker, quotaKey } from './quotas.ts';
import {
  DELETED_USERS,
  deletedUserCodec,
  deletedUserKey,
  digestOf,
  QUOTAS,
  quotaCodec,
  RULES,
  ruleCodec,
  ruleKey,
  USERS,
  type UserRow,
  userCodec,
} from './rows.ts';
import { checkRule, type Rule, RuleBook, type Verdict } from './rules.ts';
import { fits, keysOfNobody } from './scram.ts';
import { secretBytes } from './secrets.ts';
import { Semaphore } from './semaphore.ts';
import { hasAllKeys, keysOfPassword } from './user-keys.ts';

/** Maximum concurrent password checks. Each occupies a pool thread that file I/O also needs. */
const MAX_CONCURRENT_DERIVATIONS = 2;
const CHANGE_DEBOUNCE_MS = 200;

export interface UserChange {
  readonly role?: Role;
  readonly password?: string;
  /**
   * Whether the user must already exist. Prevents a new user from overwriting an existing one, and a mistyped name from
   * creating one.
   */
  readonly exists?: boolean;
}

interface KnownPrincipal extends Principal {
  /**
   * The principal has the name of a deleted user, and logged in after the deletion with a role assigned by its token or
   * the hook.
   */
  readonly isReadmitted?: true;
}

/** Authenticates and authorizes clients of every protocol, using the cluster's users and rules. */
export class Access implements Authenticator, Authorizer, AccessControl {
  readonly #options: AccessOptions;
  readonly #failedLogins: FailedLogins;
  readonly #passwordCache = new PasswordCache();
  readonly #deriving = new Semaphore(MAX_CONCURRENT_DERIVATIONS);
  /** Used to derive dummy keys for unknown users. Stable until the node restarts. */
  readonly #secret = secretBytes(32);
  readonly #externals: readonly ExternalAuthenticator[];
  /** The keys that a principal's user had when it logged in with a password. */
  readonly #loginKeys = new WeakMap<Principal, UserRow['keys']>();
  #users: FollowedRows<UserRow> | undefined;
  #deletedUsers: FollowedRows<object> | undefined;
  #rules: FollowedRows<Rule> | undefined;
  #quotas: FollowedRows<Quota> | undefined;
  readonly #quotaTracker: QuotaTracker;
  #ruleBook: RuleBook;
  readonly #listeners: (() => void)[] = [];
  #isNotifyScheduled = false;

  constructor(options: AccessOptions, externals: readonly ExternalAuthenticator[] = []) {
    this.#options = options;
    this.#externals = externals;
    this.#failedLogins = new FailedLogins(options.clock);
    this.#ruleBook = new RuleBook(options.settings.rules);
    this.#quotaTracker = new QuotaTracker(options.clock);
  }

  /** Loads users, rules and quotas. Before this there are no users, and only the rules from the settings apply. */
  async open(meta: Meta): Promise<void> {
    const { clock, random, logger } = this.#options;
    const common = { meta, clock, random, logger };
    this.#users = await FollowedRows.open({
      ...common,
      prefix: USERS,
      codec: userCodec,
      changed: () => this.#scheduleNotify(),
    });
    this.#deletedUsers = await FollowedRows.open({
      ...common,
      prefix: DELETED_USERS,
      codec: deletedUserCodec,
      changed: () => this.#scheduleNotify(),
    });
    this.#rules = await FollowedRows.open({
      ...common,
      prefix: RULES,
      codec: ruleCodec,
      changed: () => this.#readRules(),
    });
    this.#readRules();
    this.#quotas = await FollowedRows.open({
      ...common,
      prefix: QUOTAS,
      codec: quotaCodec,
      changed: () => this.#readQuotas(),
    });
    this.#readQuotas();
  }

  async close(): Promise<void> {
    await Promise.all([this.#users, this.#deletedUsers, this.#rules, this.#quotas].map((rows) => rows?.close()));
  }

  unnamed(login: Login): Principal | undefined {
    const principal = this.#unnamed(login);
    // anonymous logins are too many and too uninformative to audit
    if (login.certificate !== undefined) this.#auditLogin(login, principal);
    return principal;
  }

  #unnamed(login: Login): Principal | undefined {
    if (login.certificate !== undefined) return this.#external(login, { name: login.certificate });
    return this.#options.settings.anonymous === 'refused' ? undefined : this.#principal(login, ANONYMOUS_NAME);
  }

  /**
   * The principal identified by a certificate, a token or the hook. A deleted user is refused rather than given
   * `access.external`.
   */
  #external(
    login: Login,
    { name, role, until }: Pick<Principal, 'name' | 'role' | 'until'>,
  ): KnownPrincipal | undefined {
    const principal = { ...this.#principal(login, name), ...(until !== undefined && { until }) };
    // the principal gets no role of its own, so it loses all rights when the user is deleted
    if (this.hasUser(name)) return principal;
    if (!this.#isDeleted(principal)) return { ...principal, role: role ?? this.#options.settings.external };
    return role === undefined ? undefined : { ...principal, role, isReadmitted: true };
  }

  isDeleted(user: string): boolean {
    return !this.hasUser(user) && this.#deletedUsers?.get(deletedUserKey(user)) !== undefined;
  }

  #isDeleted({ name, isReadmitted }: KnownPrincipal): boolean {
    return isReadmitted !== true && this.isDeleted(name);
  }

  authorize(principal: Principal, operation: Operation, resource: Resource): boolean {
    const allowed = this.check(principal, operation, resource);
    if (allowed && CHANGE_OPERATIONS.has(operation))
      this.#options.audit?.(auditEventOf(principal, operation, resource, true));
    return allowed;
  }

  /** Like `authorize`, for callers that report their changes with `changed`: it audits refusals only. */
  check(principal: Principal, operation: Operation, resource: Resource): boolean {
    const { allowed } = this.explain(principal, operation, resource);
    if (!allowed) this.#options.audit?.(auditEventOf(principal, operation, resource, false));
    return allowed;
  }

  changed(principal: Principal, operation: Operation, resource: Resource, about: string): void {
    this.#options.audit?.(auditEventOf(principal, operation, resource, true, about));
  }

  wouldAllow(principal: Principal, operation: Operation, resource: Resource): boolean {
    return this.explain(principal, operation, resource).allowed;
  }

  /** Like `wouldAllow`, but also returns the deciding rule. */
  explain(principal: Principal, operation: Operation, resource: Resource): Verdict {
    if (principal.until !== undefined && principal.until <= this.#options.clock.wall()) return { allowed: false };
    if (this.#isDeleted(principal)) return { allowed: false };
    return this.#ruleBook.decide(principal, this.#roleOf(principal), operation, resource);
  }

  isValid(principal: Principal): boolean {
    const { name, role } = principal;
    if (!this.wouldAllow(principal, 'connect', { type: 'cluster' })) return false;
    const user = this.#users?.get(name);
    const keys = this.#loginKeys.get(principal);
    if (keys !== undefined && !hasAllKeys(user?.keys ?? {}, keys)) return false;
    return name === ANONYMOUS_NAME || role !== undefined || user !== undefined;
  }

  roleOf(principal: Principal): Role {
    return this.#isDeleted(principal) ? 'none' : this.#roleOf(principal);
  }

  #roleOf({ name, role }: Principal): Role {
    const { anonymous } = this.#options.settings;
    // a certificate or a token may also have this name
    if (name === ANONYMOUS_NAME && role === undefined) return anonymous === 'refused' ? 'none' : anonymous;
    return this.#users?.get(name)?.role ?? role ?? 'none';
  }

  meter({ name: user }: Principal, client: { readonly clientId: string; readonly protocol: string }): QuotaMeter {
    return this.#quotaTracker.meter({ user, ...client });
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  async login(login: Login): Promise<Principal | undefined> {
    const principal = await this.#login(login);
    this.#auditLogin(login, principal);
    return principal;
  }

  async #login(login: Login): Promise<Principal | undefined> {
    const { user, password, host } = login;
    for (const external of this.#externals) {
      const found = await external.authenticate(login);
      if (found === undefined) continue;
      const principal = found === 'refused' ? undefined : this.#external(login, found);
      return principal === undefined ? this.#refuse(host) : this.#mayConnect(principal);
    }
    if (login.token !== undefined) return this.#refuse(host);
    // Clients send a user name out of habit, so it is ignored while the cluster has no users. It is also ignored if
    // there is no password and the name is empty or comes with a certificate.
    const isNameIgnored = !password?.length && (user === '' || login.certificate !== undefined);
    if (user === undefined || isNameIgnored || this.#hasNoUsers()) {
      const unnamed = this.#unnamed(login);
      return unnamed === undefined ? this.#refuse(host) : this.#mayConnect(unnamed);
    }
    const keys = this.#users?.get(user)?.keys;
    const isRight = await this.#isPassword(user, password ?? '');
    // the password may have changed while it was checked
    return this.#proved(login, isRight && hasAllKeys(this.#users?.get(user)?.keys ?? {}, keys ?? {}));
  }

  async proved(login: Login, isRight: boolean): Promise<Principal | undefined> {
    const principal = await this.#proved(login, isRight);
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

  async #proved(login: Login, isRight: boolean): Promise<Principal | undefined> {
    const { user, host } = login;
    if (!isRight || user === undefined) return this.#refuse(host);
    const principal = this.#principal(login, user);
    this.#loginKeys.set(principal, this.#users?.get(user)?.keys ?? {});
    return this.#mayConnect(principal);
  }

  scramKeys(user: string, mechanism: ScramMechanism): ScramKeys {
    return this.#users?.get(user)?.keys[mechanism] ?? keysOfNobody(mechanism, user, this.#secret);
  }

  // ------------------------------------------------------------------ users and rules at run time

  *users(): IterableIterator<{ readonly name: string; readonly role: Role; readonly scram: UserRow['keys'] }> {
    for (const [name, { role, keys }] of this.#requireOpen(this.#users).entries()) yield { name, role, scram: keys };
  }

  async setScramKeys(user: string, mechanism: ScramMechanism, keys: ScramKeys | undefined): Promise<void> {
    checkUserName(user);
    await this.#requireOpen(this.#users).change(user, (before) => {
      const { [mechanism]: _, ...others } = before?.keys ?? {};
      return { role: before?.role ?? 'none', keys: { ...others, ...(keys && { [mechanism]: keys }) } };
    });
  }

  hasUser(name: string): boolean {
    return this.#users?.get(name) !== undefined;
  }

  get fixedRules(): readonly Rule[] {
    return this.#options.settings.rules;
  }

  /**
   * Creates the user, or changes the given fields.
   * @throws USER_INVALID; USER_EXISTS or USER_UNKNOWN if `exists` is not met
   */
  async setUser(name: string, { role, password, exists }: UserChange): Promise<void> {
    checkUserName(name);
    const keys = password !== undefined && (await keysOfPassword(password, this.#users?.get(name)?.keys));
    await this.#requireOpen(this.#users).change(name, (before) => {
      if (exists === false && before !== undefined)
        throw new RobustError('USER_EXISTS', `user ${name} already exists`, {
          hint: `To change its role or password: robust-server user alter ${name}`,
        });
      if (exists === true && before === undefined) throw userUnknown(name);
      return { role: role ?? before?.role ?? 'write', keys: { ...before?.keys, ...keys } };
    });
  }

  /**
   * Also deletes the user's rules, and records the name so that a certificate or token with that name is refused.
   * @returns whether the user existed
   */
  async deleteUser(name: string): Promise<boolean> {
    const users = this.#requireOpen(this.#users);
    const existed = users.get(name) !== undefined;
    // record the deletion first, so that a crash in between cannot leave the name usable
    if (existed) await this.#requireOpen(this.#deletedUsers).change(deletedUserKey(name), () => ({}));
    await users.change(name, () => undefined);
    for (const rule of [...this.storedRules()]) if (rule.user === name) await this.deleteRule(rule);
    return existed;
  }

  *rules(): IterableIterator<Rule> {
    yield* this.#options.settings.rules;
    yield* this.storedRules();
  }

  *storedRules(): IterableIterator<Rule> {
    for (const [, rule] of this.#requireOpen(this.#rules).entries()) yield rule;
  }

  /** @throws RULE_INVALID */
  async addRule(rule: Rule): Promise<void> {
    checkRule(rule);
    await this.#requireOpen(this.#rules).change(ruleKey(rule), () => rule);
  }

  /** @returns whether the rule existed */
  async deleteRule(rule: Rule): Promise<boolean> {
    const rules = this.#requireOpen(this.#rules);
    const existed = rules.get(ruleKey(rule)) !== undefined;
    await rules.change(ruleKey(rule), () => undefined);
    return existed;
  }

  *quotas(): IterableIterator<Quota> {
    if (this.#quotas !== undefined) for (const [, quota] of this.#quotas.entries()) yield quota;
  }

  async setQuota(quota: Quota): Promise<void> {
    const { user, clientId, protocol, ...limits } = quota;
    const rates = Object.values(limits).filter((rate) => rate !== undefined);
    if (rates.some((rate) => !(rate > 0)))
      throw new RobustError('QUOTA_INVALID', 'a quota must be greater than 0', { hint: 'Omit a limit to remove it' });
    const key = digestOf(quotaKey(quota));
    await this.#requireOpen(this.#quotas).change(key, () => (rates.length === 0 ? undefined : quota));
  }

  // ------------------------------------------------------------------

  #readRules(): void {
    const stored = this.#rules === undefined ? [] : [...this.#rules.entries()].map(([, rule]) => rule);
    this.#ruleBook = new RuleBook([...this.#options.settings.rules, ...stored]);
    this.#scheduleNotify();
  }

  #readQuotas(): void {
    this.#quotaTracker.set(this.quotas());
  }

  /** Notifies the listeners once for a burst of changes. */
  #scheduleNotify(): void {
    if (this.#isNotifyScheduled || this.#listeners.length === 0) return;
    this.#isNotifyScheduled = true;
    this.#options.clock.timer(CHANGE_DEBOUNCE_MS, () => {
      this.#isNotifyScheduled = false;
      for (const listener of this.#listeners) listener();
    });
  }

  #hasNoUsers(): boolean {
    return (this.#users?.size ?? 0) === 0;
  }

  async #isPassword(user: string, password: Uint8Array | string): Promise<boolean> {
    // Kafka's tools may have set only one of the mechanisms
    const has = this.#users?.get(user)?.keys;
    const mechanism =
      has?.['SCRAM-SHA-256'] === undefined && has?.['SCRAM-SHA-512'] ? 'SCRAM-SHA-512' : 'SCRAM-SHA-256';
    const keys = this.scramKeys(user, mechanism);
    if (this.#passwordCache.has(user, password, keys.storedKey)) return true;
    const isRight = await this.#deriving.run(() => fits(mechanism, keys, password));
    if (isRight) this.#passwordCache.add(user, password, keys.storedKey);
    return isRight;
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

  async #mayConnect(principal: Principal): Promise<Principal | undefined> {
    if (this.wouldAllow(principal, 'connect', { type: 'cluster' })) return principal;
    return this.#refuse(principal.host ?? '');
  }

  async #refuse(host: string): Promise<undefined> {
    await this.#failedLogins.pause(host);
    return undefined;
  }

  #requireOpen<Rows>(rows: Rows | undefined): Rows {
    if (rows !== undefined) return rows;
    throw new RobustError('NODE_STARTING', 'users are not loaded yet', { retryable: true });
  }
}

const ANONYMOUS_NAME = 'anonymous';

function checkUserName(name: string): void {
  if (name !== ANONYMOUS_NAME && /^[^\p{C}*,]{1,200}$/u.test(name) && name === name.trim()) return;
  throw new RobustError('USER_INVALID', `${JSON.stringify(name.slice(0, 50))} is not a valid user name`, {
    hint: 'Use 1 to 200 characters without commas or *; the name anonymous is reserved',
  });
}

export function userUnknown(name: string): RobustError {
  return new RobustError('USER_UNKNOWN', `user ${name} does not exist`, {
    hint: 'robust-server user ls lists the users',
  });
}
