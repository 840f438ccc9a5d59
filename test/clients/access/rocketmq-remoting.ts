import { Request, Status } from '../../../brokers/rocketmq/src/remoting/codes.ts';
import { RemotingWire } from '../../support/remoting-wire.ts';
import { until } from '../../support/wait.ts';
import {
  createTopic,
  createTopicWithRecord,
  delayed,
  isCreated,
  isDeleted,
  isWritten,
  longPoll,
  mustShow,
  Refused,
} from './row.ts';

const CONSUME = ['read topic', 'read group'];
const [PULL_SUSPEND_FLAG, PREPARED, COMMIT] = [2, 4, 8];

function connectRemoting(ports, login) {
  const wire = new RemotingWire(ports.remoting);
  const credentials = login && { AccessKey: `${login.user}:${login.password}` };
  return {
    wire,
    close: () => wire.close(),
    async ask(name, fields, body, refusals = []) {
      const answer = await wire.ask(Request[name], { ...fields, ...credentials }, body).catch((error) => {
        throw new Refused(error.message);
      });
      if ([Status.NO_PERMISSION, ...refusals].includes(answer.code)) throw new Refused(answer.remark);
      if (answer.code !== Status.SUCCESS) throw new Error(`${answer.code} ${answer.remark}`);
      return answer;
    },
  };
}

/**
 * Builds an access test row (see `row.ts`) for one request. `shows` is text that a listing must contain; `refusals`
 * lists additional statuses that count as a refusal.
 */
function request(way, needs, fields, { body, shows, refusals, ...rest } = {}) {
  return {
    way,
    needs,
    ...rest,
    async use(a) {
      const answer = await a.client.ask(way.split(',')[0], fields(a), body?.(a), refusals);
      if (shows !== undefined) mustShow(`${answer.body}`, shows);
    },
  };
}

const asAdmin = async ({ site }, ...asked) => (await site.admin(remoting)).ask(...asked);
const noFields = () => ({});
const queue = (a) => ({ topic: a.topic, queueId: 0, consumerGroup: a.group });
const sharedFields = () => ({
  topic: 't-shared',
  queueId: 0,
  ...Object.fromEntries(['consumerGroup', 'producerGroup', 'group'].map((name) => [name, 'g-rocket'])),
});
const properties = (all) =>
  Object.entries(all)
    .map(([name, value]) => `${name}\x01${value}\x02`)
    .join('');
const id = (a) => a.id;
const halfMessage = (a) => ({
  topic: a.topic,
  producerGroup: a.group,
  sysFlag: PREPARED,
  properties: properties({ TRAN_MSG: true, PGROUP: a.group, UNIQ_KEY: a.id }),
});

function batchOf({ id }) {
  const head = Buffer.alloc(20);
  head.writeInt32BE(22 + id.length);
  head.writeInt32BE(id.length, 16);
  return Buffer.concat([head, Buffer.from(id), Buffer.alloc(2)]);
}

/** Sends a message, and sets `a.offset` to the offset that identifies it in requests. */
async function sendAsAdmin(a) {
  const { extFields } = await asAdmin(a, 'SEND_MESSAGE', { topic: a.sink }, a.id);
  a.offset = BigInt(`0x${extFields.msgId.slice(-16)}`);
}

const replying = [
  ...[
    ['SEND_REPLY_MESSAGE', 'properties'],
    ['SEND_REPLY_MESSAGE_V2', 'i'],
  ].map(([way, field]) =>
    request(way, ['write topic DefaultCluster_REPLY_TOPIC'], (a) => ({ [field]: a.address }), {
      // the requester is the admin's connection, with the client id of its heartbeat
      async prepare(a) {
        a.address = properties({ REPLY_TO_CLIENT: 'g-rocket', CORRELATION_ID: a.id });
        await asAdmin(a, 'SEND_MESSAGE', { topic: a.sink, properties: a.address }, 'request');
      },
    }),
  ),
  {
    way: 'PUSH_REPLY_MESSAGE_TO_CLIENT',
    needs: ['write topic'],
    async start(a) {
      const pushed = new Promise((resolve) => {
        a.client.wire.onRequest = resolve;
      });
      const address = properties({ REPLY_TO_CLIENT: a.id, CORRELATION_ID: a.id });
      await a.client.ask('SEND_MESSAGE', { topic: a.sink, properties: address }, 'request');
      return async () => {
        await asAdmin(a, 'SEND_REPLY_MESSAGE', { properties: address }, a.id, [Status.SYSTEM_ERROR]);
        mustShow(`${(await pushed).body}`, a.id);
      };
    },
  },
];

