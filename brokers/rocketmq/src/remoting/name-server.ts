/** Name server requests. The node reports itself as the only broker. */
import type { Caller, Route } from '../model/port.ts';
import { ignoreRefusals, Request, Status } from './codes.ts';
import { addressOf, BROKER_NAME, CLUSTER_NAME, REPLY_TOPIC, RETRY_PREFIX } from './names.ts';
import { type Client, EMPTY_SUCCESS, type Handler, type Handlers, json, text } from './request.ts';

/** A producer that finds no route for its topic falls back to the route of this one. */
const TEMPLATE_TOPIC = 'TBW102';
/**
 * Clients use these names to find the broker, even if they are not topics. Java's `createTopic` requests the route of
 * the cluster name.
 */
const ALWAYS_ROUTED: ReadonlySet<string> = new Set([CLUSTER_NAME, REPLY_TOPIC]);

const listTopics: Handler = (_request, caller, { model }) =>
  json({ topicList: model.topics(caller).map(({ topic }) => topic) });

export const nameServer: Handlers = {
  [Request.GET_ROUTEINFO_BY_TOPIC]: async ({ fields }, caller, client) => {
    const topic = text(fields, 'topic');
    const route = await routeOf(topic, caller, client);
    if (route === undefined) return { status: Status.TOPIC_NOT_EXIST, remark: `there is no topic ${topic}` };
    const queueDatas = [{ brokerName: BROKER_NAME, ...queuesOf(route) }];
    return json({ brokerDatas: [brokerData(client)], queueDatas, filterServerTable: {} });
  },

  [Request.GET_BROKER_CLUSTER_INFO]: (_request, _caller, client) =>
    json({
      brokerAddrTable: { [BROKER_NAME]: brokerData(client) },
      clusterAddrTable: { [CLUSTER_NAME]: [BROKER_NAME] },
    }),

  [Request.GET_ALL_TOPIC_LIST_FROM_NAMESERVER]: listTopics,
  [Request.GET_TOPICS_BY_CLUSTER]: listTopics,
  [Request.GET_SYSTEM_TOPIC_LIST_FROM_NS]: () => json({ topicList: [] }),
  // a no-op: tools delete the topic at the broker first, which removes its route
  [Request.DELETE_TOPIC_IN_NAMESRV]: () => EMPTY_SUCCESS,
  // a no-op: tools next delete the ordered topic setting, which does not exist here
  [Request.DELETE_KV_CONFIG]: () => EMPTY_SUCCESS,
};

/** A route lookup never creates a topic, because consumers and tools keep looking up deleted topics. */
async function routeOf(topic: string, caller: Caller, { model, ctx }: Client): Promise<Route | undefined> {
  if (topic === TEMPLATE_TOPIC)
    return ctx.config.autoCreateTopics ? { topic, queues: 4, mayRead: true, mayWrite: true } : undefined;
  const oneQueue = { topic, queues: 1, mayRead: true, mayWrite: true };
  if (ALWAYS_ROUTED.has(topic))
    return (await model.route(caller, topic).catch(ignoreRefusals('TOPIC_NOT_FOUND', 'FORBIDDEN'))) ?? oneQueue;
  const route = await model.route(caller, topic).catch(ignoreRefusals('TOPIC_NOT_FOUND', 'TOPIC_INVALID'));
  // a consumer looks up its retry topic just before the heartbeat that creates it, and would retry only after 30 s
  return route ?? (topic.startsWith(RETRY_PREFIX) ? oneQueue : undefined);
}

/**
 * Describes a route's queues. They are always reported as readable and writable, because a rejected request tells the
 * client why it failed, while a route without queues does not.
 */
export function queuesOf({ queues }: Route): object {
  return { readQueueNums: queues, writeQueueNums: queues, perm: 6, topicSysFlag: 0 };
}

function brokerData({ peer }: Client): object {
  return { cluster: CLUSTER_NAME, brokerName: BROKER_NAME, brokerAddrs: { 0: addressOf(peer.endpoint) } };
}
