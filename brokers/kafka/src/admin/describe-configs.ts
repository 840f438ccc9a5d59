import { type Api, defineApi, type RequestContext } from '../api/api.ts';
import { outcomeOf } from '../api/outcome.ts';
import { isFailure } from '../api/partition.ts';
import { ERRORS } from '../error-codes.ts';
import { describeConfigsSchema } from '../schema/describe-configs.ts';
import type { RequestOf } from '../schema/table.ts';
import { groupConfigs } from '../share/group-configs.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { brokerConfigs } from './broker-configs.ts';
import { RESOURCE_TYPES, resourceFor } from './config-resource.ts';
import { STATE_PREFIX, standbyConfigs, UNCOPIED_STATE, uncopiedStateConfigs } from './standby-configs.ts';
import { type ShownConfig, SOURCES, shownConfigs } from './topic-configs.ts';

type Request = RequestOf<typeof describeConfigsSchema>;
type Resource = Request['resources'][number];

/** Limited because the response for each resource takes several kilobytes. */
const MAX_RESOURCES = 20_000;
const TOO_MANY_RESOURCES = failure('INVALID_REQUEST', `a request can describe at most ${MAX_RESOURCES} resources`);

/** Returns the settings of topics, share groups and this broker under Kafka's config names. */
export const describeConfigs: Api = defineApi(describeConfigsSchema, async (request, context) => {
  return { results: await context.pace.map(request.resources, (resource) => describe(resource, request, context)) };
});

async function describe(resource: Resource, request: Request, context: RequestContext) {
  const { resourceType, resourceName, configurationKeys } = resource;
  const all = request.resources.length > MAX_RESOURCES ? TOO_MANY_RESOURCES : await configsOf(resource, context);
  if (typeof all !== 'function') return { resourceType, resourceName, ...outcomeOf(all, context), configs: [] };
  const wanted = configurationKeys === null || configurationKeys.length === 0 ? undefined : new Set(configurationKeys);
  return {
    resourceType,
    resourceName,
    errorCode: ERRORS.NONE,
    errorMessage: null,
    // built lazily during encoding, so the configs of thousands of topics are never in memory at once
    get configs() {
      return all()
        .filter(({ name }) => wanted?.has(name) ?? true)
        .map((config) => ({
          ...config,
          isDefault: config.configSource === SOURCES.default,
          documentation: request.includeDocumentation ? config.documentation : null,
          synonyms: request.includeSynonyms ? config.synonyms : [],
        }));
    },
  };
}

async function configsOf(
  resource: Resource,
  context: RequestContext,
): Promise<(() => readonly ShownConfig[]) | KafkaFailure> {
  if (resource.resourceType === RESOURCE_TYPES.group) {
    const configs = await groupConfigs(resource.resourceName, context);
    return isFailure(configs) ? configs : () => configs;
  }
  if (resource.resourceType === RESOURCE_TYPES.broker && resource.resourceName === UNCOPIED_STATE) {
    const configs = await uncopiedStateConfigs(context);
    return isFailure(configs) ? configs : () => configs;
  }
  if (resource.resourceType === RESOURCE_TYPES.broker && resource.resourceName.startsWith(STATE_PREFIX)) {
    // imported lazily, since only a promotion needs it
    const { topicStateConfigs } = await import('./topic-state-configs.ts');
    const internalTopic = resource.resourceName.slice(STATE_PREFIX.length);
    const configs = await topicStateConfigs(internalTopic, resource.configurationKeys ?? [], context);
    return isFailure(configs) ? configs : () => configs;
  }
  const found = resourceFor(context, 'describe-configs', resource);
  if (isFailure(found)) return found;
  const { topic } = found;
  if (topic !== undefined)
    return () => [
      ...shownConfigs(topic, context.services.storage.topicDefaults.settings),
      ...standbyConfigs(topic, context),
    ];
  // an empty name requests the dynamic cluster-wide broker configs, and there are none
  return () => (resource.resourceName === '' ? [] : brokerConfigs(context));
}
