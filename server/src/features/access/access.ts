import { Access, rulesOf } from '@robustmq/broker-common';
import type { Authorizer, Clock, Logger, Random } from '@robustmq/core';
import type { Config } from '@robustmq/core/config';
import type { Problem } from '../../node/readiness.ts';
import { AdminBypass } from './admin-bypass.ts';
import type { AuditLog } from './audit-log.ts';
import { adminPasswordOf } from './first-admin.ts';

/**
 * Builds access control from the settings. The cluster's users and rules are loaded later by `open`.
 * @throws TOKEN_KEYS_INVALID
 */
export async function accessOf(
  config: Config,
  world: {
    readonly clock: Clock;
    readonly random: Random;
    readonly logger: Logger;
    readonly audit: AuditLog | undefined;
  },
): Promise<{ readonly access: Access; readonly warnings: () => readonly Problem[] }> {
  const { rules, tokens, hook, auditFile: _, adminPassword: _written, ...settings } = config.access;
  const adminPassword = adminPasswordOf(config);
  const { audit, ...rest } = world;
  // imported lazily, since few nodes need them
  const byToken = tokens && (await (await import('./tokens.ts')).openTokens(tokens, world.logger, world.clock));
  const byHook = hook && new (await import('./http-hook.ts')).HttpHook(hook, { ...rest, bypass: () => bypass });
  const access: Access = new Access(
    {
      ...rest,
      ...(audit && { audit: (event) => audit.record(event), auditSynced: () => audit.synced() }),
      settings: { ...settings, ...(adminPassword && { adminPassword }), rules: rules.flatMap(rulesOf) },
    },
    [byToken, byHook].filter((external) => external !== undefined),
  );
  const bypass: AdminBypass = new AdminBypass(access, rest);
  return { access, warnings: () => [...(byHook?.warnings() ?? []), ...(audit?.warnings() ?? [])] };
}

/** An authorizer that does not audit its permission checks, for callers that report each change after making it. */
export function reportingAuthorizer(access: Access): Authorizer {
  return {
    authorize: (principal, operation, resource) => access.check(principal, operation, resource),
    wouldAllow: (principal, operation, resource) => access.wouldAllow(principal, operation, resource),
    auditSynced: () => access.auditSynced(),
    changed: (principal, operation, resource, about) => access.changed(principal, operation, resource, about),
  };
}
