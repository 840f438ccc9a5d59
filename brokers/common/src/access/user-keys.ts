import type { ScramKeys, ScramMechanism } from '@robustmq/core';
import type { UserRow } from './rows.ts';
import { fits, scramKeys } from './scram.ts';

type UserKeys = UserRow['keys'];

const MECHANISMS: readonly ScramMechanism[] = ['SCRAM-SHA-256', 'SCRAM-SHA-512'];

/** Keeps current keys that match the password, so that setting the same password again disconnects nobody. */
export async function keysOfPassword(password: string, current: UserKeys = {}): Promise<UserKeys> {
  const keys: Partial<Record<ScramMechanism, ScramKeys>> = {};
  for (const mechanism of MECHANISMS) {
    const known = current[mechanism];
    const isSame = known !== undefined && (await fits(mechanism, known, password));
    keys[mechanism] = isSame ? known : await scramKeys(mechanism, password);
  }
  return keys;
}

/**
 * Whether every earlier key is still current, which means that the password is unchanged. Adding a mechanism does not
 * count as a change; replacing or removing one does.
 */
export function hasAllKeys(current: UserKeys, earlier: UserKeys): boolean {
  return MECHANISMS.every((mechanism) => {
    const [now, then] = [current[mechanism], earlier[mechanism]];
    return then === undefined || (now !== undefined && Buffer.compare(now.storedKey, then.storedKey) === 0);
  });
}
