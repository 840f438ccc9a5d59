import type { PasswordHash, UserChange } from '@robustmq/broker-common/internal/access';
import { checkRoleAllows } from '../stored/translated-permissions.ts';
import { Accounts, ADMIN_TAG, type User } from './accounts.ts';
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
import { type Json, parseObject, parseTags } from './json.ts';
import { listing } from './listing.ts';

const ALGORITHMS = [
  ['rabbit_password_hashing_sha256', 'sha256-salt-password'],
  ['rabbit_password_hashing_sha512', 'sha512-salt-password'],
  ['rabbit_password_hashing_md5', 'md5-salt-password'],
] as const;
/** Stands for the current password, which no API reveals. It is valid base64, and too short for a hash. */
const REDACTED = 'redacted';
const SALT_BYTES = 4;
const MAX_PASSWORD_LENGTH = 1024;

export const userEndpoints: readonly Endpoint[] = [
  endpoint('GET whoami', 'The authenticated user', async (call) => {
    const { name } = call.request.principal;
    const user = Accounts.areSupported(call) ? await new Accounts(call).find(name) : undefined;
    return ok({ name, tags: user?.tags.length ? user.tags : [call.may('alter') ? ADMIN_TAG : 'management'] });
  }),
  endpoint('GET users', 'Users and their tags', async (call) =>
    listing(call, await accountsFor(call, 'list users').list(), userToJson),
  ),
  endpoint('GET users/{user}', 'One user', async (call) =>
    ok(userToJson(await accountsFor(call, 'list users').get(call.param('user')))),
  ),
  endpoint(
    'PUT users/{user}',
    'Creates a user, or replaces its tags and its password or password_hash',
    async (call) => {
      const name = call.param('user');
      const accounts = accountsFor(call, `set the user ${name}`);
      const body = parseObject(call.request.body);
      if (body.tags === undefined) throw badRequest('tags is required, and may be empty');
      const { before, change } = await putUser(accounts, name, parseUser(name, body));
      call.changed(`set the user ${change}`);
      return createdOrNoContent(before === undefined);
    },
  ),
  endpoint('DELETE users/{user}', 'Deletes a user with its permissions and access rules', async (call) => {
    const about = `delete the user ${call.param('user')}`;
    const accounts = accountsFor(call, about);
    const { name } = await accounts.get(call.param('user'));
    requireFound((await accounts.access.deleteUser(name)) || undefined);
    call.changed(about);
    return NO_CONTENT;
  }),
];

/** As in the Admin API, both reading and changing users and rules need `alter` on the cluster. */
export function accountsFor(call: Call, about: string): Accounts {
  call.allow('alter', about);
  return new Accounts(call);
}

/** @returns the user as it was, and the change as the audit log shows it */
export async function putUser(
  accounts: Accounts,
  name: string,
  { tags, ...credentials }: ParsedUser,
): Promise<{ readonly before: User | undefined; readonly change: string }> {
  const before = await accounts.find(name);
  if (before === undefined && credentials.exists === true)
    throw badRequest(`the password_hash '${REDACTED}' keeps the password of an existing user: send a password`);
  // tags do not affect the roles read and write, which only the Admin API assigns
  const role = tags.includes(ADMIN_TAG)
    ? 'admin'
    : before === undefined || before.role === 'admin'
      ? 'none'
      : before.role;
  if (role !== before?.role) for (const patterns of before?.permissions ?? []) checkRoleAllows(name, role, patterns);
  await accounts.change(name, () => ({ tags }), { role, ...credentials });
  return { before, change: JSON.stringify({ name, role, tags }) };
}

interface ParsedUser extends Pick<UserChange, 'password' | 'passwordHash' | 'exists'> {
  readonly tags: readonly string[];
}

export function parseUser(name: string, json: Json): ParsedUser {
  if (name === 'guest')
    throw badRequest(
      'RabbitMQ admits guest only from its own machine, which would not apply here: use another name, or robust-server user add',
    );
  const tags = parseTags(json.tags ?? []);
  const [password, hash] = [json.password ?? '', json.password_hash ?? ''];
  if (typeof password !== 'string' || password.length > MAX_PASSWORD_LENGTH)
    throw badRequest(`password must be a string of up to ${MAX_PASSWORD_LENGTH} characters`);
  if (hash === REDACTED) return password === '' ? { tags, exists: true } : { tags, password };
  if (hash === '') return password === '' ? { tags, passwordHash: null } : { tags, password };
  if (password !== '') throw badRequest('send either password or password_hash');
  return { tags, passwordHash: parseHash(hash, json.hashing_algorithm ?? ALGORITHMS[0][0]) };
}

/** RabbitMQ's hash is the salt followed by the digest, in base64. */
function parseHash(text: unknown, algorithmName: unknown): PasswordHash {
  const algorithm = ALGORITHMS.find(([name]) => name === algorithmName)?.[1];
  if (algorithm === undefined)
    throw badRequest(`hashing_algorithm must be one of ${ALGORITHMS.map(([name]) => name).join(', ')}`);
  if (typeof text !== 'string' || !/^[A-Za-z0-9+/]{1,200}={0,2}$/.test(text))
    throw badRequest('password_hash must be in base64');
  const bytes = Buffer.from(text, 'base64');
  return { algorithm, salt: bytes.toString('base64', 0, SALT_BYTES), hash: bytes.toString('base64', SALT_BYTES) };
}

function userToJson({ name, tags, limits, passwordHash, hasPassword }: User): Json {
  const algorithm = ALGORITHMS.find(([, ours]) => ours === passwordHash?.algorithm)?.[0];
  return {
    name,
    tags,
    limits,
    password_hash: hasPassword ? REDACTED : '',
    ...(algorithm && { hashing_algorithm: algorithm }),
  };
}
