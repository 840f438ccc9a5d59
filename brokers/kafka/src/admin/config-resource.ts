import type { Operation, Topic } from '@robustmq/core';
import type { RequestContext } from '../api/api.ts';
import { byName, isFailure, topicOrOffsetsFor } from '../api/partition.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';

/** Kafka's config resource type codes. */
export const RESOURCE_TYPES = { topic: 2, broker: 4, group: 32 } as const;

export interface ConfigResource {
  readonly resourceType: number;
  readonly resourceName: string;
}

/**
 * Authorizes `operation` and resolves the resource to its topic. `topic` is undefined for this broker or the
 * cluster-wide broker default.
 */
export function resourceFor(
  context: RequestContext,
  operation: Operation,
  { resourceType, resourceName }: ConfigResource,
): { readonly topic: Topic | undefined } | KafkaFailure {
  const { services, principal } = context;
  if (resourceType === RESOURCE_TYPES.topic) {
    if (resourceName === '' && operation === 'alter-configs')
      return failure('INVALID_REQUEST', 'configs cannot be altered for all topics at once');
    if (!TOPIC_NAME.test(resourceName))
      return failure('INVALID_TOPIC_EXCEPTION', `${JSON.stringify(resourceName)} is not a valid topic name`);
    const topic = topicOrOffsetsFor(context, operation, byName(resourceName));
    if (isFailure(topic)) return topic;
    return topic.internal && operation === 'alter-configs'
      ? failure('INVALID_TOPIC_EXCEPTION', `${resourceName} is an internal topic`)
      : { topic };
  }
  if (!services.authorizer.authorize(principal, operation, { type: 'cluster' }))
    return failure('CLUSTER_AUTHORIZATION_FAILED', `${principal.name} may not ${operation} the cluster`);
  if (resourceType !== RESOURCE_TYPES.broker)
    return failure('INVALID_REQUEST', `resource ${resourceName} of type ${resourceType} has no configs here`);
  const { id } = services.node;
  if (resourceName === '' || resourceName === String(id)) return { topic: undefined };
  return failure('INVALID_REQUEST', `the request is for broker ${resourceName}, but this is broker ${id}`);
}

/** Matches a valid topic name. Kafka and the storage layer use the same rule. */
const TOPIC_NAME = /^(?!\.{1,2}$)[A-Za-z0-9._-]{1,249}$/;
