import type { Principal } from '@robustmq/core';

/**
 * A principal as plain JSON, stored with work that runs later with the user's rights at that time, such as a delayed
 * message.
 */
export type StoredPrincipal = Omit<Principal, 'until'>;

/** The result stays usable when the token expires or the password changes, but not when the user is deleted. */
export function storedPrincipal({ until: _, ...principal }: Principal): StoredPrincipal {
  return principal;
}
