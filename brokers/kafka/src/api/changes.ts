import { autoCreateTopic, topicInTenant } from '@robustmq/broker-common/internal/topics';
import type { Operation, Resource, Topic } from '@robustmq/core';
import type { RequestContext } from './api.ts';

/** Writes the audit line of a change that an API has made. */
export function reportChange(
  context: RequestContext,
  operation: Operation,
  resource: Resource,
  api: string,
  details?: unknown,
): void {
  const about = details === undefined ? api : `${api} ${JSON.stringify(details)}`;
  context.services.authorizer.changed(context.principal, operation, resource, about);
  context.hasAuditLines = true;
}

/**
 * Auto-creates a topic that the client has referred to and is allowed to create.
 * @throws the same errors as `ensureTopic`
 */
export async function autoCreate(name: string, { services, principal }: RequestContext): Promise<Topic> {
  return await autoCreateTopic(services, principal, topicInTenant(principal, name));
}
