import {
  type Meta,
  type Principal,
  type Quota,
  RobustError,
  type Role,
  type ScramKeys,
  type ScramMechanism,
} from '@robustmq/core';
import { type FollowedRow, FollowedRows } from '@robustmq/core/internal/meta';
import type { AccessOptions, AccessSettings } from './access-options.ts';
import { adminNeeded, isWorkingAdmin, otherAdmin } from './admin-guard.ts';
import { AmqpPermissions } from './amqp/permission-store.ts';
import { checkRule } from './check-rule.ts';
import { hashCost, isSameHash, matchesHash, type PasswordHash, passwordHashProblem } from './password-hash.ts';
import { QuotaTracker, quotaKey } from './quotas.ts';
import {
  DELETED_USER_PREFIX,
  type DeletedUserRow,
  deletedUserCodec,
  deletedUserKey,
  deletedUserRow,
  digestOf,
  QUOTA_PREFIX,
  quotaCodec,
  RULE_PREFIX,
  ruleCodec,
  ruleKey,
  USER_PREFIX,
  type UserAttributes,
  type UserRow,
  userCodec,
} from './rows.ts';
import { type Rule, RuleBook } from './rules.ts';
import { isUnexpandedPassword, UNEXPANDED_PASSWORD } from './unexpanded-password.ts';
import {
  type ImportedUser,
  type ImportOptions,
  importedRow,
  planUserImport,
  type UserImportResult,
} from './user-import.ts';
import { isPasswordUnchanged, keysOfPassword, withScramKeys } from './user-keys.ts';
import { checkUserName, isUserName } from './user-name.ts';

const CHANGE_DEBOUNCE_MS = 200;

export interface UserChange {
  readonly role?: Role;
  readonly password?: string;
  /** Instead of `password`: replaces the password with another broker's hash. `null` removes the password. */
  readonly passwordHash?: PasswordHash | null;
  /** Returns the user's new attributes. It is called again after a concurrent change. */
  readonly attributes?: (current: UserRow['attributes']) => UserRow['attributes'];
  /**
   * Whether the user must already exist. Prevents a new user from overwriting an existing one, and a mistyped name from
   * creating one.
   */
  readonly exists?: boolean;
}

export interface ListedUser {
  readonly name: string;
  readonly role: Role;
  readonly scram: UserRow['keys'];
  /** Present while the user has the password that it was imported with. */
  readonly passwordHash?: PasswordHash;
  readonly attributes?: UserAttributes;
}

export interface KnownPrincipal extends Principal {
  /**
   * The principal has the name of a deleted user, and logged in after the deletion with a role assigned by its token or
   * the hook.
   */
  readonly isReadmitted?: true;
}

/** This node's copy of the cluster's users, rules and quotas, which are stored in Meta. */
export class AccessStore {
  readonly amqp: AmqpPermissions = new AmqpPermissions();
  readonly #options: AccessOptions;
  #settings: AccessSettings;
  #meta: Meta | undefined;
  #users: FollowedRows<UserRow> | undefined;
  #deletedUsers: FollowedRows<DeletedUserRow> | undefined;
  readonly #formerRules = new WeakMap<readonly Rule[], RuleBook[]>();
  #rules: FollowedRows<Rule> | undefined;
  #quotas: FollowedRows<Quota> | undefined;
  readonly #quotaTracker: QuotaTracker;
  readonly #ruleBook: RuleBook;
  /** The stored rules that are in the rule book, by key. */
  readonly #bookedRules = new Map<string, Rule>();
  #slowestHash: PasswordHash | undefined;
  readonly #listeners: (() => void)[] = [];
  #isNotifyScheduled = false;
  #isOutdated = false;

  constructor(options: AccessOptions) {
    this.#options = options;
    this.#settings = options.settings;
    this.#ruleBook = new RuleBook(options.settings.rules);
    this.#quotaTracker = new QuotaTracker(options.clock);
  }

