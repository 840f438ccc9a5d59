import { type Principal, RobustError } from '@robustmq/core';

/**
 * Translates a topic name used by this principal's client to its name in the storage layer. There is only one tenant so
 * far, but every handler calls this, so that adding tenants changes only this file.
 */
export function topicInTenant(principal: Principal, name: string): string {
  if (principal.tenant !== DEFAULT_TENANT)
    throw new RobustError('TENANT_UNKNOWN', `there is no tenant ${principal.tenant}`, {
      hint: `Use the tenant ${DEFAULT_TENANT}`,
    });
  return name;
}

export const DEFAULT_TENANT = 'default';

export const ANONYMOUS: Principal = { name: 'anonymous', tenant: DEFAULT_TENANT };
