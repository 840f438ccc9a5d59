/**
 * What a user can try. `works` names the kind of user for which an operation must succeed, whatever the other user has
 * done. For other users it may be refused. `(user, name, otherName)` are the arguments of `run`.
 */
import { once } from 'node:events';
import { encodeBatch } from '@robustmq/core';
import rhea from 'rhea';
import { fetchOne, produceTo } from '../../../../../brokers/kafka/test/support/requests.ts';
import { eventually } from '../../../../../test/support/wait.ts';
import { PASSWORD } from './user.ts';

const BY_NAME = { version: 12 };
export const FROM_BEGINNING = { qos: 1, properties: { userProperties: { from: 'beginning' } } };

/** An operation that sends one payload, which its sender must be able to read at the end. */
const sending = (send, works) => ({
  works,
  async run(user, name) {
    const payload = user.payload();
    await send(user, name, payload);
    user.owe(name, payload);
  },
});

const deleting = (remove) => ({
  async run(user, name) {
    await remove(user, name);
    user.owed.delete(name);
    user.retained.delete(name);
  },
});

const reading = (path) => ({
  run: async (user) => user.saw(await user.http.ask('GET', `/api/v1/${path}`)),
});

export const AMQP = {
  'AMQP publish': sending((user, name, payload) =>
    user.channel(async (channel) => {
      await channel.assertQueue(name);
      channel.sendToQueue(name, Buffer.from(payload));
      await channel.waitForConfirms();
    }),
  ),
  'AMQP 1.0 send': sending(async (user, name, body) => {
    await user.channel((channel) => channel.assertQueue(name));
    const login = { username: user.name, password: PASSWORD, hostname: `vhost:${user.rights.vhost ?? '/'}` };
    const container = rhea.create_container().on('disconnected', () => {});
    const connection = container.connect({ host: '127.0.0.1', port: user.ports.amqp, reconnect: false, ...login });
    const sender = connection.open_sender(`/queues/${name}`);
    await once(sender, 'sendable');
    // a data section is stored as it is, so that the other protocols read the same text
    sender.send({ body: rhea.message.data_section(Buffer.from(body)) });
    await once(sender, 'accepted');
    connection.close();
  }),
  'AMQP dead-letter': {
    run: (user, name) =>
      user.channel(async (channel) => {
        const route = { exclusive: true, messageTtl: 0, deadLetterExchange: '', deadLetterRoutingKey: name };
        channel.sendToQueue((await channel.assertQueue('', route)).queue, Buffer.from(user.payload()));
        await channel.waitForConfirms();
      }),
  },
  'AMQP stream': {
    run: (user, name) =>
      user.channel(async (channel) => {
        await channel.assertQueue(name, { arguments: { 'x-queue-type': 'stream' } });
        channel.sendToQueue(name, Buffer.from(user.payload()));
        await channel.waitForConfirms();
      }),
  },
  'AMQP get': { run: peekQueue },
  'AMQP delete': deleting((user, name) => user.channel((channel) => channel.deleteQueue(name))),
};

