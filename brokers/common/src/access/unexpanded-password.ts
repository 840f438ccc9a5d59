import { hasReference, isReference } from '@robustmq/core/internal';

export const UNEXPANDED_PASSWORD = 'the password is an unexpanded reference to a variable';

/**
 * Only the password of `admin` can come from the configuration, where a reference may be part of a longer text.
 * `adminPassword` has passed the configuration's own check, so any such text in it is intended.
 */
export function isUnexpandedPassword(user: string, password: string, adminPassword?: string): boolean {
  return user === 'admin' ? password !== adminPassword && hasReference(password) : isReference(password);
}