  async open(meta: Meta): Promise<void> {
    const { clock, random, logger } = this.#options;
    const common = { meta, clock, random, logger };
    this.#meta = meta;
    // permissions can restrict a user, so they are loaded first
    await this.amqp.open({ ...common, changed: () => this.notify() });
    this.#users = await FollowedRows.open({
      ...common,
      prefix: USER_PREFIX,
      codec: userCodec,
      took: (_, known) => this.#noteHash(known?.row.passwordHash),
      changed: () => this.notify(),
    });
    this.#deletedUsers = await FollowedRows.open({
      ...common,
      prefix: DELETED_USER_PREFIX,
      codec: deletedUserCodec,
      changed: () => this.notify(),
    });
    this.#rules = await FollowedRows.open({
      ...common,
      prefix: RULE_PREFIX,
      codec: ruleCodec,
      took: (key, known) => this.#bookRule(key, known?.row),
      changed: () => this.notify(),
    });
    this.#quotas = await FollowedRows.open({
      ...common,
      prefix: QUOTA_PREFIX,
      codec: quotaCodec,
      changed: () => this.#readQuotas(),
    });
    this.#readQuotas();
  }

  async close(): Promise<void> {
    await Promise.all(
      [this.#users, this.#deletedUsers, this.#rules, this.#quotas, this.amqp].map((rows) => rows?.close()),
    );
  }

  get settings(): AccessSettings {
    return this.#settings;
  }

  set settings(settings: AccessSettings) {
    for (const rule of this.#settings.rules) this.#ruleBook.delete(rule);
    for (const rule of settings.rules) this.#ruleBook.add(rule);
    this.#settings = settings;
    this.notify();
  }

  get isLoaded(): boolean {
    return this.#rules !== undefined;
  }

  /** The role of clients without a login. Until it is known whether there are users, they can only see the status. */
  get anonymous(): Role | 'refused' {
    return this.#settings.anonymous ?? (!this.isLoaded ? 'read' : this.awaitsFirstAdmin ? 'admin' : 'refused');
  }

  /** Anonymous clients are admins only because there is no user or rule yet. */
  get awaitsFirstAdmin(): boolean {
    return this.#settings.anonymous === undefined && this.hasNoUsers && this.#rules?.size === 0;
  }

  get ruleBook(): RuleBook {
    return this.#ruleBook;
  }

  get quotaTracker(): QuotaTracker {
    return this.#quotaTracker;
  }

  /** The most expensive imported hash that this node has seen since it started. */
  get slowestHash(): PasswordHash | undefined {
    return this.#slowestHash;
  }

  /** This node has been isolated for so long that it must not rely on its copy. */
  get isOutdated(): boolean {
    return this.#isOutdated;
  }

  set isOutdated(isOutdated: boolean) {
    if (isOutdated !== this.#isOutdated) this.notify();
    this.#isOutdated = isOutdated;
  }

  get hasNoUsers(): boolean {
    return (this.#users?.size ?? 0) === 0;
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  user(name: string): UserRow | undefined {
    return this.#users?.get(name);
  }

  isDeleted(user: string): boolean {
    return !this.hasUser(user) && this.#deletedUsers?.get(deletedUserKey(user)) !== undefined;
  }

  generationOf(user: string): number {
    return this.#deletedUsers?.get(deletedUserKey(user))?.generations ?? 0;
  }

  /** The deny rules that were deleted with this generation of the user, or with a later one. */
  formerRulesOf(user: string, generation: number): RuleBook | undefined {
    const denials = this.#deletedUsers?.get(deletedUserKey(user))?.denials;
    if (denials === undefined) return undefined;
    const books = this.#formerRules.get(denials) ?? [];
    this.#formerRules.set(denials, books);
    books[generation] ??= new RuleBook(denials.filter((rule) => (rule.generation ?? 0) >= generation));
    return books[generation];
  }

  isDeletedPrincipal({ name, isReadmitted }: KnownPrincipal): boolean {
    return this.isDeleted(name) && (isReadmitted !== true || this.isRevoked(name));
  }

  /** If the last deleted generation is revoked, the name is refused even with a role from a token or the hook. */
  isRevoked(user: string, generation: number = this.generationOf(user) - 1): boolean {
    const revoked = this.#deletedUsers?.get(deletedUserKey(user))?.revoked;
    return revoked !== undefined && generation <= revoked;
  }

  *users(): IterableIterator<ListedUser> {
    for (const [name, { keys, ...others }] of this.#requireOpen(this.#users).entries())
      yield { name, scram: keys, ...others };
  }

  /** Also removes an imported hash, since the password is changed or removed. */
  async setScramKeys(user: string, mechanism: ScramMechanism, keys: ScramKeys | undefined): Promise<void> {
    checkUserName(user);
    await this.#changeUser(user, (before) => {
      return {
        role: before?.role ?? 'none',
        keys: withScramKeys(before?.keys ?? {}, mechanism, keys),
        ...(before?.attributes && { attributes: before.attributes }),
      };
    });
  }

  /** Does nothing if the user's password has changed. */
  async addKeysOfHash(user: string, hash: PasswordHash, keys: UserRow['keys']): Promise<void> {
    await this.#requireOpen(this.#users).change(user, (row) =>
      row !== undefined && isSameHash(row.passwordHash, hash) ? { ...row, keys: { ...keys, ...row.keys } } : row,
    );
  }

  /** The user's attributes, as this node knows them. */
  attributesOf(name: string): UserRow['attributes'] {
    return this.#users?.get(name)?.attributes;
  }

  hasUser(name: string): boolean {
    return this.#users?.get(name) !== undefined;
  }

  async readUser(name: string): Promise<UserRow | undefined> {
    if (!isUserName(name)) return undefined;
    const found = await this.#requireOpen(this.#meta).get(USER_PREFIX + name);
    return found && userCodec.decode(found.value, found.key);
  }

  async setUser(name: string, change: UserChange): Promise<void> {
    const { role, password, passwordHash: newHash, exists } = change;
    checkUserName(name);
    if (isUnexpandedPassword(name, password ?? '', this.#settings.adminPassword))
      throw new RobustError('USER_INVALID', UNEXPANDED_PASSWORD, { hint: "Send the variable's value" });
    if (newHash) {
      const problem = passwordHashProblem(newHash);
      if (problem !== undefined) throw new RobustError('USER_INVALID', problem);
    }
    const keys = password !== undefined && (await keysOfPassword(password, this.#users?.get(name)?.keys));
    // setting the same password again keeps the imported hash, and so disconnects nobody
    const hash = this.#users?.get(name)?.passwordHash;
    const keptHash =
      password !== undefined && hash !== undefined && (await matchesHash(hash, password)) ? hash : undefined;
    await this.#changeUser(name, (before) => {
      if (exists === false && before !== undefined)
        throw new RobustError('USER_EXISTS', `user ${name} already exists`, {
          hint: `To change its role or password: robust-server user alter ${name}`,
        });
      if (exists === true && before === undefined) throw userUnknown(name);
      const isReplaced = newHash === null || (newHash !== undefined && !isSameHash(before?.passwordHash, newHash));
      const passwordHash = isReplaced
        ? newHash
        : (password === undefined || isSameHash(before?.passwordHash, keptHash)) && before?.passwordHash;
      const attributes = change.attributes ? change.attributes(before?.attributes) : before?.attributes;
      return {
        role: role ?? before?.role ?? 'none',
        keys: isReplaced ? {} : { ...before?.keys, ...keys },
        ...(passwordHash && { passwordHash }),
        ...(attributes && { attributes }),
      };
    });
  }

  /** Removes the password that the user had in `seen`. The user admin gets the configured one, if there is one. */
  async revokePassword(name: string, seen: UserRow): Promise<void> {
    const { logger } = this.#options;
    const password = name === 'admin' ? this.#settings.adminPassword : undefined;
    const replacement =
      password === undefined
        ? ({ keys: {}, isPasswordRevoked: true } as const)
        : { keys: await keysOfPassword(password) };
    await this.#requireOpen(this.#users).change(name, (now) =>
      now !== undefined && isPasswordUnchanged(now, seen)
        ? { role: now.role, ...replacement, ...(now.attributes && { attributes: now.attributes }) }
        : now,
    );
    const remedy = name === 'admin' ? 'restart one node with access.adminPassword set' : 'run robust-server user alter';
    const outcome =
      password === undefined ? `revoked. To set a new one, ${remedy}` : 'replaced by access.adminPassword';
    logger.warn({ user: name }, `${UNEXPANDED_PASSWORD}, and was ${outcome}`);
  }

  async importUsers(users: readonly ImportedUser[], options: ImportOptions): Promise<UserImportResult[]> {
    const rows = this.#requireOpen(this.#users);
    if (this.awaitsFirstAdmin) throw adminNeeded();
    const results: UserImportResult[] = [];
    const puts = new Map<string, FollowedRow<UserRow>>();
    const seen = new Set<string>();
    for (const user of users) {
      const { name } = user;
      const revision = rows.revisionOf(name);
      const result: UserImportResult = seen.has(name)
        ? { outcome: 'skipped', cause: 'invalid', message: 'it is listed twice' }
        : await planUserImport(user, this.isDeleted(name) ? 'deleted' : rows.get(name), options);
      seen.add(name);
      results.push(result);
      if (options.validateOnly !== true && (result.outcome === 'created' || result.outcome === 'replaced'))
        puts.set(name, { row: await importedRow(user, rows.get(name)), revision });
    }
    const conflicts = await rows.putMany(puts);
    const conflict = { outcome: 'skipped', cause: 'exists', message: 'it was changed during the import' } as const;
    return results.map((result, at) => (conflicts.has(users[at]?.name ?? '') ? conflict : result));
  }

  /** With `revokes`, the name need not be a user, and no token or hook can admit it again. */
  async deleteUser(name: string, revokes = false): Promise<boolean> {
    if (revokes) checkUserName(name);
    const user = this.#requireOpen(this.#users).get(name);
    const existed = user !== undefined;
    this.#requireAdmin(name, user, undefined);
    const rules = [...this.storedRules()];
    // record the deletion first, so that a crash in between cannot leave the name usable
    if (existed || revokes)
      await this.#requireOpen(this.#deletedUsers).change(deletedUserKey(name), (row) => ({
        ...deletedUserRow(name, rules, row),
        ...(revokes && { revoked: row?.generations ?? 0 }),
      }));
    await this.#changeUser(name, () => undefined);
    await this.amqp.delete(name);
    for (const rule of [...this.storedRules()]) if (rule.user === name) await this.deleteRule(rule);
    return existed;
  }

  *rules(): IterableIterator<Rule> {
    yield* this.#settings.rules;
    yield* this.storedRules();
  }

  *storedRules(): IterableIterator<Rule> {
    for (const [, rule] of this.#requireOpen(this.#rules).entries()) yield rule;
  }

  async addRule(rule: Rule): Promise<void> {
    checkRule(rule);
    if (this.awaitsFirstAdmin) throw adminNeeded();
    await this.#requireOpen(this.#rules).change(ruleKey(rule), () => rule);
  }

  async importRules(rules: readonly Rule[], { validateOnly, narrow }: ImportOptions): Promise<Rule[]> {
    for (const rule of rules) checkRule(rule);
    if (rules.length > 0 && this.awaitsFirstAdmin) throw adminNeeded();
    const rows = this.#requireOpen(this.#rules);
    const puts = new Map<string, FollowedRow<Rule>>();
    for (const row of rules) {
      const key = ruleKey(row);
      const stored = rows.get(key);
      if (stored === undefined || (narrow === true && row.mqttOnly === true && stored.mqttOnly !== true))
        puts.set(key, { row, revision: rows.revisionOf(key) });
    }
    if (validateOnly !== true) for (const key of await rows.putMany(puts)) puts.delete(key);
    return [...puts.values()].map(({ row }) => row);
  }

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

  /** @throws ADMIN_NEEDED, LAST_ADMIN */
  async #changeUser(name: string, change: (before: UserRow | undefined) => UserRow | undefined): Promise<void> {
    await this.#requireOpen(this.#users).change(name, (before, dependOn) => {
      const after = change(before);
      const remaining = this.#requireAdmin(name, before, after);
      // two admins may delete each other at the same time
      if (remaining !== undefined) dependOn(remaining);
      return after;
    });
  }

  /** @returns the other admin that the change relies on, if it needs one */
  #requireAdmin(name: string, before: UserRow | undefined, after: UserRow | undefined): string | undefined {
    if (this.#settings.anonymous === 'admin' || isWorkingAdmin(after)) return undefined;
    if (after !== undefined && this.awaitsFirstAdmin) throw adminNeeded();
    return isWorkingAdmin(before) ? otherAdmin(this.#requireOpen(this.#users).entries(), name) : undefined;
  }

  #noteHash(hash: PasswordHash | undefined): void {
    if (hash === undefined) return;
    if (this.#slowestHash === undefined || hashCost(hash) > hashCost(this.#slowestHash)) this.#slowestHash = hash;
  }

  #bookRule(key: string, rule: Rule | undefined): void {
    const before = this.#bookedRules.get(key);
    if (before !== undefined) this.#ruleBook.delete(before);
    if (rule === undefined) this.#bookedRules.delete(key);
    else {
      this.#bookedRules.set(key, rule);
      this.#ruleBook.add(rule);
    }
  }

  #readQuotas(): void {
    this.#quotaTracker.set(this.quotas());
  }

  /** Notifies the listeners once for a burst of changes. */
  notify(): void {
    if (this.#isNotifyScheduled || this.#listeners.length === 0) return;
    this.#isNotifyScheduled = true;
    this.#options.clock.timer(CHANGE_DEBOUNCE_MS, () => {
      this.#isNotifyScheduled = false;
      for (const listener of this.#listeners) listener();
    });
  }

  #requireOpen<Rows>(rows: Rows | undefined): Rows {
    if (rows !== undefined) return rows;
    throw usersNotLoaded();
  }
}

export function usersNotLoaded(): RobustError {
  return new RobustError('NODE_STARTING', 'this node is starting, and has not loaded its users yet', {
    hint: 'Try again. robust-server status shows what it is waiting for',
    retryable: true,
  });
}

export function rulesOutdated(): RobustError {
  return new RobustError('META_UNAVAILABLE', 'this node has been isolated for longer than access.maxRuleAgeMs', {
    hint: 'Use another node',
    retryable: true,
  });
}

export function userUnknown(name: string): RobustError {
  return new RobustError('USER_UNKNOWN', `user ${name} does not exist`, {
    hint: 'robust-server user ls lists the users',
  });
}
