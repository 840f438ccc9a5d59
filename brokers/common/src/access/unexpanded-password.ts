import { isReference } from '@robustmq/core/internal/settings';

export const UNEXPANDED_PASSWORD = 'the password is an unexpanded reference to a variable';

/** `adminPassword` has passed the configuration's own check, so any such text in it is intended. */
export function isUnexpandedPassword(user: string, password: string, adminPassword?: string): boolean {
  return isReference(password) && !(user === 'admin' && password === adminPassword);
}
