import {
  Access,
  type HostPermission,
  type TopicPermission,
  type UserChange,
  type UserRow,
} from '@robustmq/broker-common/internal/access';
import { type LimitValues, userLimitsIn } from '../topology/limits.ts';
import { badRequest, type Call, requireFound } from './call.ts';
import { sortByName } from './listing.ts';

export const ADMIN_TAG = 'administrator';
const MAX_ACCOUNT_BYTES = 65_536;

/** What is stored with a user: its tags, and the permissions that were translated to rules. */
export interface Account {
  readonly tags: readonly string[];
  readonly permissions: readonly HostPermission[];
  /** Permissions that were being replaced when a node crashed, and whose rules may still exist. */
  readonly previous: readonly HostPermission[];
  readonly topicPermissions: readonly TopicPermission[];
}

export interface User extends Account, Pick<UserRow, 'role' | 'passwordHash'> {
  readonly name: string;
  readonly hasPassword: boolean;
  readonly limits: LimitValues;
}

/** The cluster's users, as RabbitMQ's users. Callers check for `alter` first. */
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
    return sortByName(
      await this.#call.pace.map(this.access.users(), (user) => userOf(user.name, { ...user, keys: user.scram })),
    );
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
          throw badRequest(`the tags of a user may total ${MAX_ACCOUNT_BYTES} bytes`);
        return { ...current, amqp };
      },
    });
  }
}

function userOf(name: string, { role, passwordHash, attributes, keys }: UserRow): User {
  const account = accountIn(attributes);
  // the role may have been changed by other means
  const isCurrent = account.tags.includes(ADMIN_TAG) === (role === 'admin');
  const others = account.tags.filter((tag) => tag !== ADMIN_TAG);
  const tags = isCurrent ? account.tags : role === 'admin' ? [ADMIN_TAG, ...others] : others;
  const hasPassword = passwordHash !== undefined || Object.keys(keys).length > 0;
  return {
    ...account,
    name,
    role,
    tags,
    hasPassword,
    limits: userLimitsIn(attributes),
    ...(passwordHash && { passwordHash }),
  };
}

function accountIn(attributes: UserRow['attributes']): Account {
  return {
    tags: [],
    permissions: [],
    previous: [],
    topicPermissions: [],
    ...(attributes?.amqp as Partial<Account>),
  }; // written by `change`
}
