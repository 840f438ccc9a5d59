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
  [Request.UPDATE_AND_CREATE_TOPIC]: async ({ fields }, caller, client) => {
    if ((integer(fields, 'perm', READ_WRITE) & READ_WRITE) !== READ_WRITE)
      throw malformed('perm must be 6: use access rules to keep clients from reading or writing a topic');
    const topic = text(fields, 'topic');
    const [read, write] = [integer(fields, 'readQueueNums'), integer(fields, 'writeQueueNums')];
    const { queues } = await client.model.setTopic(caller, topic, Math.max(read, write));
    // every topic accepts all message types
    if (fields.attributes?.split(',').some((each) => each.startsWith('+') && !each.startsWith('+message.type=')))
      client.ignored(topic, 'attributes', 'use robust-server topic alter for settings other than message.type');
    if (write !== read)
      client.ignored(topic, write < read ? 'writeQueueNums' : 'readQueueNums', `clients use all ${queues} queues`);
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

  [Request.VIEW_BROKER_STATS_DATA]: async ({ fields }, caller, { model }) => {
    const [topic = '', group] = text(fields, 'statsKey').split('@');
    if (fields.statsName !== (group === undefined ? 'TOPIC_PUT_NUMS' : 'GROUP_GET_NUMS'))
      throw malformed('the statistics are TOPIC_PUT_NUMS of TOPIC, and GROUP_GET_NUMS of TOPIC@GROUP');
    const [statsMinute, statsHour, statsDay] = await model.traffic(caller, topic, group);
    return json({ statsMinute, statsHour, statsDay });
  },

  // `clusterList` fails without the statistics of RocketMQ's store, which this broker does not have
  [Request.GET_BROKER_RUNTIME_INFO]: async (_request, _caller, { model }) => {
    const [put, got] = await Promise.all([model.totalRate('in'), model.totalRate('out')]);
    return json({
      table: {
        brokerActive: 'true',
        brokerVersion: String(VERSION),
        brokerVersionDesc: 'RobustMQ',
        putTps: `${put} ${put} ${put}`,
        getTransferredTps: `${got} ${got} ${got}`,
        pageCacheLockTimeMills: '0',
        sendThreadPoolQueueSize: '0',
        sendThreadPoolQueueHeadWaitTimeMills: '0',
        pullThreadPoolQueueSize: '0',
        pullThreadPoolQueueHeadWaitTimeMills: '0',
      },
    });
  },
};

function configOf(route: Route): object {
  return { topicName: route.topic, ...queuesOf(route), topicFilterType: 'SINGLE_TAG', order: false, attributes: {} };
}

export function queuesIn({ topic, queues }: Route): Queue[] {
  return Array.from({ length: queues }, (_, queue) => ({ topic, queue }));
}
