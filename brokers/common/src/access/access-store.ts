import {
  FollowedRows,
  type Meta,
  type Principal,
  type Quota,
  RobustError,
  type Role,
  type ScramKeys,
  type ScramMechanism,
} from '@robustmq/core';
import type { AccessOptions } from './access-options.ts';
import { QuotaTracker, quotaKey } from './quotas.ts';
import {
  DELETED_USER_PREFIX,
  deletedUserCodec,
  deletedUserKey,
  digestOf,
  QUOTA_PREFIX,
  quotaCodec,
  RULE_PREFIX,
  ruleCodec,
  ruleKey,
  USER_PREFIX,
  type UserRow,
  userCodec,
} from './rows.ts';
import { checkRule, type Rule, RuleBook } from './rules.ts';
import { keysOfPassword } from './user-keys.ts';

export const ANONYMOUS_NAME = 'anonymous';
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

export interface KnownPrincipal extends Principal {
  /**
   * The principal has the name of a deleted user, and logged in after the deletion with a role assigned by its token or
   * the hook.
   */
  readonly isReadmitted?: true;
}

/** This node's copy of the cluster's users, rules and quotas, which are stored in Meta. */
export class AccessStore {
  readonly #options: AccessOptions;
  #users: FollowedRows<UserRow> | undefined;
  #deletedUsers: FollowedRows<object> | undefined;
  #rules: FollowedRows<Rule> | undefined;
  #quotas: FollowedRows<Quota> | undefined;
  readonly #quotaTracker: QuotaTracker;
  #ruleBook: RuleBook;
  readonly #listeners: (() => void)[] = [];
  #isNotifyScheduled = false;

  constructor(options: AccessOptions) {
    this.#options = options;
    this.#ruleBook = new RuleBook(options.settings.rules);
    this.#quotaTracker = new QuotaTracker(options.clock);
  }

  async open(meta: Meta): Promise<void> {
    const { clock, random, logger } = this.#options;
    const common = { meta, clock, random, logger };
    this.#users = await FollowedRows.open({
      ...common,
      prefix: USER_PREFIX,
      codec: userCodec,
      changed: () => this.#scheduleNotify(),
    });
    this.#deletedUsers = await FollowedRows.open({
      ...common,
      prefix: DELETED_USER_PREFIX,
      codec: deletedUserCodec,
      changed: () => this.#scheduleNotify(),
    });
    this.#rules = await FollowedRows.open({
      ...common,
      prefix: RULE_PREFIX,
      codec: ruleCodec,
      changed: () => this.#readRules(),
    });
    this.#readRules();
    this.#quotas = await FollowedRows.open({
      ...common,
      prefix: QUOTA_PREFIX,
      codec: quotaCodec,
      changed: () => this.#readQuotas(),
    });
    this.#readQuotas();
  }

  async close(): Promise<void> {
    await Promise.all([this.#users, this.#deletedUsers, this.#rules, this.#quotas].map((rows) => rows?.close()));
  }

  get ruleBook(): RuleBook {
    return this.#ruleBook;
  }

  get quotaTracker(): QuotaTracker {
    return this.#quotaTracker;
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

  isDeletedPrincipal({ name, isReadmitted }: KnownPrincipal): boolean {
    return isReadmitted !== true && this.isDeleted(name);
  }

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

  async addRule(rule: Rule): Promise<void> {
    checkRule(rule);
    await this.#requireOpen(this.#rules).change(ruleKey(rule), () => rule);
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

  #requireOpen<Rows>(rows: Rows | undefined): Rows {
    if (rows !== undefined) return rows;
    throw new RobustError('NODE_STARTING', 'users are not loaded yet', { retryable: true });
  }
}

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
