import { Access, type UserChange, type UserRow } from '@robustmq/broker-common';
import type { AccessRule, Role } from '@robustmq/core';
import { type LimitValues, userLimitsIn } from '../topology/limits.ts';
import { badRequest, type Call, requireFound } from './call.ts';
import { filterInSlices, sortByName } from './listing.ts';
import {
  contradicts,
  hostPrefixOf,
  matchesEverything,
  type Patterns,
  RIGHTS,
  type Right,
  rulesFor,
} from './permission-rules.ts';

export const ADMIN_TAG = 'administrator';
const MAX_ACCOUNT_BYTES = 65_536;
const RULE_CONCURRENCY = 8;
const MAX_RULES_IN_MESSAGE = 10;

export interface HostPermission extends Patterns {
  readonly vhost: string;
}

export interface TopicPermission {
  readonly vhost: string;
  readonly exchange: string;
  readonly write: string;
  readonly read: string;
}

/** What RabbitMQ's tools wrote about a user, so that it reads back the same. The role and rules decide on access. */
export interface Account {
  readonly tags: readonly string[];
  readonly permissions: readonly HostPermission[];
  /** Permissions that are being replaced or removed, and whose rules may still exist. */
  readonly previous: readonly HostPermission[];
  readonly topicPermissions: readonly TopicPermission[];
}

export interface User extends Account, Pick<UserRow, 'role' | 'passwordHash'> {
  readonly name: string;
  readonly limits: LimitValues;
}

/** The cluster's users and access rules, as RabbitMQ's users and permissions. Callers check for `alter` first. */
export class Accounts {
  readonly access: Access;
  readonly #call: Call;

  constructor(call: Call) {
    const { accessControl } = call.managed.ctx;
    if (!(accessControl instanceof Access)) throw badRequest('this node does not manage users');
    this.access = accessControl;
    this.#call = call;
  }

  static areSupported({ managed }: Call): boolean {
    return managed.ctx.accessControl instanceof Access;
  }

