import {
  type AccessControl,
  type Authenticator,
  type Authorizer,
  type Clock,
  FollowedRows,
  type Logger,
  type Login,
  type Meta,
  type Operation,
  type Principal,
  type Quota,
  type QuotaMeter,
  type Random,
  type Resource,
  RobustError,
  type Role,
  type ScramKeys,
  type ScramMechanism,
} from '@robustmq/core';
import { CHANGE_OPERATIONS } from '@robustmq/core/internal';
import { DEFAULT_TENANT } from '../topics/tenancy.ts';
import { type AuditEvent, auditEventOf } from './audit-event.ts';
import { canonicalHost } from './canonical-host.ts';
import { FailedLogins } from './failed-logins.ts';
import { KnownPasswords } from './known-passwords.ts';
import { QuotaBook, quotaKey } from './quotas.ts';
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
import { Turns } from './turns.ts';
import { hasAllKeys, keysOfPassword } from './user-keys.ts';

/** `access` in the config. */
export interface AccessSettings {
  /** Role of clients that don't authenticate. */
  readonly anonymous: Role | 'refused';
  /** Role of clients that a certificate or a token names, and that are no users of this cluster. */
  readonly external: Role;
  readonly rules: readonly Rule[];
}

export interface AccessOptions {
  readonly settings: AccessSettings;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Told of logins, changes and refusals. */
  readonly audit?: (event: AuditEvent) => void;
}

/** Authentication by others than this cluster: tokens, a hook. */
export interface ExternalAuthenticator {
  /** `undefined`: not for this one to say. */
  authenticate(login: Login): Promise<Pick<Principal, 'name' | 'role' | 'until'> | 'refused' | undefined>;
}

/** Passwords that are checked at a time: each takes a thread that files need, too. */
const DERIVED_AT_ONCE = 2;
const CHANGES_MS = 200;

export interface UserChange {
  readonly role?: Role;
  readonly password?: string;
  /** What is expected: a new user is not to take the place of one that is there, nor a mistyped name to make one. */
  readonly exists?: boolean;
}

interface KnownPrincipal extends Principal {
  /** It has the name of a deleted user, and logged in afterwards with a role that its token or the hook named. */
  readonly isReadmitted?: true;
}

/** Users and rules of the cluster: who clients are, and what they may do, for every protocol. */
export class Access implements Authenticator, Authorizer, AccessControl {
  readonly #options: AccessOptions;
  readonly #wrong: FailedLogins;
  readonly #known = new KnownPasswords();
  readonly #deriving = new Turns(DERIVED_AT_ONCE);
  /** Makes the keys of users that don't exist: the same until the node starts again. */
  readonly #secret = secretBytes(32);
  readonly #externals: readonly ExternalAuthenticator[];
  /** The keys that a principal's user had when it logged in with a password. */
  readonly #loginKeys = new WeakMap<Principal, UserRow['keys']>();
  #users: FollowedRows<UserRow> | undefined;
  #deletedUsers: FollowedRows<object> | undefined;
  #rules: FollowedRows<Rule> | undefined;
  #quotas: FollowedRows<Quota> | undefined;
  readonly #quotaBook: QuotaBook;
  #book: RuleBook;
  readonly #listeners: (() => void)[] = [];
  #isTelling = false;

  constructor(options: AccessOptions, externals: readonly ExternalAuthenticator[] = []) {
    this.#options = options;
    this.#externals = externals;
    this.#wrong = new FailedLogins(options.clock);
    this.#book = new RuleBook(options.settings.rules);
    this.#quotaBook = new QuotaBook(options.clock);
  }

