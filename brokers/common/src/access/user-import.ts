/** Decides what an import does with each user. */
import type { Role } from '@robustmq/core';
import { isSameHash, type PasswordHash, passwordHashProblem } from './password-hash.ts';
import type { UserRow } from './rows.ts';
import { isUnexpandedPassword, UNEXPANDED_PASSWORD } from './unexpanded-password.ts';
import { hasPassword, isPasswordOf, keysOfPassword } from './user-keys.ts';
import { isUserName, USER_NAME_HINT } from './user-name.ts';

/** A user of another broker. It has a password, a hash, or neither. */
export interface ImportedUser {
  readonly name: string;
  readonly role: Role;
  readonly password?: string;
  readonly passwordHash?: PasswordHash;
  readonly attributes?: UserRow['attributes'];
}

export interface ImportOptions {
  /** Also replaces users that differ, except admins, and creates users that were deleted. */
  readonly overwrite?: boolean;
  /** Lets an MQTT-only rule replace a stored rule that is the same without that limit. */
  readonly narrow?: boolean;
  /** Reports the outcomes and changes nothing. */
  readonly validateOnly?: boolean;
}

export type UserImportResult =
  | { readonly outcome: 'created' | 'replaced' | 'unchanged' }
  | {
      readonly outcome: 'skipped';
      readonly cause: 'invalid' | 'exists' | 'admin' | 'deleted';
      readonly message: string;
    };

export async function planUserImport(
  user: ImportedUser,
  current: UserRow | 'deleted' | undefined,
  { overwrite = false }: ImportOptions,
): Promise<UserImportResult> {
  const problem = problemOf(user);
  if (problem !== undefined) return { outcome: 'skipped', cause: 'invalid', message: problem };
  if (current === undefined) return { outcome: 'created' };
  if (current === 'deleted')
    return overwrite ? { outcome: 'created' } : { outcome: 'skipped', cause: 'deleted', message: 'it was deleted' };
  if (current.role === user.role && (await hasSamePassword(user, current))) return { outcome: 'unchanged' };
  // many password files have a user named admin, and replacing ours could lock the operator out
  if (current.role === 'admin') return { outcome: 'skipped', cause: 'admin', message: 'an admin has this name' };
  if (overwrite) return { outcome: 'replaced' };
  const difference = current.role === user.role ? 'another password' : `the role ${current.role}`;
  return { outcome: 'skipped', cause: 'exists', message: `it already exists with ${difference}` };
}

export async function importedRow(user: ImportedUser, replaced: UserRow | undefined): Promise<UserRow> {
  const { role, password, passwordHash, attributes = replaced?.attributes } = user;
  const keys = password === undefined ? {} : await keysOfPassword(password);
  return { role, keys, ...(passwordHash && { passwordHash }), ...(attributes && { attributes }) };
}

function problemOf({ name, password, passwordHash }: ImportedUser): string | undefined {
  if (!isUserName(name)) return `the name is not valid. ${USER_NAME_HINT}`;
  if (isUnexpandedPassword(name, password ?? '')) return UNEXPANDED_PASSWORD;
  if (passwordHash === undefined) return undefined;
  return password === undefined ? passwordHashProblem(passwordHash) : 'it has both a password and a hash';
}

/** False also if a hash cannot be compared with what is stored. */
export async function hasSamePassword(
  { password, passwordHash }: { readonly password?: string; readonly passwordHash?: PasswordHash | null },
  current: UserRow,
): Promise<boolean> {
  if (password !== undefined) return isPasswordOf(current, password);
  return passwordHash ? isSameHash(passwordHash, current.passwordHash) : !hasPassword(current);
}