  async list(): Promise<User[]> {
    return sortByName(await this.#call.pace.map(this.access.users(), (user) => userOf(user.name, user)));
  }

  /** Includes changes that another node has just made. */
  async find(name: string): Promise<User | undefined> {
    const row = await this.access.readUser(name);
    return row && userOf(name, row);
  }

  /** @throws NOT_FOUND */
  async get(name: string): Promise<User> {
    return requireFound(await this.find(name));
  }

  async change(
    name: string,
    update: (account: Account) => Partial<Account>,
    change: UserChange = { exists: true },
  ): Promise<void> {
    await this.access.setUser(name, {
      ...change,
      attributes: (current) => {
        const before = accountIn(current);
        const amqp = { ...before, ...update(before) };
        if (JSON.stringify({ ...amqp, previous: [] }).length > MAX_ACCOUNT_BYTES)
          throw badRequest(`the permissions of a user may total ${MAX_ACCOUNT_BYTES} bytes: use access rules instead`);
        return { ...current, amqp };
      },
    });
  }

  /**
   * The users' permissions. A right whose rules were deleted by other means has an empty pattern. An unfinished change
   * shows the previous patterns, so that tools repeat it.
   */
  async permissionsOf(users: readonly User[]): Promise<(HostPermission & { readonly user: string })[]> {
    const names = new Set(users.map(({ name }) => name));
    const rules = await filterInSlices(this.#call, this.access.storedRules(), ({ user }) => names.has(user));
    const stored = new Set(await this.#call.pace.map(rules, keyOf));
    const byUser = await this.#call.pace.map(users, ({ name: user, permissions, previous }) =>
      [...new Map([...permissions, ...previous].map((each) => [each.vhost, each])).values()].map((permission) => {
        const patternOf = (right: Right): string =>
          this.rulesOf(user, permission, [right]).every((rule) => stored.has(keyOf(rule))) ? permission[right] : '';
        const { vhost } = permission;
        return { user, vhost, configure: patternOf('configure'), write: patternOf('write'), read: patternOf('read') };
      }),
    );
    return byUser.flat();
  }

  /** @throws PRECONDITION_FAILED if a pattern cannot be expressed as rules */
  rulesOf(user: string, permission: HostPermission | undefined, rights: readonly Right[] = RIGHTS): AccessRule[] {
    if (permission === undefined) return [];
    const { vhost } = permission;
    return rights.flatMap((right) =>
      rulesFor({ user, vhost, right, pattern: permission[right] }, this.#call.topology.store),
    );
  }

  /**
   * Replaces or removes the user's permission in a vhost.
   * @throws PRECONDITION_FAILED before any change, if the patterns would not be what decides on the user's access
   */
  async setPermission({ name, role }: User, vhost: string, patterns: Patterns | undefined): Promise<void> {
    const wanted = patterns && { ...patterns, vhost };
    const rules = this.rulesOf(name, wanted);
    if (patterns !== undefined) checkRoleAllows(name, role, patterns);
    await this.access.importRules(rules, { validateOnly: true });
    await this.#checkOtherRules(name, vhost, patterns);
    await this.#replacePermission(name, vhost, wanted);
  }

  async addRules(rules: readonly AccessRule[]): Promise<void> {
    await this.#call.pace.map(rules, (rule) => this.access.addRule(rule), RULE_CONCURRENCY);
  }

  /** Removes all permissions and allow rules in a vhost, so that a later one of the same name does not inherit them. */
  async clearHost(vhost: string): Promise<void> {
    const isInHost = (each: { readonly vhost: string }): boolean => each.vhost === vhost;
    for (const user of await this.list()) {
      if (permissionsIn(user, vhost).length > 0) await this.#replacePermission(user.name, vhost, undefined);
      if (user.topicPermissions.some(isInHost))
        await this.change(user.name, (account) => ({
          topicPermissions: account.topicPermissions.filter((each) => !isInHost(each)),
        }));
    }
    const prefix = hostPrefixOf(this.#call.topology.store, vhost);
    const others = await filterInSlices(
      this.#call,
      this.access.storedRules(),
      ({ effect, resource, name }) => effect === 'allow' && resource === 'topic' && name.startsWith(prefix),
    );
    await this.#deleteRules(others, []);
    for (const rule of others) this.#call.changed(`delete the rule ${JSON.stringify(rule)}`);
  }

  /**
   * Adds the new rules before it deletes the old ones, so that what both allow is never refused. The old patterns stay
   * in `previous` until then, so a crash leaves no rule that the stored patterns do not account for.
   */
  async #replacePermission(name: string, vhost: string, wanted: HostPermission | undefined): Promise<void> {
    const isElsewhere = (each: HostPermission): boolean => each.vhost !== vhost;
    let replaced = new Map<string, HostPermission>();
    await this.change(name, (account) => {
      replaced = new Map(permissionsIn(account, vhost).map((each) => [patternsKeyOf(each), each]));
      if (wanted !== undefined) replaced.delete(patternsKeyOf(wanted));
      return {
        permissions: [...account.permissions.filter(isElsewhere), ...(wanted ? [wanted] : [])],
        previous: [...account.previous.filter(isElsewhere), ...replaced.values()],
      };
    });
    await this.addRules(this.rulesOf(name, wanted));
    // this differs from `wanted` only if another request has changed the permission at the same time
    const current = (await this.find(name))?.permissions.find((each) => each.vhost === vhost);
    const candidates = [wanted, ...replaced.values()].flatMap((each) => this.rulesOf(name, each));
    await this.#deleteRules(candidates, this.rulesOf(name, current));
    if (replaced.size > 0)
      await this.change(name, ({ previous }) => ({
        previous: previous.filter((each) => !replaced.has(patternsKeyOf(each))),
      }));
  }

  /** Rules without patterns may have been written by hand, so they are named and not deleted. */
  async #checkOtherRules(name: string, vhost: string, patterns: Patterns | undefined): Promise<void> {
    const stored = await filterInSlices(this.#call, this.access.storedRules(), ({ user }) => user === name);
    const known = permissionsIn(await this.get(name), vhost).flatMap((each) => this.rulesOf(name, each));
    const keys = new Set(known.map(keyOf));
    const { store } = this.#call.topology;
    const others = await filterInSlices(
      this.#call,
      stored,
      (rule) => !keys.has(keyOf(rule)) && contradicts(rule, vhost, patterns, store),
    );
    if (others.length === 0) return;
    const shown = others.slice(0, MAX_RULES_IN_MESSAGE).map((rule) => `${rule.effect} ${rule.operation} ${rule.name}`);
    if (others.length > shown.length) shown.push(`${others.length - shown.length} more`);
    throw badRequest(
      `user '${name}' has access rules that would override this change: ${shown.join(', ')}. Delete them first with robust-server acl`,
    );
  }

  async #deleteRules(rules: readonly AccessRule[], except: readonly AccessRule[]): Promise<void> {
    const kept = new Set(except.map(keyOf));
    const unwanted = rules.filter((rule) => !kept.has(keyOf(rule)));
    await this.#call.pace.map(unwanted, (rule) => this.access.deleteRule(rule), RULE_CONCURRENCY);
  }
}

/** The current and previous permissions in a vhost. */
export function permissionsIn({ permissions, previous }: Account, vhost: string): HostPermission[] {
  return [...previous, ...permissions].filter((each) => each.vhost === vhost);
}

function patternsKeyOf({ vhost, configure, write, read }: HostPermission): string {
  return JSON.stringify([vhost, configure, write, read]);
}

export function attributesWith(tags: readonly string[]): NonNullable<UserRow['attributes']> {
  return { amqp: { ...accountIn(undefined), tags } };
}

/** A role grants its rights on all topics, so patterns could not restrict the user. */
export function checkRoleAllows(user: string, role: Role, patterns: Patterns): void {
  const granted: readonly Right[] = role === 'none' ? [] : role === 'read' ? ['read'] : RIGHTS;
  if (granted.every((right) => matchesEverything(patterns[right]))) return;
  const advice =
    role === 'admin' ? `remove the tag ${ADMIN_TAG}` : 'set its role to none with robust-server user alter';
  throw badRequest(`user '${user}' has the role ${role}, which patterns cannot restrict: use .* or ${advice}`);
}

function userOf(name: string, { role, passwordHash, attributes }: Omit<UserRow, 'keys'>): User {
  const account = accountIn(attributes);
  // the role may have been changed by other means
  const isCurrent = account.tags.includes(ADMIN_TAG) === (role === 'admin');
  const others = account.tags.filter((tag) => tag !== ADMIN_TAG);
  const tags = isCurrent ? account.tags : role === 'admin' ? [ADMIN_TAG, ...others] : others;
  return { ...account, name, role, tags, limits: userLimitsIn(attributes), ...(passwordHash && { passwordHash }) };
}

function accountIn(attributes: UserRow['attributes']): Account {
  return {
    tags: [],
    permissions: [],
    previous: [],
    topicPermissions: [],
    ...(attributes?.['amqp'] as Partial<Account>),
  }; // written by `change`
}

function keyOf({ effect, user, host, operation, resource, name }: AccessRule): string {
  return JSON.stringify([effect, user, host, operation, resource, name]);
}
