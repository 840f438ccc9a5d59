import { Access, type UserChange, type UserRow } from '@robustmq/broker-common';
import type { AccessRule, Role } from '@robustmq/core';
import { badRequest, type Call, requireFound } from './call.ts';
import { filterInSlices, sortByName } from './listing.ts';
import { matchesEverything, type Patterns, RIGHTS, type Right, rulesFor } from './permission-rules.ts';

export const ADMIN_TAG = 'administrator';
const MAX_ACCOUNT_BYTES = 65_536;
const RULE_CONCURRENCY = 8;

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
  readonly topicPermissions: readonly TopicPermission[];
}

export interface User extends Account, Pick<UserRow, 'role' | 'passwordHash'> {
  readonly name: string;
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
        if (JSON.stringify(amqp).length > MAX_ACCOUNT_BYTES)
          throw badRequest(`the permissions of a user may total ${MAX_ACCOUNT_BYTES} bytes: use access rules instead`);
        return { ...current, amqp };
      },
    });
  }

  /** The users' permissions. A right whose rules were deleted by other means has an empty pattern. */
  async permissionsOf(users: readonly User[]): Promise<(HostPermission & { readonly user: string })[]> {
    const names = new Set(users.map(({ name }) => name));
    const rules = await filterInSlices(this.#call, this.access.storedRules(), ({ user }) => names.has(user));
    const stored = new Set(await this.#call.pace.map(rules, keyOf));
    const byUser = await this.#call.pace.map(users, ({ name: user, permissions }) =>
      permissions.map((permission) => {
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
   * Replaces or removes the user's permission in a vhost. Old rules are deleted before the patterns are stored, and new
   * ones are added afterwards. A crash therefore leaves no rule that the stored patterns do not account for.
   */
  async setPermission({ name, role, permissions }: User, vhost: string, patterns: Patterns | undefined): Promise<void> {
    const wanted = patterns && { ...patterns, vhost };
    const rules = this.rulesOf(name, wanted);
    if (patterns !== undefined) checkRoleAllows(name, role, patterns);
    await this.access.importRules(rules, { validateOnly: true });
    const rulesIn = (all: readonly HostPermission[] = []): AccessRule[] =>
      this.rulesOf(
        name,
        all.find((each) => each.vhost === vhost),
      );
    const known = rulesIn(permissions);
    await this.#deleteRules(known, rules);
    let replaced = known;
    await this.change(name, (account) => {
      replaced = rulesIn(account.permissions);
      return {
        permissions: [...account.permissions.filter((each) => each.vhost !== vhost), ...(wanted ? [wanted] : [])],
      };
    });
    // the last two deletions find something only if another request has changed this permission at the same time
    await this.#deleteRules(replaced, [...known, ...rules]);
    await this.addRules(rules);
    await this.#deleteRules(rules, rulesIn((await this.find(name))?.permissions));
  }

  async addRules(rules: readonly AccessRule[]): Promise<void> {
    await this.#call.pace.map(rules, (rule) => this.access.addRule(rule), RULE_CONCURRENCY);
  }

  /** Removes all permissions in a vhost, so that a later vhost of the same name does not inherit them. */
  async clearHost(vhost: string): Promise<void> {
    const isInHost = (each: { readonly vhost: string }): boolean => each.vhost === vhost;
    for (const user of await this.list()) {
      if (user.permissions.some(isInHost)) await this.setPermission(user, vhost, undefined);
      if (user.topicPermissions.some(isInHost))
        await this.change(user.name, (account) => ({
          topicPermissions: account.topicPermissions.filter((each) => !isInHost(each)),
        }));
    }
  }

  async #deleteRules(rules: readonly AccessRule[], except: readonly AccessRule[]): Promise<void> {
    const kept = new Set(except.map(keyOf));
    const unwanted = rules.filter((rule) => !kept.has(keyOf(rule)));
    await this.#call.pace.map(unwanted, (rule) => this.access.deleteRule(rule), RULE_CONCURRENCY);
  }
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
  return { ...account, name, role, tags, ...(passwordHash && { passwordHash }) };
}

function accountIn(attributes: UserRow['attributes']): Account {
  return { tags: [], permissions: [], topicPermissions: [], ...(attributes?.['amqp'] as Partial<Account>) }; // written by `change`
}

function keyOf({ effect, user, host, operation, resource, name }: AccessRule): string {
  return JSON.stringify([effect, user, host, operation, resource, name]);
}
