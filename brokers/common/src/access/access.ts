import type {
  AccessControl,
  Authenticator,
  Authorizer,
  Login,
  Meta,
  Operation,
  Principal,
  Quota,
  QuotaMeter,
  Resource,
  Role,
  ScramKeys,
  ScramMechanism,
} from '@robustmq/core';
import { CHANGE_OPERATIONS } from '@robustmq/core/internal/broker';
import type { AccessOptions, AccessSettings, ExternalAuthenticator } from './access-options.ts';
import { AccessStore, type ListedUser, type UserChange } from './access-store.ts';
import { decideAmqp } from './amqp/decide.ts';
import { decideByGrant, Grants } from './amqp/decide-grant.ts';
import { decideMqtt } from './amqp/decide-mqtt.ts';
import { isAmqpResource } from './amqp/resource.ts';
import { auditEventOf } from './audit-event.ts';
import { Logins } from './logins.ts';
import { hasMqttRights } from './mqtt-rights.ts';
import type { PasswordChecks } from './password-checks.ts';
import type { UserRow } from './rows.ts';
import type { Rule, Verdict } from './rules.ts';
import type { PasswordRevocations } from './stored/password-revocations.ts';
import type { ImportedUser, ImportOptions, UserImportResult } from './user-import.ts';
import { ANONYMOUS_NAME } from './user-name.ts';

/** Authenticates and authorizes clients of every protocol, using the cluster's users and rules. */
export class Access implements Authenticator, Authorizer, AccessControl {
  readonly store: AccessStore;
  readonly grants: Grants;
  readonly passwords: PasswordChecks;
  readonly revocations: PasswordRevocations;
  readonly #options: AccessOptions;
  readonly #logins: Logins;

  /** For a built-in broker, which needs more than the contract has. */
  static of(control: AccessControl): Access | undefined {
    return control instanceof Access ? control : undefined;
  }

