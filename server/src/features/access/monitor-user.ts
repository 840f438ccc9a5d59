/** The user that `access.monitorPassword` defines for Prometheus and lag monitors. */
import type { Access } from '@robustmq/broker-common/internal/access';
import type { AccessRule, Logger } from '@robustmq/core';
import type { AccessValues } from '@robustmq/core/internal/settings';

/** A plain `monitor` could be an existing user, whose password and role the setting would replace. */
export const MONITOR_USER = 'robust-monitor';

const ALLOW = { effect: 'allow', user: MONITOR_USER, host: '*' } as const;
const RULES: readonly AccessRule[] = [
  { ...ALLOW, operation: 'describe', resource: 'cluster', name: '' },
  { ...ALLOW, operation: 'describe', resource: 'group', name: '*' },
  { ...ALLOW, operation: 'describe', resource: 'topic', name: '*' },
  { ...ALLOW, operation: 'describe-configs', resource: 'topic', name: '*' },
  // Burrow follows commits in this view, which shows only what `describe` already allows
  { ...ALLOW, operation: 'read', resource: 'topic', name: '__consumer_offsets' },
];

/** The rules are not stored, so removing the setting takes the user's rights away. */
export function monitorRules({ monitorPassword }: AccessValues): readonly AccessRule[] {
  return monitorPassword === undefined ? [] : RULES;
}

/** Creates the user, or restores its role and password. */
export async function setMonitorUser(
  access: Access,
  { monitorPassword: password }: AccessValues,
  logger: Logger,
): Promise<void> {
  if (password === undefined) return;
  const hasRole = (await access.readUser(MONITOR_USER))?.role === 'none';
  if (hasRole && (await access.passwords.verify(MONITOR_USER, password))) return;
  await access
    .setUser(MONITOR_USER, { role: 'none', password })
    .catch((err: unknown) => logger.error({ err }, 'access.monitorPassword could not be stored; reload to try again'));
}