const producing = [
  request('SEND_MESSAGE', ['write topic'], (a) => ({ topic: a.sink }), { body: id, effect: isWritten }),
  request('SEND_MESSAGE_V2', ['write topic'], (a) => ({ b: a.sink }), { body: id, effect: isWritten }),
  request('SEND_BATCH_MESSAGE', ['write topic'], (a) => ({ b: a.sink }), { body: batchOf, effect: isWritten }),
  request('SEND_MESSAGE, to a new topic', ['create topic', 'write topic'], (a) => ({ topic: a.newTopic }), {
    body: id,
    refusals: [Status.TOPIC_NOT_EXIST],
    effect: isCreated,
    audit: 't-new-',
  }),
  {
    way: 'SEND_MESSAGE, delayed',
    needs: ['write topic'],
    ...delayed((a, seconds) =>
      a.client.ask('SEND_MESSAGE', { topic: a.topic, properties: properties({ TIMER_DELAY_SEC: seconds }) }, a.id),
    ),
  },
  request('END_TRANSACTION', ['write topic'], (a) => ({ transactionId: a.transactionId, commitOrRollback: COMMIT }), {
    effect: isWritten,
    async prepare(a) {
      a.transactionId = (
        await asAdmin(a, 'SEND_MESSAGE', { ...halfMessage(a), topic: a.sink }, a.id)
      ).extFields.transactionId;
    },
  }),
];

const heartbeat = (groupName) => ({
  clientID: groupName,
  producerDataSet: [{ groupName }],
  consumerDataSet: [{ groupName, subscriptionDataSet: [{ topic: 't-shared' }] }],
});
const lock = (a) => ({ consumerGroup: a.group, clientId: a.id, mqSet: [{ topic: a.topic, queueId: 0 }] });

const consuming = [
  ...['PULL_MESSAGE', 'LITE_PULL_MESSAGE'].map((way) => ({
    way,
    needs: CONSUME,
    prepare: createTopic,
    start(a) {
      const fields = {
        ...queue(a),
        queueOffset: 0,
        maxMsgNums: 1,
        sysFlag: PULL_SUSPEND_FLAG,
        suspendTimeoutMillis: 60_000,
      };
      return longPoll(async () => `${(await a.client.ask(way, fields)).body}`);
    },
  })),
  request('VIEW_MESSAGE_BY_ID', ['read topic'], (a) => ({ topic: a.sink, offset: a.offset }), { prepare: sendAsAdmin }),
  request('QUERY_MESSAGE', ['read topic'], (a) => ({ topic: a.topic, key: 'k', maxNum: 1 }), {
    prepare: createTopicWithRecord,
  }),
  request(
    'CONSUMER_SEND_MSG_BACK',
    CONSUME,
    (a) => ({ group: 'g-rocket', originTopic: a.sink, offset: a.offset, delayLevel: 18 }),
    { prepare: sendAsAdmin },
  ),
  request('UPDATE_CONSUMER_OFFSET', CONSUME, (a) => ({ ...queue(a), commitOffset: 1 })),
  request('QUERY_CONSUMER_OFFSET', ['describe group', 'describe topic'], sharedFields),
  ...['GET_MIN_OFFSET', 'GET_MAX_OFFSET', 'GET_EARLIEST_MSG_STORETIME', 'SEARCH_OFFSET_BY_TIMESTAMP'].map((way) =>
    request(way, ['describe topic'], (a) => ({ ...queue(a), timestamp: 0 })),
  ),
  request('HEART_BEAT', ['read group'], noFields, { body: (a) => heartbeat(a.group) }),
  ...['LOCK_BATCH_MQ', 'UNLOCK_BATCH_MQ'].map((way) => request(way, CONSUME, noFields, { body: lock })),
];

const queues = (topic, count) => ({ topic, readQueueNums: count, writeQueueNums: count });

