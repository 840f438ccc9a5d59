import { type Api, defineApi, type RequestContext } from '../api/api.ts';
import { visibleName } from '../api/authorized-operations.ts';
import { clusterBrokers } from '../api/cluster-brokers.ts';
import { ERRORS } from '../error-codes.ts';
import { listedTopics } from '../offsets-topic/offsets-topic.ts';
import { listConfigResourcesSchema } from '../schema/list-config-resources.ts';
import { type ConfigResource, RESOURCE_TYPES } from './config-resource.ts';

/**
 * Kafka's other three resource types (loggers, client metrics and groups) are accepted, but nothing is listed for them.
 */
const KNOWN_RESOURCE_TYPES: ReadonlySet<number> = new Set([RESOURCE_TYPES.topic, RESOURCE_TYPES.broker, 8, 16, 32]);

/** Lists the resources that DescribeConfigs accepts. Version 0 lists only client metrics. */
export const listConfigResources: Api = defineApi(listConfigResourcesSchema, ({ resourceTypes }, context) => {
  const { services, principal, version } = context;
  const refused = services.authorizer.authorize(principal, 'describe', { type: 'cluster' })
    ? resourceTypes.every((type) => KNOWN_RESOURCE_TYPES.has(type))
      ? undefined
      : ERRORS.UNSUPPORTED_VERSION
    : ERRORS.CLUSTER_AUTHORIZATION_FAILED;
  if (refused !== undefined) {
    services.metrics.error(refused);
    return { errorCode: refused, configResources: [] };
  }
  const isRequested = ({ resourceType }: ConfigResource): boolean =>
    resourceTypes.length === 0 || resourceTypes.includes(resourceType);
  return { errorCode: ERRORS.NONE, configResources: version === 0 ? [] : resources(context).filter(isRequested) };
});

function resources(context: RequestContext): readonly ConfigResource[] {
  const topics = [...listedTopics(context.services.storage)].flatMap((topic) => {
    const name = visibleName(context, topic);
    return name === undefined ? [] : [{ resourceName: name, resourceType: RESOURCE_TYPES.topic }];
  });
  const brokers = clusterBrokers(context).map(({ nodeId }) => ({
    resourceName: String(nodeId),
    resourceType: RESOURCE_TYPES.broker,
  }));
  return [...topics, ...brokers];
}