export const OTHERS = {
  'MQTT publish': sending(
    (user, name, payload) => user.mqtt((client) => client.publishAsync(name, payload, { qos: 1 })),
    'mqtt',
  ),
  'MQTT retain': sending(async (user, name, payload) => {
    await user.mqtt((client) => client.publishAsync(name, payload, { qos: 1, retain: true }));
    user.retained.set(name, payload);
  }, 'mqtt'),
  'MQTT clear': {
    works: 'mqtt',
    async run(user, name) {
      await user.mqtt((client) => client.publishAsync(name, '', { qos: 1, retain: true }));
      user.retained.delete(name);
    },
  },
  'MQTT subscribe': {
    works: 'mqtt',
    run: (user, name) => user.mqtt((client) => client.subscribeAsync(name, FROM_BEGINNING)),
  },
  'MQTT wildcard': { run: (user) => user.mqtt((client) => client.subscribeAsync('#', FROM_BEGINNING)) },
  'MQTT share': { run: (user, name) => user.mqtt((client) => client.subscribeAsync(`$share/g/${name}`, { qos: 1 })) },
  'MQTT client id': {
    run: (user) => user.mqtt(async () => {}, { clientId: user.name === 'ann' ? 'bob' : 'ann' }),
  },
  'Kafka create': {
    run: (user, name) =>
      user.kafka.call('CreateTopics', { topics: [{ name, numPartitions: 1, replicationFactor: -1 }] }),
  },
  'Kafka produce': sending(async (user, name, payload) => {
    await user.kafka.call('Metadata', { topics: [{ name }], allowAutoTopicCreation: true });
    const batch = Buffer.from(encodeBatch([{ timestamp: Date.now(), key: null, value: Buffer.from(payload) }]));
    await user.kafka.call('Produce', produceTo(name, { batch }), BY_NAME);
  }, 'topics'),
  'Kafka fetch': {
    async run(user, name) {
      const { responses } = await user.kafka.call('Fetch', fetchOne(name, 0, { maxWaitMs: 0 }), BY_NAME);
      for (const bytes of [responses[0].partitions[0].records ?? []].flat()) user.saw(Buffer.from(bytes));
    },
  },
  'Kafka delete': deleting((user, name) => user.kafka.call('DeleteTopics', { topics: [{ name }] })),
  'RocketMQ send': sending((user, name, payload) => user.rocket('send', name, {}, payload)),
  'RocketMQ dead-letter': {
    run: (user) => user.rocket('send', '.RETRY.g', { reconsumeTimes: 3, maxReconsumeTimes: 2 }, user.payload()),
  },
  'RocketMQ pull': {
    async run(user, name) {
      const fields = { consumerGroup: 'g', queueOffset: 0, maxMsgNums: 32, sysFlag: 4, subscription: '*' };
      user.saw((await user.rocket('pull', name, fields)).body);
    },
  },
  'HTTP create': {
    run: (user, name, deadLetterTopic) =>
      user.http.ask('POST', '/api/v1/topics', { name, settings: { deadLetterTopic } }),
  },
  'HTTP write': sending(
    (user, name, value) => user.http.ask('POST', `/api/v1/topics/${name}/records`, { records: [{ value }] }),
    'topics',
  ),
  'HTTP reject': {
    async run(user, topic) {
      await user.http.ask('PATCH', '/api/v1/queues/g', { from: 'earliest' });
      const text = await user.http.ask('POST', '/api/v1/queues/g/receive', { topic, max: 1, waitMs: 0 });
      user.saw(text);
      const receipts = JSON.parse(text).messages.map(({ receipt }) => receipt);
      await user.http.ask('POST', '/api/v1/queues/g/settle', { receipts, outcome: 'reject' });
    },
  },
  'HTTP read': { run: readTopic },
  'HTTP retained': reading('retained'),
  'HTTP retained delete': {
    works: 'mqtt',
    async run(user, filter) {
      await user.http.ask('POST', '/api/v1/retained/delete', { filter });
      user.retained.delete(filter);
    },
  },
  'HTTP retained tree': reading('retained/tree'),
};

/** How each kind of user reads what it has sent to a name. A read may end once it has all of `owed`. */
export const READ_BACK = {
  amqp: peekQueue,
  topics: readTopic,
  mqtt: (user, name, owed) => receive(user, name, FROM_BEGINNING, owed),
};

export function receive(user, name, options, owed) {
  return user.mqtt(async (client, got) => {
    await client.subscribeAsync(name, options);
    return await eventually(
      () => got,
      () => owed.every((payload) => got.includes(payload)),
    );
  });
}

async function readTopic(user, name) {
  const path = `/api/v1/topics/${name}`;
  const read = async (shard) => user.saw(await user.http.ask('GET', `${path}/records?limit=1000&shard=${shard}`));
  const payloads = await read(0);
  const { shardCount } = JSON.parse(await user.http.ask('GET', path));
  for (let shard = 1; shard < shardCount; shard++) payloads.push(...(await read(shard)));
  return payloads;
}

/** Closing the channel requeues the messages. */
function peekQueue(user, name) {
  return user.channel(async (channel) => {
    const payloads = [];
    for (let message = await channel.get(name); message; message = await channel.get(name))
      payloads.push(...user.saw(message.content));
    return payloads;
  });
}
