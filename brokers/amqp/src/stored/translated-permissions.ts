/**
 * Commit a633bc55 translates each permission to access rules. Such rules keep their meaning until the permission is set
 * again or deleted.
 */
import type { Access, HostPermission, PermissionsRow, TopicPermission } from '@robustmq/broker-common/internal/access';
import type { AccessRule, Role } from '@robustmq/core';
import { type Account, type Accounts, ADMIN_TAG, type User } from '../management/accounts.ts';
import { badRequest, type Call } from '../management/call.ts';
import { filterInSlices } from '../management/listing.ts';
import { matchesEverything, type Patterns, RIGHTS, type Right } from '../management/rights.ts';
import { contradicts, hostPrefixOf, rulesFor } from './permission-rules.ts';

type Report = (reason: string) => void;

const RULE_CONCURRENCY = 8;
const MAX_RULES_IN_MESSAGE = 10;

export class TranslatedPermissions {
  readonly #call: Call;
  readonly #accounts: Accounts;
  readonly #access: Access;

  constructor(call: Call, accounts: Accounts) {
    this.#call = call;
    this.#accounts = accounts;
    this.#access = accounts.access;
  }

  /**
   * The users' permissions. A right whose rules were deleted by other means has an empty pattern. An unfinished change
   * shows the previous patterns, so that tools repeat it.
   */
  async rowsOf(all: readonly User[]): Promise<PermissionsRow[]> {
    const users = all.filter(
      (user) => user.permissions.length + user.previous.length + user.topicPermissions.length > 0,
    );
    if (users.length === 0) return [];
    const names = new Set(users.map(({ name }) => name));
    const rules = await filterInSlices(this.#call, this.#access.storedRules(), ({ user }) => names.has(user));
    const stored = new Set(await this.#call.pace.map(rules, keyOf));
    return this.#call.pace.map(users, ({ name: user, permissions, previous, topicPermissions }) => ({
      user,
      topicPermissions,
      permissions: [...new Map([...permissions, ...previous].map((each) => [each.vhost, each])).values()].map(
        (permission) => {
          const patternOf = (right: Right): string =>
            this.#rulesOf(user, permission, [right]).every((rule) => stored.has(keyOf(rule))) ? permission[right] : '';
          const { vhost } = permission;
          return { vhost, configure: patternOf('configure'), write: patternOf('write'), read: patternOf('read') };
        },
      ),
    }));
  }

  #rulesOf(user: string, permission: HostPermission, rights: readonly Right[] = RIGHTS): AccessRule[] {
    const { vhost } = permission;
    return rights.flatMap((right) =>
      rulesFor({ user, vhost, right, pattern: permission[right] }, this.#call.topology.store),
    );
  }

  /** Deletes the rules before their patterns, so that a crash leaves no rule that the patterns do not account for. */
  async remove(user: User, vhost: string): Promise<void> {
    const removed = permissionsIn(user, vhost);
    if (removed.length === 0) return;
    await this.#deleteRules(removed.flatMap((each) => this.#rulesOf(user.name, each)));
    const isElsewhere = (each: HostPermission): boolean => each.vhost !== vhost;
    await this.#accounts.change(user.name, ({ permissions, previous }) => ({
      permissions: permissions.filter(isElsewhere),
      previous: previous.filter(isElsewhere),
    }));
  }

  async clearHost(vhost: string): Promise<void> {
    const isInHost = (each: { readonly vhost: string }): boolean => each.vhost === vhost;
    for (const user of await this.#accounts.list()) {
      await this.remove(user, vhost);
      if (user.topicPermissions.some(isInHost))
        await this.#accounts.change(user.name, (account) => ({
          topicPermissions: account.topicPermissions.filter((each) => !isInHost(each)),
        }));
    }
    const prefix = hostPrefixOf(this.#call.topology.store, vhost);
    const others = await filterInSlices(
      this.#call,
      this.#access.storedRules(),
      ({ effect, resource, name }) => effect === 'allow' && resource === 'topic' && name.startsWith(prefix),
    );
    await this.#deleteRules(others);
    for (const rule of others) this.#call.changed(`delete the rule ${JSON.stringify(rule)}`);
  }

  /** Rules without patterns may have been written by hand, so they are named and not deleted. */
  async checkOtherRules(name: string, vhost: string, patterns: Patterns | undefined): Promise<void> {
    const overriding = await this.#overridingRules(name, vhost, patterns);
    const account = await this.#accounts.find(name);
    const known = (account ? permissionsIn(account, vhost) : []).flatMap((each) => this.#rulesOf(name, each));
    const keys = new Set(known.map(keyOf));
    const others = await filterInSlices(this.#call, overriding, (rule) => !keys.has(keyOf(rule)));
    if (others.length === 0) return;
    throw badRequest(
      `user '${name}' has access rules that would override this change: ${listRules(others)}. Delete them first with robust-server acl`,
    );
  }

  /** The stored rules of a name that allow more in the vhost than the patterns, or deny all of it. */
  #overridingRules(name: string, vhost: string, patterns: Patterns | undefined): Promise<AccessRule[]> {
    const { store } = this.#call.topology;
    return filterInSlices(
      this.#call,
      this.#access.storedRules(),
      (rule) => rule.user === name && !store.isForeignTopic(rule.name) && contradicts(rule, vhost, patterns, store),
    );
  }

  /** Reports the rules that an import has left for these patterns, or for wider ones. */
  async reportLeftFor(user: string, vhost: string, patterns: Patterns | undefined, report: Report): Promise<void> {
    const own = patterns === undefined ? [] : this.#rulesOf(user, { ...patterns, vhost });
    await this.#reportRemaining([...own, ...(await this.#overridingRules(user, vhost, patterns))], report);
  }

  /** Reports the rules that an import has left for a topic permission, which denied it the whole exchange. */
  async reportDenials(user: string, permission: TopicPermission, report: Report): Promise<void> {
    const name = this.#call.topology.store.topicOf(permission.vhost, permission.exchange);
    const rules = (['write', 'read'] as const)
      // `.+` does not match the empty routing key
      .filter((right) => !matchesEverything(permission[right]) || permission[right].includes('+'))
      .map((operation): AccessRule => ({ effect: 'deny', user, host: '*', operation, resource: 'topic', name }));
    await this.#reportRemaining(rules, report);
  }

  /** Reports those of the rules that are stored. Nothing records whether an import or an operator added them. */
  async #reportRemaining(rules: readonly AccessRule[], report: Report): Promise<void> {
    if (rules.length === 0) return;
    const keys = new Set(rules.map(keyOf));
    const users = new Set(rules.map(({ user }) => user));
    const remaining = await filterInSlices(
      this.#call,
      this.#access.storedRules(),
      (rule) => users.has(rule.user) && keys.has(keyOf(rule)),
    );
    if (remaining.length > 0)
      report(
        `these access rules still apply, in all protocols: ${listRules(remaining)}. If an earlier import added them, delete them with robust-server acl`,
      );
  }

  async #deleteRules(rules: readonly AccessRule[]): Promise<void> {
    await this.#call.pace.map(rules, (rule) => this.#access.deleteRule(rule), RULE_CONCURRENCY);
  }
}

