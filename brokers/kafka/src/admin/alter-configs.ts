import type { Topic } from '@robustmq/core';
import { type Api, defineApi } from '../api/api.ts';
import { alterConfigsSchema } from '../schema/alter-configs.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { alterResources } from './alter-resource.ts';
import { TOPIC_CONFIGS } from './topic-config-table.ts';
import type { ConfigChange } from './topic-configs.ts';

/**
 * The legacy, non-incremental API: every config that the request omits is reset to its default. The engine and the
 * protection are exceptions, so that clients unaware of those configs neither move a topic nor expose it.
 */
export const alterConfigs: Api = defineApi(alterConfigsSchema, ({ resources, validateOnly }, context) =>
  alterResources(
    resources.map((resource) => ({ ...resource, changes: (topic) => replacementChanges(resource.configs, topic) })),
    validateOnly,
    context,
  ),
);

function replacementChanges(
  configs: readonly ConfigChange[],
  topic: Topic | undefined,
): readonly ConfigChange[] | KafkaFailure {
  const empty = configs.find(({ value }) => value === null);
  if (empty !== undefined) return failure('INVALID_REQUEST', `${empty.name} has no value`);
  if (topic === undefined) return configs;
  const named = new Set(configs.map(({ name }) => name)).add('robustmq.engine').add('robustmq.protected');
  const others = TOPIC_CONFIGS.filter(({ name }) => !named.has(name));
  return [...others.map(({ name }) => ({ name, value: null })), ...configs];
}