const administration = [
  ...['GET_ROUTEINFO_BY_TOPIC', 'GET_TOPIC_CONFIG', 'GET_TOPIC_STATS_INFO'].map((way) =>
    request(way, ['describe topic'], sharedFields),
  ),
  ...['GET_ALL_TOPIC_LIST_FROM_NAMESERVER', 'GET_TOPICS_BY_CLUSTER', 'GET_ALL_TOPIC_CONFIG'].map((way) =>
    request(way, ['describe topic t-shared'], noFields, { shows: 't-shared' }),
  ),
  request('VIEW_BROKER_STATS_DATA', ['describe topic'], () => ({ statsName: 'TOPIC_PUT_NUMS', statsKey: 't-shared' })),
  request('UPDATE_AND_CREATE_TOPIC', ['create topic', 'describe topic'], (a) => queues(a.newTopic, 1), {
    effect: isCreated,
    audit: '1 queues',
  }),
  request('UPDATE_AND_CREATE_TOPIC, with more queues', ['alter topic'], (a) => queues(a.topic, 2), {
    prepare: createTopic,
    audit: '2 queues',
    effect: (a) => a.shows(`topics/${a.topic}`, '"shardCount":2'),
  }),
  request('DELETE_TOPIC_IN_BROKER', ['delete topic'], queue, {
    prepare: createTopic,
    effect: isDeleted,
    audit: 'deleteTopic',
  }),
  ...[
    'GET_CONSUMER_LIST_BY_GROUP',
    'GET_CONSUMER_CONNECTION_LIST',
    'GET_PRODUCER_CONNECTION_LIST',
    'GET_SUBSCRIPTIONGROUP_CONFIG',
    'QUERY_TOPICS_BY_CONSUMER',
  ].map((way) => request(way, ['describe group'], sharedFields)),
  ...['GET_ALL_SUBSCRIPTIONGROUP_CONFIG', 'QUERY_TOPIC_CONSUME_BY_WHO'].map((way) =>
    request(way, ['describe group g-rocket'], sharedFields, { shows: 'g-rocket' }),
  ),
  request('GET_CONSUME_STATS', ['describe group', 'describe topic'], sharedFields, { shows: 't-shared' }),
  request('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', ['alter-configs group'], noFields, {
    body: (a) => ({ groupName: a.group, retryMaxTimes: 7 }),
    audit: '"maxRetries":7',
    effect: (a) => a.exists(`queues/${a.group}`),
  }),
  request('DELETE_SUBSCRIPTIONGROUP', ['delete group'], (a) => ({ groupName: a.group }), {
    prepare: (a) => a.createQueue(),
    audit: 'deleteSubGroup',
    effect: async (a) => !(await a.exists(`queues/${a.group}`)),
  }),
  request('INVOKE_BROKER_TO_RESET_OFFSET', CONSUME, (a) => ({ group: a.group, topic: a.topic }), { audit: 't-shared' }),
];

export const remoting = {
  name: 'RocketMQ remoting',
  connect: connectRemoting,
  rows: [producing, replying, consuming, administration].flat(),
  exempt: {
    'only the broker sends them': [
      'CHECK_TRANSACTION_STATE',
      'NOTIFY_CONSUMER_IDS_CHANGED',
      'RESET_CONSUMER_CLIENT_OFFSET',
    ],
    'they concern only the connection itself': ['UNREGISTER_CLIENT', 'CHECK_CLIENT_CONFIG'],
    "any user may learn the broker's address and limits": ['GET_BROKER_CLUSTER_INFO', 'GET_BROKER_CONFIG'],
    'they do nothing, and their answer is constant': [
      ...['GET_BROKER_RUNTIME_INFO', 'GET_SYSTEM_TOPIC_LIST_FROM_NS', 'GET_SYSTEM_TOPIC_LIST_FROM_BROKER'],
      ...['DELETE_TOPIC_IN_NAMESRV', 'DELETE_KV_CONFIG'],
    ],
  },
  registered: () => Object.keys(Request),
  async prepare(site) {
    await asAdmin({ site }, 'HEART_BEAT', {}, heartbeat('g-rocket'));
    // the first request for a group's state loads it, and on a busy machine is told to come again
    await until('the offset of the group', () =>
      asAdmin({ site }, 'UPDATE_CONSUMER_OFFSET', { ...sharedFields(), commitOffset: 0 }).then(() => true),
    );
  },
};
