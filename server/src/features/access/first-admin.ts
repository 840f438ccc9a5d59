import { type Access, isWorkingAdmin, newPassword } from '@robustmq/broker-common/internal/access';
import { RobustError } from '@robustmq/core';
import { type Config, type ConfigIssue, unexpandedAdminPasswords } from '@robustmq/core/internal/config';
import type { Problem } from '@robustmq/core/internal/runtime';
import { issueAt } from '../../node/issue-at.ts';
import { MONITOR_USER } from './monitor-user.ts';

/**
 * Gives `access.adminPassword` to the user `admin` if there is no admin, or if its password was an unexpanded
 * reference. An existing user of that name becomes an admin.
 */
export async function useAdminPassword(access: Access, config: Config): Promise<void> {
  const { adminPassword: password } = config.access;
  const { revocations } = access;
  await revocations.checkAdmin(unexpandedAdminPasswords(config));
  if (password === undefined) return;
  if (!hasAdmin(access)) await access.setUser('admin', { role: 'admin', password });
  else if (revocations.isRevoked('admin')) await access.setUser('admin', { password });
}

/**
 * Creates the user `admin` if logins are required and there is no admin. Call it when nothing else can fail, because
 * the password is shown only once.
 * @returns its password
 */
export async function generateAdmin(access: Access): Promise<string | undefined> {
  if (access.anonymous === 'admin' || hasAdmin(access)) return undefined;
  const password = newPassword();
  try {
    await access.setUser('admin', { role: 'admin', password, exists: false });
    return password;
  } catch (error) {
    // another node may have started at the same time; otherwise NO_ADMIN reports it
    if (error instanceof RobustError && error.code === 'USER_EXISTS') return undefined;
    throw error;
  }
}

/**
 * `access.adminPassword` does not replace a stored password, which `user alter` may have set.
 * @returns an issue if the setting has another password than the existing user `admin`
 */
export async function unusedAdminPassword(access: Access, config: Config): Promise<ConfigIssue[]> {
  const { adminPassword } = config.access;
  const user = await access.readUser('admin');
  if (adminPassword === undefined || user?.role !== 'admin' || access.revocations.isRevoked('admin')) return [];
  if (await access.passwords.verify('admin', adminPassword)) return [];
  const hint = 'To replace it, run: robust-server user alter admin --password-file FILE';
  return [issueAt(config, ['access', 'adminPassword'], 'the user admin exists, and has another password', hint)];
}

/** For `/readyz`. The users are searched again only after a change. */
export function watchAdmins(access: Access): () => readonly Problem[] {
  let isLacking: boolean | undefined;
  access.onChange(() => {
    isLacking = undefined;
  });
  const detail =
    'no user has the role admin and a password: restart a node with access.adminPassword set, which creates the user admin';
  return () => {
    isLacking ??= access.anonymous !== 'admin' && !hasAdmin(access);
    return isLacking ? [{ code: 'NO_ADMIN', where: 'access', detail }] : [];
  };
}

/** The monitoring user does not count, because `access.monitorPassword` takes its role away. */
function hasAdmin(access: Access): boolean {
  for (const { name, scram: keys, ...user } of access.users())
    if (name !== MONITOR_USER && isWorkingAdmin({ ...user, keys }) && !access.revocations.isRevoked(name)) return true;
  return false;
}
