/** Imports the users and permissions of a definitions file. An item that throws is reported as skipped. */
import { hasSamePassword, type UserRow } from '@robustmq/broker-common/internal/access';
import { AmqpError } from '../errors.ts';
import { Accounts, ADMIN_TAG } from './accounts.ts';
import { badRequest, type Call } from './call.ts';
import { type Json, parseName } from './json.ts';
import { replacing } from './not-replaced.ts';
import type { Overwritten } from './overwritten.ts';
import { Permissions } from './permission-changes.ts';
import { parsePattern, parsePermission, parseTopicPermission } from './permissions.ts';
import { RIGHTS } from './rights.ts';
import { parseUser, putUser } from './users.ts';

/** The empty pattern would still match the empty routing key. */
const NO_ROUTING_KEY = '[^\\s\\S]';

/** The user that a node creates at its first start. */
const FIRST_ADMIN = 'admin';

/** What the items of one import share. */
export interface AccessImport {
  readonly call: Call;
  readonly overwritten: Overwritten;
  /** The users and vhosts whose topic permission could not be stored. */
  readonly failed: Set<string>;
  /** The file's users that are someone else here. Nothing that the file says about them is imported. */
  readonly foreign: Set<string>;
  /** The users that have allow rules, which apply in all protocols. */
  readonly usersWithRules: ReadonlySet<string>;
}

type Skip = (reason: string) => void;

/** The first user ends anonymous access, and with it an anonymous import, half way through. */
export function checkCallerStaysAdmin(call: Call, users: readonly Json[]): void {
  if (users.every(({ name }) => name === 'guest') || !Accounts.areSupported(call)) return;
  if (new Accounts(call).access.store.awaitsFirstAdmin)
    throw badRequest(
      "nothing was imported: the file's users turn logins on. Run robust-server user add admin --role admin, and import as that user",
    );
}

/** The caller and the first admin keep their passwords and roles, so that a file never locks the operator out. */
export async function importUser(context: AccessImport, item: Json, skip: Skip): Promise<void> {
  const { call, overwritten } = context;
  checkWholeFile(call);
  const { name } = item;
  if (typeof name !== 'string') throw badRequest('a user needs a name');
  const accounts = new Accounts(call);
  const row = await accounts.access.readUser(name);
  const isKept = name === call.request.principal.name || (name === FIRST_ADMIN && row?.role === 'admin');
  const advice = `To change them, send PUT /api/users/${name}`;
  // a stored user would decide on the logins that a token, a certificate or the hook now admits
  if (isKept && row === undefined) throw badRequest(`the importing user keeps its login and role. ${advice}`);
  const conflict =
    isKept || call.request.query.overwrite === 'true' ? undefined : await conflictOf(context, name, item, row);
  if (conflict !== undefined) {
    context.foreign.add(name);
    throw badRequest(
      `${conflict}. Rename it in the file, or import it anyway with POST /api/definitions?overwrite=true`,
    );
  }
  // every export of RabbitMQ has a guest, who is never imported
  await replacing(name !== 'guest' && row !== undefined && !isKept, async () => {
    const parsed = parseUser(name, item);
    const hasOtherPassword = row !== undefined && !parsed.exists && !(await hasSamePassword(parsed, row));
    const isAdmin = row?.role === 'admin';
    const keptTags = [...(isAdmin ? [ADMIN_TAG] : []), ...parsed.tags.filter((tag) => tag !== ADMIN_TAG)];
    const user = isKept ? { tags: keptTags, exists: true } : parsed;
    // a name that logs in with a certificate or a token has permissions without a stored user
    const [granted] = row === undefined ? await new Permissions(call).list(name) : [];
    const { before, change } = await putUser(accounts, name, user);
    if (before === undefined) overwritten.newUsers.set(name, (granted?.permissions.length ?? 0) > 0);
    const replaced = hasOtherPassword && !isKept ? overwritten.password(name) : '';
    const tags = { user: name, right: 'tags', from: before?.tags.join() ?? '', to: user.tags.join() } as const;
    call.changed(`import the user ${change}${replaced}${overwritten.rights([tags])}`);
    if (isKept && (hasOtherPassword || isAdmin !== parsed.tags.includes(ADMIN_TAG)))
      skip(`imported, but it keeps its password and role. ${advice}`);
  });
}

