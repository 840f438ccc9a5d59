/** Handlers for the topic and broker commands of `mqadmin`. */
import type { Queue, Route } from '../model/port.ts';
import { ignoreRefusals, malformed, Request } from './codes.ts';
import { VERSION } from './frame.ts';
import { queuesOf } from './name-server.ts';
import { BROKER_NAME, CLUSTER_NAME } from './names.ts';
import { storedBefore } from './pull.ts';
import { EMPTY_SUCCESS, type Handlers, integer, json, offsetTable, text } from './request.ts';

const READ_WRITE = 6;

export const topicAdmin: Handlers = {
  [Request.UPDATE_AND_CREATE_TOPIC]: async ({ fields }, caller, { model }) => {
    if ((integer(fields, 'perm', READ_WRITE) & READ_WRITE) !== READ_WRITE)
      throw malformed('perm must be 6: use access rules to keep clients from reading or writing a topic');
    // every topic accepts all message types
    if (fields.attributes?.split(',').some((each) => each.startsWith('+') && !each.startsWith('+message.type=')))
      throw malformed('message.type is the only topic attribute: use robust-server topic alter for other settings');
    const topic = text(fields, 'topic');
    const [read, write] = [integer(fields, 'readQueueNums'), integer(fields, 'writeQueueNums')];
    if (write < read && (await model.route(caller, topic).catch(ignoreRefusals('TOPIC_NOT_FOUND')))?.queues === read)
      throw malformed(`writeQueueNums must be ${read}: producers write to all queues of a topic`);
    await model.setTopic(caller, topic, Math.max(read, write));
    return EMPTY_SUCCESS;
  },

  [Request.DELETE_TOPIC_IN_BROKER]: async ({ fields }, caller, { model }) => {
    await model.deleteTopic(caller, text(fields, 'topic')).catch(ignoreRefusals('TOPIC_NOT_FOUND'));
    return EMPTY_SUCCESS;
  },

  [Request.GET_TOPIC_CONFIG]: async ({ fields }, caller, { model }) =>
    json(configOf(await model.route(caller, text(fields, 'topic')))),

  [Request.GET_ALL_TOPIC_CONFIG]: (_request, caller, { model }) =>
    json({ topicConfigTable: Object.fromEntries(model.topics(caller).map((each) => [each.topic, configOf(each)])) }),

  [Request.GET_SYSTEM_TOPIC_LIST_FROM_BROKER]: () => json({ topicList: [] }),

  [Request.GET_TOPIC_STATS_INFO]: async ({ fields }, caller, client) => {
    const route = await client.model.route(caller, text(fields, 'topic'));
    const rows: [Queue, object][] = [];
    for (const queue of queuesIn(route)) {
      const { min, max } = await client.model.bounds(caller, queue);
      const lastUpdateTimestamp = await storedBefore(client, caller, queue, max);
      rows.push([queue, { minOffset: min, maxOffset: max, lastUpdateTimestamp }]);
    }
    return { body: offsetTable(rows) };
  },

  [Request.GET_BROKER_CONFIG]: (_request, _caller, { ctx: { config } }) => {
    const settings = {
      brokerClusterName: CLUSTER_NAME,
      brokerName: BROKER_NAME,
      brokerId: 0,
      enablePropertyFilter: true,
      autoCreateTopicEnable: config.autoCreateTopics,
      maxMessageSize: config.maxMessageBytes,
      transactionCheckInterval: config.transactionCheckMs,
      transactionCheckMax: config.maxTransactionChecks,
    };
    const lines = Object.entries(settings).map(([name, value]) => `${name}=${value}\n`);
    return { body: Buffer.from(lines.join('')) };
  },

  // `clusterList` fails without these statistics of RocketMQ's store, which this broker does not have
  [Request.GET_BROKER_RUNTIME_INFO]: () =>
    json({
      table: {
        brokerActive: 'true',
        brokerVersion: String(VERSION),
        brokerVersionDesc: 'RobustMQ',
        putTps: '0 0 0',
        getTransferredTps: '0 0 0',
        pageCacheLockTimeMills: '0',
        sendThreadPoolQueueSize: '0',
        sendThreadPoolQueueHeadWaitTimeMills: '0',
        pullThreadPoolQueueSize: '0',
        pullThreadPoolQueueHeadWaitTimeMills: '0',
      },
    }),
};

function configOf(route: Route): object {
  return { topicName: route.topic, ...queuesOf(route), topicFilterType: 'SINGLE_TAG', order: false, attributes: {} };
}

export function queuesIn({ topic, queues }: Route): Queue[] {
  return Array.from({ length: queues }, (_, queue) => ({ topic, queue }));
}
