/** Users' permissions in virtual hosts, and their topic permissions. */
import { compilePermission, type HostPermission, type TopicPermission } from '@robustmq/broker-common/internal/access';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { Accounts } from './accounts.ts';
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
import { Permissions } from './permission-changes.ts';

const ONE = '{vhost}/{user}';
const MAX_PATTERN_LENGTH = 2000;

export const permissionEndpoints: readonly Endpoint[] = [
  ...['', 'vhosts/{vhost}/', 'users/{user}/'].flatMap((scope) => [
    endpoint(`GET ${scope}permissions`, 'Permissions', async (call) => ok((await list(call)).permissions)),
    endpoint(`GET ${scope}topic-permissions`, 'Topic permissions', async (call) =>
      ok((await list(call)).topic_permissions),
    ),
  ]),
  endpoint(`GET permissions/${ONE}`, "A user's permissions in a virtual host", async (call) =>
    ok(requireFound((await list(call)).permissions[0])),
  ),
  endpoint(`PUT permissions/${ONE}`, "Replaces a user's permissions in a virtual host", async (call) => {
    const { permissions, user, vhost } = await existingTarget(call);
    const permission = parsePermission(vhost, parseObject(call.request.body));
    const isNew = (await list(call)).permissions.length === 0;
    await permissions.set(user, permission);
    call.changed(`set the permissions ${JSON.stringify({ user, ...permission })}`);
    return createdOrNoContent(isNew);
  }),
  endpoint(`DELETE permissions/${ONE}`, "Removes a user's permissions in a virtual host", async (call) => {
    const { permissions, user, vhost } = target(call);
    requireFound((await permissions.remove(user, vhost)) || undefined);
    call.changed(`clear the permissions ${JSON.stringify({ user, vhost })}`);
    return NO_CONTENT;
  }),
  endpoint(`GET topic-permissions/${ONE}`, "A user's topic permissions in a virtual host", async (call) => {
    const found = (await list(call)).topic_permissions;
    return ok(requireFound(found.length === 0 ? undefined : found));
  }),
  endpoint(`PUT topic-permissions/${ONE}`, "Restricts a user's routing keys on a topic exchange", async (call) => {
    const { permissions, user, vhost } = await existingTarget(call);
    const permission = parseTopicPermission(vhost, parseObject(call.request.body));
    const isNew = (await list(call)).topic_permissions.length === 0;
    await permissions.setTopic(user, permission);
    call.changed(`set the topic permission ${JSON.stringify({ user, ...permission })}`);
    return createdOrNoContent(isNew);
  }),
  ...['', '/{exchange}'].map((one) =>
    endpoint(`DELETE topic-permissions/${ONE}${one}`, 'Removes topic permissions', async (call) => {
      const { permissions, user, vhost } = target(call);
      const { exchange } = call.request.params;
      requireFound((await permissions.removeTopic(user, vhost, exchange)) || undefined);
      call.changed(`clear the topic permissions ${JSON.stringify({ user, vhost, exchange })}`);
      return NO_CONTENT;
    }),
  ),
];

/** The permissions in a definitions file. As in RabbitMQ, the file of one vhost has none. */
export async function exportPermissions(call: Call): Promise<Json> {
  const isIncluded = call.request.params.vhost === undefined && call.may('alter') && Accounts.areSupported(call);
  return isIncluded ? await list(call) : {};
}

export function parsePermission(
  vhost: string,
  { configure, write, read }: Json,
  parse: typeof parsePattern = parsePattern,
): HostPermission {
  return { vhost, configure: parse(configure, 'configure'), write: parse(write, 'write'), read: parse(read, 'read') };
}

export function parseTopicPermission(
  vhost: string,
  { exchange, write, read }: Json,
  parse: typeof parsePattern = parsePattern,
): TopicPermission {
  return { vhost, exchange: parseName(exchange, 'exchange'), write: parse(write, 'write'), read: parse(read, 'read') };
}

export function parsePattern(value: unknown, right: string): string {
  if (typeof value !== 'string' || value.length > MAX_PATTERN_LENGTH)
    throw badRequest(`${right} must be a regular expression of up to ${MAX_PATTERN_LENGTH} characters`);
  try {
    compilePermission(value);
    return value;
  } catch (error) {
    throw badRequest(`${right}: ${errorMessage(error)}`);
  }
}

/** The permissions of the user and vhost that the path names, or of all of them. */
async function list(call: Call): Promise<{ permissions: Json[]; topic_permissions: Json[] }> {
  call.allow('alter', 'list permissions');
  const permissions = new Permissions(call);
  const { user: name } = call.request.params;
  const hosts = new Set(call.hosts.map((host) => host.name));
  const rows = await permissions.list(name);
  const inScope = (kind: 'permissions' | 'topicPermissions'): Json[] =>
    rows.flatMap((row) => row[kind].flatMap((each) => (hosts.has(each.vhost) ? { user: row.user, ...each } : [])));
  const found = { permissions: inScope('permissions'), topic_permissions: inScope('topicPermissions') };
  if (name !== undefined && Object.values(found).flat().length === 0) await permissions.accounts.get(name);
  return found;
}

interface Target {
  readonly permissions: Permissions;
  readonly user: string;
  readonly vhost: string;
}

function target(call: Call): Target {
  call.allow('alter', `change the permissions of ${call.param('user')}`);
  return { permissions: new Permissions(call), user: call.param('user'), vhost: call.param('vhost') };
}

async function existingTarget(call: Call): Promise<Target> {
  const found = target(call);
  const user = await found.permissions.accounts.find(found.user);
  if (user !== undefined && call.topology.catalog.host(found.vhost) !== undefined) return found;
  throw badRequest('the vhost or the user does not exist');
}