  constructor(options: AccessOptions, externals: readonly ExternalAuthenticator[] = []) {
    this.#options = options;
    this.store = new AccessStore(options);
    this.grants = new Grants(this.store, (principal) => this.#roleOf(principal));
    this.#logins = new Logins({
      access: options,
      store: this.store,
      externals,
      mayConnect: (principal) => this.wouldAllow(principal, 'connect', { type: 'cluster' }),
    });
    this.revocations = this.#logins.revocations;
    this.passwords = this.#logins.passwords;
  }

  /** Loads users, rules and quotas. Before this there are no users, and only the rules from the settings apply. */
  open(meta: Meta): Promise<void> {
    return this.store.open(meta);
  }

  /** Replaces the settings. Connections that they no longer admit become invalid. */
  reconfigure(settings: AccessSettings, externals: readonly ExternalAuthenticator[]): void {
    this.#logins.externals = externals;
    this.store.settings = settings;
  }

  /** The role that clients without a login have now. */
  get anonymous(): Role | 'refused' {
    return this.store.anonymous;
  }

  close(): Promise<void> {
    this.#logins.rechecks.close();
    return this.store.close();
  }

  unnamed(login: Login): Principal | undefined {
    return this.#logins.unnamed(login);
  }

  isDeleted(user: string): boolean {
    return this.store.isDeleted(user);
  }

  authorize(principal: Principal, operation: Operation, resource: Resource): boolean {
    const allowed = this.check(principal, operation, resource);
    if (allowed && CHANGE_OPERATIONS.has(operation))
      this.#options.audit?.(auditEventOf(principal, operation, resource, true));
    return allowed;
  }

  /** Like `authorize`, but audits only refusals. For callers that audit their own changes by calling `changed`. */
  check(principal: Principal, operation: Operation, resource: Resource): boolean {
    const { allowed } = this.explain(principal, operation, resource);
    if (!allowed) this.#options.audit?.(auditEventOf(principal, operation, resource, false));
    return allowed;
  }

  changed(principal: Principal, operation: Operation, resource: Resource, about: string): void {
    this.#options.audit?.(auditEventOf(principal, operation, resource, true, about));
  }

  auditSynced(): Promise<void> | undefined {
    return this.#options.auditSynced?.();
  }

  wouldAllow(principal: Principal, operation: Operation, resource: Resource): boolean {
    return this.explain(principal, operation, resource).allowed;
  }

  /** Like `wouldAllow`, but also returns the deciding rule. */
  explain(principal: Principal, operation: Operation, resource: Resource): Verdict {
    if (principal.until !== undefined && principal.until <= this.#options.clock.wall()) return { allowed: false };
    const granted =
      Object.hasOwn(principal, 'grant') &&
      decideByGrant(this.store, principal, this.#roleOf(principal), operation, resource);
    if (granted) return granted;
    if (this.store.isDeletedPrincipal(principal)) return { allowed: false };
    if (isAmqpResource(resource))
      return decideAmqp(this.store, principal, this.#roleOf(principal), operation, resource);
    const verdict = this.store.ruleBook.decide(principal, this.#roleOf(principal), operation, resource);
    if (verdict.allowed || verdict.rule !== undefined || resource.type !== 'mqtt-topic') return verdict;
    return decideMqtt(this.store, principal, operation, resource) ?? verdict;
  }

  /** `topics` are MQTT's catch-all topic and those of its mappings. */
  hasMqttRights(principal: Principal, topics: readonly string[]): boolean {
    if (this.store.isDeletedPrincipal(principal)) return false;
    return hasMqttRights(this.store, principal, this.#roleOf(principal), topics);
  }

  /** The principal's rules about reading and writing topics and MQTT names. */
  dataRulesOf(principal: Principal): Rule[] {
    return (['read', 'write'] as const).flatMap((operation) => [
      ...this.store.ruleBook.rulesFor(principal, operation, 'mqtt-topic'),
      ...this.store.ruleBook.rulesFor(principal, operation, 'topic'),
    ]);
  }

  /** Distinguishes a user from the deleted users of the same name. */
  generationOf(user: string): number {
    return this.store.generationOf(user);
  }

  /** Whether a deny rule matches. If that generation of the user was deleted, the rules deleted with it count too. */
  isDenied(principal: Principal, operation: Operation, resource: Resource, generation = 0): boolean {
    const role = generation < this.generationOf(principal.name) ? 'none' : this.roleOf(principal);
    return [this.store.ruleBook, this.store.formerRulesOf(principal.name, generation)].some(
      (rules) => rules?.decide(principal, role, operation, resource).rule?.effect === 'deny',
    );
  }

  isValid(principal: Principal): boolean {
    const { name, role } = principal;
    if (!this.wouldAllow(principal, 'connect', { type: 'cluster' })) return false;
    if (this.#logins.isStale(principal)) return false;
    if (this.store.isOutdated) return false;
    if (role !== undefined) return true;
    return name === ANONYMOUS_NAME ? this.anonymous !== 'refused' : this.store.hasUser(name);
  }

  roleOf(principal: Principal): Role {
    return this.store.isDeletedPrincipal(principal) ? 'none' : this.#roleOf(principal);
  }

  #roleOf({ name, role }: Principal): Role {
    // a client with a certificate or a token may also be named "anonymous"; it has a role of its own
    if (name === ANONYMOUS_NAME && role === undefined) return this.anonymous === 'refused' ? 'none' : this.anonymous;
    return this.store.user(name)?.role ?? role ?? 'none';
  }

  meter({ name: user }: Principal, client: { readonly clientId: string; readonly protocol: string }): QuotaMeter {
    return this.store.quotaTracker.meter({ user, ...client });
  }

  onChange(listener: () => void): void {
    this.store.onChange(listener);
  }

  login(login: Login): Promise<Principal | undefined> {
    return this.#logins.login(login);
  }

  proved(login: Login, isRight: boolean): Promise<Principal | undefined> {
    return this.#logins.proved(login, isRight);
  }

  scramKeys(user: string, mechanism: ScramMechanism): ScramKeys {
    return this.#logins.scramKeys(user, mechanism);
  }

  // ------------------------------------------------------------------ users and rules at run time

  users(): IterableIterator<ListedUser> {
    return this.store.users();
  }

  setScramKeys(user: string, mechanism: ScramMechanism, keys: ScramKeys | undefined): Promise<void> {
    return this.store.setScramKeys(user, mechanism, keys);
  }

  /** The user's attributes, as this node knows them. */
  attributesOf(name: string): UserRow['attributes'] {
    return this.store.attributesOf(name);
  }

  hasUser(name: string): boolean {
    return this.store.hasUser(name);
  }

  /** Reads the user from Meta, so the result includes changes that another node has just made. */
  readUser(name: string): Promise<UserRow | undefined> {
    return this.store.readUser(name);
  }

  get fixedRules(): readonly Rule[] {
    return this.store.settings.rules;
  }

  /**
   * Creates the user, or changes the given fields.
   * @throws USER_INVALID, ADMIN_NEEDED, LAST_ADMIN; USER_EXISTS or USER_UNKNOWN if `exists` is not met
   */
  setUser(name: string, change: UserChange): Promise<void> {
    return this.store.setUser(name, change);
  }

  /**
   * Creates users of another broker, many per commit. After a failure, repeat the call.
   * @returns one result per user, in order
   * @throws NOT_SUPPORTED if a node of the cluster cannot read imported hashes
   */
  importUsers(users: readonly ImportedUser[], options: ImportOptions = {}): Promise<UserImportResult[]> {
    return this.store.importUsers(users, options);
  }

  /**
   * Adds rules, many per commit.
   * @returns those that did not exist
   * @throws RULE_INVALID, before any is added
   */
  importRules(rules: readonly Rule[], options: ImportOptions = {}): Promise<Rule[]> {
    return this.store.importRules(rules, options);
  }

  /**
   * Also deletes the user's rules, and records the name so that a certificate or token with that name is refused.
   * @returns whether the user existed
   */
  deleteUser(name: string): Promise<boolean> {
    return this.store.deleteUser(name);
  }

  rules(): IterableIterator<Rule> {
    return this.store.rules();
  }

  storedRules(): IterableIterator<Rule> {
    return this.store.storedRules();
  }

  /** @throws RULE_INVALID */
  addRule(rule: Rule): Promise<void> {
    return this.store.addRule(rule);
  }

  /** @returns whether the rule existed */
  deleteRule(rule: Rule): Promise<boolean> {
    return this.store.deleteRule(rule);
  }

  quotas(): IterableIterator<Quota> {
    return this.store.quotas();
  }

  setQuota(quota: Quota): Promise<void> {
    return this.store.setQuota(quota);
  }
}