/** Why importing the user would affect more than AMQP, if it would. */
async function conflictOf(
  { call, usersWithRules }: AccessImport,
  name: string,
  item: Json,
  row: UserRow | undefined,
): Promise<string | undefined> {
  if (name === 'guest') return undefined;
  if (row === undefined) return new Accounts(call).access.store.isRevoked(name) ? 'this name was revoked' : undefined;
  const isFromManagementApi = row.attributes?.amqp !== undefined;
  if (isFromManagementApi && (row.role === 'none' || row.role === 'admin') && !usersWithRules.has(name))
    return undefined;
  const parsed = await replacing(true, async () => parseUser(name, item));
  const isSame =
    (parsed.exists === true || (await hasSamePassword(parsed, row))) &&
    parsed.tags.includes(ADMIN_TAG) === (row.role === 'admin');
  return isSame ? undefined : 'a user of other protocols has this name, and would get a new password or role';
}

/** Import these before the permissions, which would otherwise allow all routing keys for a moment. */
export async function importTopicPermission(
  { call, overwritten, failed }: AccessImport,
  item: Json,
  skip: Skip,
): Promise<void> {
  const { permissions, user, vhost } = await targetOf(call, item);
  const problems: string[] = [];
  const permission = parseTopicPermission(
    vhost,
    item,
    (value, right) =>
      orReport(
        () => parsePattern(value, right),
        (reason) => problems.push(reason),
      ) ?? NO_ROUTING_KEY,
  );
  const [row] = await permissions.list(user);
  const stored = row?.topicPermissions.find((each) => each.vhost === vhost && each.exchange === permission.exchange);
  if (stored?.write !== permission.write || stored.read !== permission.read) {
    const isReplacing = row?.permissions.some((each) => each.vhost === vhost) === true;
    await replacing(isReplacing, () => permissions.setTopic(user, permission)).catch((error: unknown) => {
      failed.add(JSON.stringify([user, vhost]));
      throw error;
    });
    // without a topic permission, all routing keys are allowed
    const changes = (['write', 'read'] as const).map((right) => ({
      user,
      vhost,
      exchange: permission.exchange,
      right,
      from: stored?.[right] ?? '.*',
      to: permission[right],
    }));
    call.changed(
      `import the topic permission ${JSON.stringify({ user, ...permission })}${overwritten.rights(changes)}`,
    );
  }
  await permissions.translated.reportDenials(user, permission, (reason) => skip(`imported, but ${reason}`));
  if (problems.length > 0) throw badRequest(`${problems.join('; ')}. Such a pattern allows no routing key`);
}

/** Calls `skip` for each pattern that cannot be applied, which then allows nothing. */
export async function importPermission(
  { call, overwritten, failed }: AccessImport,
  item: Json,
  skip: Skip,
): Promise<void> {
  const { permissions, user, vhost } = await targetOf(call, item, skip);
  if (failed.has(JSON.stringify([user, vhost])))
    throw badRequest('a topic permission that restricts this permission was not imported');
  const permission = parsePermission(
    vhost,
    item,
    (value, right) => orReport(() => parsePattern(value ?? '', right), skip) ?? '',
  );
  const stored = (await permissions.list(user))[0]?.permissions.find((each) => each.vhost === vhost);
  const isReplacing = stored !== undefined && RIGHTS.some((right) => stored[right] !== permission[right]);
  // a name without a stored user may log in with a certificate or a token, or be added later
  await replacing(isReplacing, () => permissions.set(user, permission));
  const changes = RIGHTS.map((right) => ({ user, vhost, right, from: stored?.[right] ?? '', to: permission[right] }));
  call.changed(`import the permissions ${JSON.stringify({ user, ...permission })}${overwritten.rights(changes)}`);
  await permissions.translated.reportLeftFor(user, vhost, permission, (reason) => skip(`imported, but ${reason}`));
}

function orReport<T>(parse: () => T, report: (reason: string) => void): T | undefined {
  try {
    return parse();
  } catch (error) {
    if (!(error instanceof AmqpError)) throw error;
    return void report(error.message);
  }
}

/** @param reportRules is told of the access rules that a refused `guest` still has */
async function targetOf(
  call: Call,
  item: Json,
  reportRules?: Skip,
): Promise<{ permissions: Permissions; user: string; vhost: string }> {
  checkWholeFile(call);
  const [user, vhost] = [parseName(item.user, 'user'), parseName(item.vhost, 'vhost')];
  // in access rules, these two names match more than one user
  if (user === '*' || user === 'anonymous') throw badRequest('this user name is reserved');
  if (call.topology.catalog.host(vhost) === undefined) throw badRequest('its vhost is not imported');
  const permissions = new Permissions(call);
  const { accounts, translated } = permissions;
  if (user !== 'guest' || (await accounts.find(user)) !== undefined) return { permissions, user, vhost };
  if (reportRules !== undefined) await translated.reportLeftFor(user, vhost, undefined, reportRules);
  throw badRequest('guest is not imported, and a later user of that name would inherit this: add the user first');
}

function checkWholeFile({ request }: Call): void {
  if (request.params.vhost !== undefined) throw badRequest('an import into one vhost takes no users or permissions');
}
