import { ROLES, RobustError } from '@robustmq/core/internal/cli';
import { AdminClient } from '../../../cli/admin-client.ts';
import { ADMIN_FLAG, type Call, type Command, type Flag, JSON_FLAG, printResult } from '../../../cli/command.ts';
import { usage } from '../../../cli/parse.ts';
import { readInput } from '../../../cli/read-input.ts';
import { printable, table } from '../../../cli/table.ts';
import { USERS, type UserJson } from '../access-json.ts';

interface NewUser {
  readonly name: string;
  readonly role: string;
  readonly password: string;
}

const SET_FLAGS: Readonly<Record<string, Flag>> = {
  role: {
    value: 'ROLE',
    help: 'admin: everything; write: read and write all topics; read: read all topics; none (the default for a new user): only what rules allow',
  },
  'password-file': { value: 'FILE', help: 'Read the password from the first line of FILE; - for standard input' },
};

export const userLs: Command = {
  name: 'user ls',
  summary: 'List users and their roles',
  flags: { ...ADMIN_FLAG, json: JSON_FLAG },
  async run(call) {
    const { users } = await new AdminClient(call).get<{ users: UserJson[] }>(USERS);
    return printResult(call, users, () =>
      users.length > 0
        ? table(
            ['USER', 'ROLE', 'PASSWORD'],
            users.map((user) => [printable(user.name), user.role, passwordCell(user)]),
          )
        : 'No users yet. Create the first one with: robust-server user add admin --role admin\n',
    );
  },
};

export const userAdd: Command = {
  name: 'user add',
  summary: 'Create a user for all protocols; without --password-file a password is generated and shown once',
  operands: 'USER',
  flags: { ...ADMIN_FLAG, ...SET_FLAGS, json: JSON_FLAG },
  async run(call) {
    const given = await givenPassword(call, userAdd);
    // imported lazily, since the package is large
    const { newPassword } = await import('@robustmq/broker-common/internal/access');
    const user = {
      name: call.operands[0] ?? '',
      role: roleIn(call, userAdd) ?? 'none',
      password: given ?? newPassword(),
    };
    const admin = await addUser(call, user, newPassword);
    const shown = { name: user.name, role: user.role, ...(given === undefined && { password: user.password }) };
    return printResult(call, { ...shown, ...(admin && { admin }) }, () =>
      [
        `User ${printable(user.name)} (${user.role}) ${given === undefined ? `has the password ${user.password}` : 'created.'}\n`,
        admin && adminText(admin),
      ].join(''),
    );
  },
};

export const userAlter: Command = {
  name: 'user alter',
  summary: 'Change the role or password of a user',
  operands: 'USER',
  flags: { ...ADMIN_FLAG, ...SET_FLAGS, json: JSON_FLAG },
  async run(call) {
    const [password, role] = [await givenPassword(call, userAlter), roleIn(call, userAlter)];
    if (password === undefined && role === undefined)
      throw usage(userAlter, 'user alter needs --role ROLE or --password-file FILE');
    const change = { exists: true, ...(role && { role }), ...(password && { password }) };
    await new AdminClient(call).json('PUT', userPath(call.operands[0]), change);
    return printResult(
      call,
      { altered: call.operands[0] },
      () => `User ${printable(call.operands[0] ?? '')} altered.\n`,
    );
  },
};

export const userDelete: Command = {
  name: 'user delete',
  summary: 'Delete a user and their access rules, and close their connections',
  operands: 'USER',
  flags: {
    ...ADMIN_FLAG,
    revoke: { help: 'Refuse every certificate, token and hook login with this name, which need not be a user' },
    json: JSON_FLAG,
  },
  async run(call) {
    await new AdminClient(call).json(
      'DELETE',
      userPath(call.operands[0]) + (call.flags.has('revoke') ? '?revoke=true' : ''),
    );
    return printResult(
      call,
      { deleted: call.operands[0] },
      () => `User ${printable(call.operands[0] ?? '')} deleted.\n`,
    );
  },
};

/**
 * The first user turns logins on. If it is no admin, the user `admin` is created before it.
 * @returns that admin
 */
async function addUser(call: Call, user: NewUser, newPassword: () => string): Promise<NewUser | undefined> {
  const put = ({ name, ...rest }: NewUser, env = call.io.env): Promise<unknown> =>
    new AdminClient({ ...call, io: { ...call.io, env } }).json('PUT', userPath(name), { ...rest, exists: false });
  try {
    await put(user);
    return undefined;
  } catch (error) {
    if (!(error instanceof RobustError) || error.code !== 'ADMIN_NEEDED' || user.name === 'admin') throw error;
  }
  const admin = { name: 'admin', role: 'admin', password: newPassword() };
  await put(admin);
  try {
    await put(user, { ...call.io.env, ROBUST_USER: admin.name, ROBUST_PASSWORD: admin.password });
  } catch (error) {
    call.io.error(adminText(admin));
    throw error;
  }
  return admin;
}

function adminText({ name, password }: NewUser): string {
  return `Clients must now log in, so the user ${name} was created too. Its password is shown only now:\n  export ROBUST_USER=${name} ROBUST_PASSWORD=${password}\n`;
}

function passwordCell({ hasPassword, importedHash }: UserJson): string {
  if (importedHash !== undefined) return `imported (${importedHash})`;
  return hasPassword ? 'yes' : 'no';
}

function userPath(name = ''): string {
  return `${USERS}/${encodeURIComponent(name)}`;
}

function roleIn({ flags }: Call, command: Command): string | undefined {
  const role = flags.get('role');
  if (role === undefined || (ROLES as readonly string[]).includes(role)) return role;
  throw usage(command, `--role can't be ${JSON.stringify(role)}: use one of ${ROLES.join(', ')}`);
}

async function givenPassword({ flags, io }: Call, command: Command): Promise<string | undefined> {
  const file = flags.get('password-file');
  if (file === undefined) return undefined;
  const { passwordIn } = await import('./password-file.ts');
  return passwordIn(command, await readInput(io, command, file));
}
