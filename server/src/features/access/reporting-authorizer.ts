import type { Access } from '@robustmq/broker-common/internal/access';
import type { Authorizer } from '@robustmq/core';

/** An authorizer that does not audit its permission checks, for callers that report each change after making it. */
export function reportingAuthorizer(access: Access): Authorizer {
  return {
    authorize: (principal, operation, resource) => access.check(principal, operation, resource),
    wouldAllow: (principal, operation, resource) => access.wouldAllow(principal, operation, resource),
    auditSynced: () => access.auditSynced(),
    changed: (principal, operation, resource, about) => access.changed(principal, operation, resource, about),
  };
}