  /** Until then there are neither users nor rules but those of the settings. */
  async open(meta: Meta): Promise<void> {
    const { clock, random, logger } = this.#options;
    const common = { meta, clock, random, logger };
    this.#users = await FollowedRows.open({
      ...common,
      prefix: USERS,
      codec: userCodec,
      changed: () => this.#tellSoon(),
    });
    this.#deletedUsers = await FollowedRows.open({
      ...common,
      prefix: DELETED_USERS,
      codec: deletedUserCodec,
      changed: () => this.#tellSoon(),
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
    // thousands of anonymous ones would say nothing
    if (login.certificate !== undefined) this.#auditLogin(login, principal);
    return principal;
  }

  #unnamed(login: Login): Principal | undefined {
    if (login.certificate !== undefined) return this.#external(login, { name: login.certificate });
    return this.#options.settings.anonymous === 'refused' ? undefined : this.#principal(login, ANONYMOUS_NAME);
  }

  /** Whom a certificate, a token or the hook names. A deleted user is refused rather than given `access.external`. */
  #external(
    login: Login,
    { name, role, until }: Pick<Principal, 'name' | 'role' | 'until'>,
  ): KnownPrincipal | undefined {
    const principal = { ...this.#principal(login, name), ...(until !== undefined && { until }) };
    // without a role of its own it has nothing to fall back to when the user is deleted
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

  /** The same, with the rule that decides. */
  explain(principal: Principal, operation: Operation, resource: Resource): Verdict {
    if (principal.until !== undefined && principal.until <= this.#options.clock.wall()) return { allowed: false };
    if (this.#isDeleted(principal)) return { allowed: false };
    return this.#book.decide(principal, this.#roleOf(principal), operation, resource);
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
    // a certificate or a token may bear this name, too
    if (name === ANONYMOUS_NAME && role === undefined) return anonymous === 'refused' ? 'none' : anonymous;
    return this.#users?.get(name)?.role ?? role ?? 'none';
  }

  meter({ name: user }: Principal, client: { readonly clientId: string; readonly protocol: string }): QuotaMeter {
    return this.#quotaBook.meter({ user, ...client });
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
    // as long as there are no users nobody looks at names: clients send them out of habit
    // nor at an empty one, or one beside a certificate, that comes without a password
    const isIdle = !password?.length && (user === '' || login.certificate !== undefined);
    if (user === undefined || isIdle || this.#hasNoUsers()) {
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
    // programs ask the Admin HTTP with each request who they are
    if (principal !== undefined && protocol === 'admin') return;
    const name = principal?.name ?? user;
    this.#options.audit?.({
      ...{ event: 'login', allowed: principal !== undefined, protocol, host },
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
    for (const [name, { role, keys }] of this.#opened(this.#users).entries()) yield { name, role, scram: keys };
  }

  async setScramKeys(user: string, mechanism: ScramMechanism, keys: ScramKeys | undefined): Promise<void> {
    checkUserName(user);
    await this.#opened(this.#users).change(user, (before) => {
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

  /** Makes the user, or changes what is named. @throws USER_INVALID; USER_EXISTS or USER_UNKNOWN, where `exists` says otherwise */
  async setUser(name: string, { role, password, exists }: UserChange): Promise<void> {
    checkUserName(name);
    const keys = password !== undefined && (await keysOfPassword(password, this.#users?.get(name)?.keys));
    await this.#opened(this.#users).change(name, (before) => {
      if (exists === false && before !== undefined)
        throw new RobustError('USER_EXISTS', `there is a user ${name} already`, {
          hint: `To give it another role or password: robust-server user alter ${name}`,
        });
      if (exists === true && before === undefined) throw userUnknown(name);
      return { role: role ?? before?.role ?? 'write', keys: { ...before?.keys, ...keys } };
    });
  }

  /** Deletes the rules that name the user too, and remembers the name, so that its certificate or token gains nothing. @returns whether there was one */
  async deleteUser(name: string): Promise<boolean> {
    const users = this.#opened(this.#users);
    const existed = users.get(name) !== undefined;
    // first, so that a crash in between cannot leave the name open
    if (existed) await this.#opened(this.#deletedUsers).change(deletedUserKey(name), () => ({}));
    await users.change(name, () => undefined);
    for (const rule of [...this.storedRules()]) if (rule.user === name) await this.deleteRule(rule);
    return existed;
  }

  *rules(): IterableIterator<Rule> {
    yield* this.#options.settings.rules;
    yield* this.storedRules();
  }

  *storedRules(): IterableIterator<Rule> {
    for (const [, rule] of this.#opened(this.#rules).entries()) yield rule;
  }

  /** @throws RULE_INVALID */
  async addRule(rule: Rule): Promise<void> {
    checkRule(rule);
    await this.#opened(this.#rules).change(ruleKey(rule), () => rule);
  }

  /** @returns whether it was there */
  async deleteRule(rule: Rule): Promise<boolean> {
    const rules = this.#opened(this.#rules);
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
      throw new RobustError('QUOTA_INVALID', 'a quota must be more than 0', { hint: 'Leave a limit out to lift it' });
    const key = digestOf(quotaKey(quota));
    await this.#opened(this.#quotas).change(key, () => (rates.length === 0 ? undefined : quota));
  }

  // ------------------------------------------------------------------

  #readRules(): void {
    const stored = this.#rules === undefined ? [] : [...this.#rules.entries()].map(([, rule]) => rule);
    this.#book = new RuleBook([...this.#options.settings.rules, ...stored]);
    this.#tellSoon();
  }

  #readQuotas(): void {
    this.#quotaBook.set(this.quotas());
  }

  /** Once for many changes. */
  #tellSoon(): void {
    if (this.#isTelling || this.#listeners.length === 0) return;
    this.#isTelling = true;
    this.#options.clock.timer(CHANGES_MS, () => {
      this.#isTelling = false;
      for (const listener of this.#listeners) listener();
    });
  }

  #hasNoUsers(): boolean {
    return (this.#users?.size ?? 0) === 0;
  }

  async #isPassword(user: string, password: Uint8Array | string): Promise<boolean> {
    // Kafka's tools may have set one of them alone
    const has = this.#users?.get(user)?.keys;
    const mechanism =
      has?.['SCRAM-SHA-256'] === undefined && has?.['SCRAM-SHA-512'] ? 'SCRAM-SHA-512' : 'SCRAM-SHA-256';
    const keys = this.scramKeys(user, mechanism);
    if (this.#known.has(user, password, keys.storedKey)) return true;
    const isRight = await this.#deriving.run(() => fits(mechanism, keys, password));
    if (isRight) this.#known.add(user, password, keys.storedKey);
    return isRight;
  }

  /** It has no role: a user's is looked up on each request. */
  #principal({ host, clientId }: Login, name: string): Principal {
    return {
      ...{ name, tenant: DEFAULT_TENANT, host: canonicalHost(host) },
      ...(clientId !== undefined && { clientId }),
    };
  }

  async #mayConnect(principal: Principal): Promise<Principal | undefined> {
    if (this.wouldAllow(principal, 'connect', { type: 'cluster' })) return principal;
    return this.#refuse(principal.host ?? '');
  }

  async #refuse(host: string): Promise<undefined> {
    await this.#wrong.pause(host);
    return undefined;
  }

  #opened<Rows>(rows: Rows | undefined): Rows {
    if (rows !== undefined) return rows;
    throw new RobustError('NODE_STARTING', 'users are not there yet', { retryable: true });
  }
}

const ANONYMOUS_NAME = 'anonymous';

function checkUserName(name: string): void {
  if (name !== ANONYMOUS_NAME && /^[^\p{C}*,]{1,200}$/u.test(name) && name === name.trim()) return;
  throw new RobustError('USER_INVALID', `${JSON.stringify(name.slice(0, 50))} can't be the name of a user`, {
    hint: 'Use 1 to 200 characters without commas and *, and another name than anonymous',
  });
}

export function userUnknown(name: string): RobustError {
  return new RobustError('USER_UNKNOWN', `there is no user ${name}`, {
    hint: 'robust-server user ls shows those that are there',
  });
}
