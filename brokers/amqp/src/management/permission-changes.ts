import {
  Access,
  type AmqpPermissions,
  type HostPermission,
  type PermissionsRow,
  type TopicPermission,
} from '@robustmq/broker-common/internal/access';
import { permissionsIn, TranslatedPermissions } from '../stored/translated-permissions.ts';
import { Accounts, type User } from './accounts.ts';
import { badRequest, type Call } from './call.ts';

/** Reads and changes permissions, whether they are stored as patterns or were translated to rules. */
export class Permissions {
  readonly accounts: Accounts;
  readonly translated: TranslatedPermissions;
  readonly #call: Call;
  readonly #store: AmqpPermissions;

  /** Callers check for `alter` first. */
  constructor(call: Call) {
    const store = Access.of(call.managed.ctx.accessControl)?.store.amqp;
    if (store === undefined) throw badRequest('this node does not manage users');
    this.#call = call;
    this.#store = store;
    this.accounts = new Accounts(call);
    this.translated = new TranslatedPermissions(call, this.accounts);
  }

  /** The permissions of one name, or of all. */
  async list(name?: string): Promise<PermissionsRow[]> {
    const users = name === undefined ? await this.accounts.list() : [(await this.accounts.find(name)) ?? []].flat();
    const stored = name === undefined ? this.#store.rows() : [await this.#store.read(name)];
    const rows = new Map(stored.map((row) => [row.user, row]));
    // a translated permission that is being replaced still shows, so that tools repeat an unfinished change
    for (const old of await this.translated.rowsOf(users)) {
      const { permissions = [], topicPermissions = [] } = rows.get(old.user) ?? {};
      rows.set(old.user, {
        user: old.user,
        permissions: old.permissions.reduce(withPermission, permissions),
        topicPermissions: topicPermissions.reduce(withPermission, old.topicPermissions),
      });
    }
    return [...rows.values()].sort((a, b) => (a.user < b.user ? -1 : 1));
  }

  /** @throws PRECONDITION_FAILED before any change, if the patterns would not be what decides on the user's access */
  async set(name: string, permission: HostPermission): Promise<void> {
    const { vhost } = permission;
    const user = await this.accounts.find(name);
    if (user !== undefined) await this.translated.checkOtherRules(name, vhost, permission);
    await this.#store.change(name, (row) => ({ permissions: withPermission(row.permissions, permission) }));
    if (user !== undefined) await this.translated.remove(user, vhost);
    await this.#undoIfDeleted(name, user, vhost);
  }

  /** @returns whether there was a permission */
  async remove(name: string, vhost: string): Promise<boolean> {
    const user = await this.accounts.find(name);
    if (user !== undefined || (await this.#store.read(name)).permissions.some((each) => each.vhost === vhost))
      await this.translated.checkOtherRules(name, vhost, undefined);
    if (user !== undefined) await this.translated.remove(user, vhost);
    let existed = user !== undefined && permissionsIn(user, vhost).length > 0;
    await this.#store.change(name, ({ permissions }) => {
      existed ||= permissions.some((each) => each.vhost === vhost);
      return { permissions: permissions.filter((each) => each.vhost !== vhost) };
    });
    return existed;
  }

  async setTopic(name: string, permission: TopicPermission): Promise<void> {
    await this.#store.change(name, (row) => ({ topicPermissions: withPermission(row.topicPermissions, permission) }));
  }

  /** Removes the topic permissions for one exchange, or for all in the vhost. @returns whether there were any */
  async removeTopic(name: string, vhost: string, exchange?: string): Promise<boolean> {
    const isRemoved = (each: TopicPermission): boolean =>
      each.vhost === vhost && each.exchange === (exchange ?? each.exchange);
    let existed = false;
    const update = (row: Pick<PermissionsRow, 'topicPermissions'>): typeof row => {
      existed ||= row.topicPermissions.some(isRemoved);
      return { topicPermissions: row.topicPermissions.filter((each) => !isRemoved(each)) };
    };
    if ((await this.accounts.find(name))?.topicPermissions.some(isRemoved)) await this.accounts.change(name, update);
    await this.#store.change(name, update);
    return existed;
  }

  /** Removes all permissions and allow rules in a vhost, so that a later one of the same name does not inherit them. */
  async clearHost(vhost: string): Promise<void> {
    await this.translated.clearHost(vhost);
    for await (const { user, permissions, topicPermissions } of this.#store.readAll())
      if ([...permissions, ...topicPermissions].some((each) => each.vhost === vhost)) await this.#clear(user, vhost);
  }

  /** A user or vhost that was deleted during a change must leave nothing to a later one of the same name. */
  async #undoIfDeleted(name: string, user: User | undefined, vhost: string): Promise<void> {
    const isUserDeleted = user !== undefined && (await this.accounts.find(name)) === undefined;
    if (isUserDeleted || this.#call.topology.catalog.host(vhost) === undefined) await this.#clear(name, vhost);
  }

  #clear(name: string, vhost: string): Promise<void> {
    return this.#store.change(name, ({ permissions, topicPermissions }) => ({
      permissions: permissions.filter((each) => each.vhost !== vhost),
      topicPermissions: topicPermissions.filter((each) => each.vhost !== vhost),
    }));
  }
}

function withPermission<P extends { readonly vhost: string; readonly exchange?: string }>(
  all: readonly P[],
  added: P,
): readonly P[] {
  return [...all.filter(({ vhost, exchange }) => vhost !== added.vhost || exchange !== added.exchange), added];
}
