/** Imports the users and permissions of a definitions file. An item that throws is reported as skipped. */
import type { AccessRule } from '@robustmq/core';
import { AmqpError } from '../errors.ts';
import { Accounts, ADMIN_TAG, attributesWith, checkRoleAllows } from './accounts.ts';
import { badRequest, type Call } from './call.ts';
import { type Json, parseName } from './json.ts';
import { RIGHTS } from './permission-rules.ts';
import {
  NO_ROUTING_KEY_RULES,
  parsePatterns,
  parseTopicPermission,
  restrictedRights,
  setTopicPermission,
} from './permissions.ts';
import { parseUser } from './users.ts';

export async function importUser(call: Call, item: Json): Promise<void> {
  checkWholeFile(call);
  const { name } = item;
  if (typeof name !== 'string') throw badRequest('a user needs a name');
  const { tags, ...credentials } = parseUser(name, item);
  const role = tags.includes(ADMIN_TAG) ? 'admin' : 'none';
  const { access } = new Accounts(call);
  const [result] = await access.importUsers([{ name, role, ...credentials, attributes: attributesWith(tags) }]);
  if (result?.outcome === 'skipped') throw badRequest(result.message);
  if (result?.outcome === 'created') call.changed(`import the user ${JSON.stringify({ name, role, tags })}`);
}

/** Import these before the permissions, which would otherwise allow all routing keys for a moment. */
export async function importTopicPermission(call: Call, item: Json): Promise<void> {
  const { accounts, user, vhost } = targetOf(call, item);
  const permission = parseTopicPermission(vhost, item);
  const restricted = restrictedRights(permission);
  if (restricted.length === 0) {
    const stored = (await accounts.find(user))?.topicPermissions;
    if (stored === undefined || stored.some((each) => each.vhost === vhost && each.exchange === permission.exchange))
      return;
    await setTopicPermission(accounts, user, permission);
    return call.changed(`import the topic permission ${JSON.stringify({ user, ...permission })}`);
  }
  if ((await accounts.find(user))?.role === 'admin') throw badRequest('an administrator cannot be restricted');
  const name = call.topology.store.topicOf(vhost, permission.exchange);
  const rules = restricted.map(
    (operation): AccessRule => ({ effect: 'deny', user, host: '*', operation, resource: 'topic', name }),
  );
  await accounts.addRules(rules);
  for (const rule of rules) call.changed(`import the rule ${JSON.stringify(rule)}`);
  throw badRequest(
    `${NO_ROUTING_KEY_RULES}. Until you delete its deny rules, the user may not ${restricted.join(' or ')} ${name}`,
  );
}

/** Imports the rights that can be expressed as rules, and calls `skip` for each of the others. */
export async function importPermission(call: Call, item: Json, skip: (reason: string) => void): Promise<void> {
  const { accounts, user: name, vhost } = targetOf(call, item);
  const permission = { vhost, ...parsePatterns({ configure: '', write: '', read: '', ...item }) };
  const user = await accounts.find(name);
  if (user !== undefined) checkRoleAllows(name, user.role, permission);
  for (const right of RIGHTS)
    try {
      accounts.rulesOf(name, permission, [right]);
    } catch (error) {
      if (!(error instanceof AmqpError)) throw error;
      skip(`${right}: ${error.message}`);
      permission[right] = '';
    }
  const stored = user?.permissions.find((each) => each.vhost === vhost);
  if (stored !== undefined && RIGHTS.some((right) => stored[right] !== permission[right]))
    throw badRequest('the user already has other permissions in this vhost');
  // a name without a stored user may log in with a certificate or a token, or be added later
  await (user === undefined
    ? accounts.addRules(accounts.rulesOf(name, permission))
    : accounts.setPermission(user, vhost, permission));
  call.changed(`import the permissions ${JSON.stringify({ user: name, ...permission })}`);
}

function targetOf(call: Call, item: Json): { accounts: Accounts; user: string; vhost: string } {
  checkWholeFile(call);
  const [user, vhost] = [parseName(item['user'], 'user'), parseName(item['vhost'], 'vhost')];
  // in access rules, these two names match more than one user
  if (user === '*' || user === 'anonymous') throw badRequest('this user name is reserved');
  if (call.topology.catalog.host(vhost) === undefined) throw badRequest('its vhost is not imported');
  return { accounts: new Accounts(call), user, vhost };
}

function checkWholeFile({ request }: Call): void {
  if (request.params['vhost'] !== undefined) throw badRequest('an import into one vhost takes no users or permissions');
}
