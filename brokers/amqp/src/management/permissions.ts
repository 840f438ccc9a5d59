/** Users' permissions in virtual hosts, and their topic permissions. */
import { type Accounts, permissionsIn, type TopicPermission, type User } from './accounts.ts';
import {
  badRequest,
  type Call,
  createdOrNoContent,
  type Endpoint,
  endpoint,
  NO_CONTENT,
  ok,
  requireFound,
} from './call.ts';
import { type Json, parseName, parseObject } from './json.ts';
import { matchesEverything, type Patterns, parsePattern } from './permission-rules.ts';
import { accountsFor } from './users.ts';

const ONE = '{vhost}/{user}';

export const permissionEndpoints: readonly Endpoint[] = [
  ...['', 'vhosts/{vhost}/', 'users/{user}/'].flatMap((scope) => [
    endpoint(`GET ${scope}permissions`, 'Permissions', async (call) => ok(await permissions(call))),
    endpoint(`GET ${scope}topic-permissions`, 'Topic permissions', async (call) => ok(await topicPermissions(call))),
  ]),
  endpoint(`GET permissions/${ONE}`, "A user's permissions in a virtual host", async (call) =>
    ok(requireFound((await permissions(call))[0])),
  ),
  endpoint(`PUT permissions/${ONE}`, "Replaces a user's permissions in a virtual host", async (call) => {
    const { accounts, user, vhost } = await target(call, badRequest('the vhost or the user does not exist'));
    const patterns = parsePatterns(parseObject(call.request.body));
    await accounts.setPermission(user, vhost, patterns);
    call.changed(`set the permissions ${JSON.stringify({ user: user.name, vhost, ...patterns })}`);
    return createdOrNoContent(!user.permissions.some((each) => each.vhost === vhost));
  }),
  endpoint(`DELETE permissions/${ONE}`, "Removes a user's permissions in a virtual host", async (call) => {
    const { accounts, user, vhost } = await target(call);
    // this comes first, so that rules without patterns are reported and not answered with 404
    await accounts.setPermission(user, vhost, undefined);
    requireFound(permissionsIn(user, vhost)[0]);
    call.changed(`clear the permissions ${JSON.stringify({ user: user.name, vhost })}`);
    return NO_CONTENT;
  }),
  endpoint(`GET topic-permissions/${ONE}`, "A user's topic permissions in a virtual host", async (call) => {
    const found = await topicPermissions(call);
    return ok(requireFound(found.length === 0 ? undefined : found));
  }),
  endpoint(`PUT topic-permissions/${ONE}`, 'Stores a topic permission that allows all routing keys', async (call) => {
    const { accounts, user, vhost } = await target(call, badRequest('the vhost or the user does not exist'));
    const permission = parseTopicPermission(vhost, parseObject(call.request.body));
    if (restrictedRights(permission).length > 0) throw badRequest(NO_ROUTING_KEY_RULES);
    await setTopicPermission(accounts, user.name, permission);
    call.changed(`set the topic permission ${JSON.stringify({ user: user.name, ...permission })}`);
    return createdOrNoContent(!user.topicPermissions.some((each) => each.vhost === vhost));
  }),
  ...['', '/{exchange}'].map((one) =>
    endpoint(`DELETE topic-permissions/${ONE}${one}`, 'Removes topic permissions', async (call) => {
      const { accounts, user, vhost } = await target(call);
      const { exchange } = call.request.params;
      const isRemoved = (each: TopicPermission): boolean =>
        each.vhost === vhost && each.exchange === (exchange ?? each.exchange);
      requireFound(user.topicPermissions.find(isRemoved));
      await accounts.change(user.name, (account) => ({
        topicPermissions: account.topicPermissions.filter((each) => !isRemoved(each)),
      }));
      call.changed(`clear the topic permissions ${JSON.stringify({ user: user.name, vhost, exchange })}`);
      return NO_CONTENT;
    }),
  ),
];

export const NO_ROUTING_KEY_RULES =
  'routing keys cannot be restricted: use .*, and limit the queues that the user may write and read instead';

export function parsePatterns({ configure, write, read }: Json): Patterns {
  return {
    configure: parsePattern(configure, 'configure'),
    write: parsePattern(write, 'write'),
    read: parsePattern(read, 'read'),
  };
}

export function parseTopicPermission(vhost: string, { exchange, write, read }: Json): TopicPermission {
  return {
    vhost,
    exchange: parseName(exchange, 'exchange'),
    write: parsePattern(write, 'write'),
    read: parsePattern(read, 'read'),
  };
}

export function restrictedRights(permission: TopicPermission): ('write' | 'read')[] {
  // `.+` does not match the empty routing key
  return (['write', 'read'] as const).filter(
    (right) => !matchesEverything(permission[right]) || permission[right].includes('+'),
  );
}

export function setTopicPermission(accounts: Accounts, user: string, permission: TopicPermission): Promise<void> {
  const isOther = ({ vhost, exchange }: TopicPermission): boolean =>
    vhost !== permission.vhost || exchange !== permission.exchange;
  return accounts.change(user, (account) => ({
    topicPermissions: [...account.topicPermissions.filter(isOther), permission],
  }));
}

async function permissions(call: Call): Promise<object[]> {
  const { accounts, users, isInScope } = await scopeOf(call);
  return (await accounts.permissionsOf(users)).filter(isInScope);
}

async function topicPermissions(call: Call): Promise<Json[]> {
  const { users, isInScope } = await scopeOf(call);
  return users.flatMap(({ name, topicPermissions: all }) =>
    all.filter(isInScope).map((each) => ({ user: name, ...each })),
  );
}

interface Scope {
  readonly accounts: Accounts;
  readonly users: readonly User[];
  isInScope(permission: { readonly vhost: string }): boolean;
}

/** The user and vhost that the path names, or all of them. */
async function scopeOf(call: Call): Promise<Scope> {
  const accounts = accountsFor(call, 'list permissions');
  const { user } = call.request.params;
  const hosts = new Set(call.hosts.map(({ name }) => name));
  const users = user === undefined ? await accounts.list() : [await accounts.get(user)];
  return { accounts, users, isInScope: ({ vhost }) => hosts.has(vhost) };
}

/** @throws `ifMissing`, or else NOT_FOUND */
async function target(call: Call, ifMissing?: Error): Promise<{ accounts: Accounts; user: User; vhost: string }> {
  const accounts = accountsFor(call, `change the permissions of ${call.param('user')}`);
  const user = await accounts.find(call.param('user'));
  const host = call.topology.catalog.host(call.param('vhost'));
  if (ifMissing !== undefined && (user === undefined || host === undefined)) throw ifMissing;
  return { accounts, user: requireFound(user), vhost: requireFound(host).name };
}
