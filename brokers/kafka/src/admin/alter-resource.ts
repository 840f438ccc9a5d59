import { isDeepStrictEqual } from 'node:util';
import { withSharing } from '@robustmq/broker-common/internal/topics';
import type { Topic, TopicOverrides } from '@robustmq/core';
import { MAX_CONCURRENT_CHANGES, type RequestContext } from '../api/api.ts';
import { reportChange } from '../api/changes.ts';
import { type Outcome, outcomeOf } from '../api/outcome.ts';
import { isFailure } from '../api/partition.ts';
import { alterGroupConfigs } from '../share/group-configs.ts';
import { failure, failureOf, type KafkaFailure } from '../storage-errors.ts';
import { validateBrokerConfigs } from './broker-configs.ts';
import { type ConfigResource, RESOURCE_TYPES, resourceFor } from './config-resource.ts';
import { checkReplication } from './replication.ts';
import { type ConfigChange, overridesOf, withinBatchLimit } from './topic-configs.ts';

/** The requested changes to one resource. Their result may depend on the topic's current settings. */
export interface Alteration extends ConfigResource {
  readonly configs: readonly { readonly name: string }[];
  /** `topic` is undefined for a broker or a group. */
  changes(topic: Topic | undefined): readonly ConfigChange[] | KafkaFailure;
}

/**
 * Alters the configs of each resource. Either all changes to a resource are applied or none, independently of the other
 * resources.
 */
export async function alterResources(
  alterations: readonly Alteration[],
  validateOnly: boolean,
  context: RequestContext,
): Promise<{ responses: (ConfigResource & Outcome)[] }> {
  const keyOf = ({ resourceType, resourceName }: ConfigResource): string => `${resourceType} ${resourceName}`;
  const byResource = Map.groupBy(alterations, keyOf);
  const responses = await context.pace.map(
    alterations,
    async (alteration) => {
      const { resourceType, resourceName } = alteration;
      const isDuplicate = byResource.get(keyOf(alteration))?.length !== 1;
      const refused = isDuplicate
        ? failure('INVALID_REQUEST', 'the request names this resource more than once')
        : await alter(alteration, validateOnly, context);
      return { resourceType, resourceName, ...outcomeOf(refused, context) };
    },
    MAX_CONCURRENT_CHANGES,
  );
  return { responses };
}

async function alter(
  alteration: Alteration,
  validateOnly: boolean,
  context: RequestContext,
): Promise<KafkaFailure | undefined> {
  const { configs } = alteration;
  if (alteration.resourceType === RESOURCE_TYPES.group)
    return alterGroupConfigs(alteration.resourceName, alteration.changes(undefined), validateOnly, context);
  const found = resourceFor(context, 'alter-configs', alteration);
  if (isFailure(found)) return found;
  if (new Set(configs.map(({ name }) => name)).size < configs.length)
    return failure('INVALID_REQUEST', 'the request names a config more than once');
  const { topic } = found;
  const changes = alteration.changes(topic);
  if (isFailure(changes)) return changes;
  if (topic === undefined) return validateBrokerConfigs(changes, context);
  const requested = overridesOf(changes);
  if (isFailure(requested)) return requested;
  try {
    const { storage } = context.services;
    const validate = (some: TopicOverrides) => storage.alterTopic(topic.name, some, { validateOnly: true });
    const overrides = await withinBatchLimit(requested, validate, storage);
    const previewTopic = () => validate(overrides);
    const refused = await checkReplication({ replicationFactor: -1, configs: changes }, previewTopic, context);
    if (refused !== undefined) return refused;
    // tools repeat the values that they have read when they change another setting
    const { ms, bytes } = topic.settings.retention;
    const isRepeated =
      configs.some(({ name }) => !name.startsWith('retention.')) &&
      isDeepStrictEqual({ ms, bytes, ...overrides.retention }, { ms, bytes });
    await storage.alterTopic(topic.name, isRepeated ? overrides : withSharing(storage, topic.name, overrides), {
      validateOnly,
    });
    if (!validateOnly)
      reportChange(context, 'alter-configs', { type: 'topic', name: topic.name }, 'AlterConfigs', configs);
    return undefined;
  } catch (error) {
    return settingsFailure(error, context);
  }
}

/** Storage uses one error code for invalid names and invalid settings, while Kafka has two. */
export function settingsFailure(error: unknown, { logger }: RequestContext): KafkaFailure {
  const failed = failureOf(error, logger);
  const { error: name, message } = failed;
  return name === 'INVALID_TOPIC_EXCEPTION' || name === 'INVALID_REQUEST' ? failure('INVALID_CONFIG', message) : failed;
}
