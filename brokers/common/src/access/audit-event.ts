import type { Operation, Principal, Resource } from '@robustmq/core';

/** An entry of the audit log. */
export interface AuditEvent {
  readonly event: Operation | 'login';
  readonly allowed: boolean;
  readonly user?: string;
  readonly host?: string;
  readonly clientId?: string;
  readonly protocol?: string;
  readonly resource?: Resource['type'];
  readonly name?: string;
  /** A description of the change, or of the cluster operation that was refused. */
  readonly about?: string;
}

const MAX_ABOUT_LENGTH = 1000;

export function auditEventOf(
  { name: user, host, clientId }: Principal,
  event: Operation,
  resource: Resource,
  allowed: boolean,
  about: string | undefined = resource.type === 'cluster' ? resource.about : undefined,
): AuditEvent {
  return {
    event,
    allowed,
    user,
    ...(host !== undefined && { host }),
    ...(clientId !== undefined && { clientId }),
    resource: resource.type,
    ...(resource.type !== 'cluster' && { name: resource.name }),
    ...(about && { about: about.slice(0, MAX_ABOUT_LENGTH) }),
  };
}
