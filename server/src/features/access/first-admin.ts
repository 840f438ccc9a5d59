import type { Access } from '@robustmq/broker-common';
import { newPassword, PasswordRevocations } from '@robustmq/broker-common/internal';
import type { Config } from '@robustmq/core/config';
import { servicesOf } from '@robustmq/core/internal';
import { failOn, unexpandedAdminPasswords, unexpandedSecretsIn } from '@robustmq/core/internal/config';
import type { Problem } from '../../node/readiness.ts';

const ADMIN_PASSWORD = ['access.adminPassword'];

/**
 * Creates the user `admin` at the first start that requires logins. With `access.adminPassword` it also restores that
 * user when no admin is left, or when its password was an unexpanded reference.
 * @returns the password, if it was generated
 * @throws ConfigError if the setting is needed, and is an unexpanded reference itself
 */
export async function makeFirstAdmin(access: Access, config: Config): Promise<string | undefined> {
  const { anonymous, adminPassword } = config.access;
  const revocations = revocationsOf(access);
  await revocations?.checkAdmin(unexpandedAdminPasswords(config));
  const isConfigured = adminPassword !== undefined;
  if (isConfigured && revocations?.isRevoked('admin')) {
    failOn(unexpandedSecretsIn(config, ADMIN_PASSWORD));
    await access.setUser('admin', { password: adminPassword });
  }
  const isFirst = anonymous !== 'admin' && access.users().next().done === true;
  if (!isFirst && !(isConfigured && lacksAdmin(access, config))) return undefined;
  failOn(unexpandedSecretsIn(config, ADMIN_PASSWORD));
  const password = adminPassword ?? newPassword();
  await access.setUser('admin', { role: 'admin', password });
  return adminPassword === undefined ? password : undefined;
}

/** `access.adminPassword`, unless it is an unexpanded reference. */
export function adminPasswordOf(config: Config): string | undefined {
  return unexpandedSecretsIn(config, ADMIN_PASSWORD).length > 0 ? undefined : config.access.adminPassword;
}

/** For `/readyz`. The users are searched again only after a change. */
export function watchAdmins(access: Access, config: Config): () => readonly Problem[] {
  let isLacking: boolean | undefined;
  access.onChange(() => {
    isLacking = undefined;
  });
  const detail =
    'no user has the role admin, or its password was revoked: restart a node with access.adminPassword set, which creates the user admin';
  return () => {
    isLacking ??= lacksAdmin(access, config);
    return isLacking ? [{ code: 'NO_ADMIN', where: 'access', detail }] : [];
  };
}

function lacksAdmin(access: Access, { access: { anonymous, external, tokens, hook } }: Config): boolean {
  // these can grant the admin role to clients that are not stored users
  if (anonymous === 'admin' || external === 'admin' || tokens !== undefined || hook !== undefined) return false;
  for (const { name, role } of access.users())
    if (role === 'admin' && !revocationsOf(access)?.isRevoked(name)) return false;
  return true;
}

function revocationsOf(access: Access): PasswordRevocations | undefined {
  return servicesOf(access).get(PasswordRevocations);
}