/** The current and previous permissions in a vhost. */
export function permissionsIn({ permissions, previous }: Account, vhost: string): HostPermission[] {
  return [...previous, ...permissions].filter((each) => each.vhost === vhost);
}

/** A role grants its rights on all topics, so patterns could not restrict the user. */
export function checkRoleAllows(user: string, role: Role, patterns: Patterns): void {
  const granted: readonly Right[] = role === 'none' ? [] : role === 'read' ? ['read'] : RIGHTS;
  if (granted.every((right) => matchesEverything(patterns[right]))) return;
  const advice =
    role === 'admin' ? `remove the tag ${ADMIN_TAG}` : 'set its role to none with robust-server user alter';
  throw badRequest(`user '${user}' has the role ${role}, which patterns cannot restrict: use .* or ${advice}`);
}

function listRules(rules: readonly AccessRule[]): string {
  const shown = rules.slice(0, MAX_RULES_IN_MESSAGE).map((rule) => `${rule.effect} ${rule.operation} ${rule.name}`);
  if (rules.length > shown.length) shown.push(`${rules.length - shown.length} more`);
  return shown.join(', ');
}

function keyOf({ effect, user, host, operation, resource, name }: AccessRule): string {
  return JSON.stringify([effect, user, host, operation, resource, name]);
}
