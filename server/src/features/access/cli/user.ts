import { decodeText, ROLES } from '@robustmq/core/internal/cli';
import { AdminClient } from '../../../cli/admin-client.ts';
import { ADMIN_FLAG, type Call, type Command, type Flag, JSON_FLAG, printResult } from '../../../cli/command.ts';
import { usage } from '../../../cli/parse.ts';
import { readInput } from '../../../cli/read-input.ts';
import { printable, table } from '../../../cli/table.ts';
import { USERS, type UserJson } from '../access-json.ts';

const SET_FLAGS: Readonly<Record<string, Flag>> = {
  role: {
    value: 'ROLE',
    help: 'admin: everything; write: read and write all topics; read: read all topics; none: only what rules allow',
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
        : 'No users yet, so clients are not asked to log in. Create one with: robust-server user add USER\n',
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
    const password = given ?? (await import('@robustmq/broker-common')).newPassword();
    const role = roleIn(call, userAdd) ?? 'write';
    await new AdminClient(call).json('PUT', userPath(call), { role, password, exists: false });
    const name = printable(call.operands[0] ?? '');
    return printResult(call, { name, role, ...(given === undefined && { password }) }, () =>
      given === undefined
        ? `User ${name} (${role}) has the password ${password}\n`
        : `User ${name} (${role}) created.\n`,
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
    await new AdminClient(call).json('PUT', userPath(call), change);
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
    await new AdminClient(call).json('DELETE', userPath(call) + (call.flags.has('revoke') ? '?revoke=true' : ''));
    return printResult(
      call,
      { deleted: call.operands[0] },
      () => `User ${printable(call.operands[0] ?? '')} deleted.\n`,
    );
  },
};

function passwordCell({ hasPassword, importedHash }: UserJson): string {
  if (importedHash !== undefined) return `imported (${importedHash})`;
  return hasPassword ? 'yes' : 'no';
}

function userPath({ operands }: Call): string {
  return `${USERS}/${encodeURIComponent(operands[0] ?? '')}`;
}

function roleIn({ flags }: Call, command: Command): string | undefined {
  const role = flags.get('role');
  if (role === undefined || (ROLES as readonly string[]).includes(role)) return role;
  throw usage(command, `--role can't be ${JSON.stringify(role)}: use one of ${ROLES.join(', ')}`);
}

async function givenPassword({ flags, io }: Call, command: Command): Promise<string | undefined> {
  const file = flags.get('password-file');
  if (file === undefined) return undefined;
  return firstLine(await readInput(io, command, file));
}

function firstLine(bytes: Uint8Array): string {
  return decodeText(bytes).split(/\r?\n/, 1)[0] ?? '';
}
