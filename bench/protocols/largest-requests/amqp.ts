import { once } from 'node:events';
import amqplib, { type ConfirmChannel, type Message, type Options } from 'amqplib';
import rhea from 'rhea';
import type { Ports } from '../../../test/support/server-process.ts';
import { callTx } from '../../support/amqp-tx.ts';
import { type Case, type Cases, MIB, times } from './case.ts';

const IN_MEMORY = { durable: false, autoDelete: true };
const EMPTY = Buffer.alloc(0);

export const amqp: Cases = {
  'publish of 4 MiB': fanout(1, {}, 1, 4 * MIB),
  'fanout of 1,000 messages to 200 queues in memory': fanout(200, IN_MEMORY, 1000, 0),
  'fanout of 20 messages to 10,000 queues in memory': fanout(10_000, IN_MEMORY, 20, 0),
  'fanout of 1,000 messages to 200 queues on topics': fanout(200, {}, 1000, 0),
  'fanout of 20 messages to 1,000 queues on topics': fanout(1000, {}, 20, 0),
  'fanout of 4 MiB to 200 queues on topics': fanout(200, {}, 1, 4 * MIB),
  'fanout of 1,000 messages to 200 consumers': withChannel(async (channel, ports) => {
    const consumer = await channelTo(ports);
    const received = await Promise.all(
      (await bindQueues(channel, 200, IN_MEMORY)).map((queue) => consume(consumer, queue, 1000, { noAck: true })),
    );
    return () => Promise.all([publish(channel, 'amq.fanout', '', 1000), ...received.map(({ last }) => last)]);
  }),
  '1,000 topic patterns with 60 #, 3 messages of 10 long keys': withChannel(async (channel) => {
    await channel.assertQueue('jobs', IN_MEMORY);
    for (let at = 0; at < 1000; at++) await channel.bindQueue('jobs', 'amq.topic', `#.${at}.${'#.a.'.repeat(59)}b`);
    const keys = times(10, (key) => `${times(30, (at) => 30 * key + at).join('.')}${'.a'.repeat(60)}`);
    return () => publish(channel, 'amq.topic', '', 3, EMPTY, { CC: keys });
  }),
  '2,000 bindings of 100 headers, 20 messages of 1,000 headers': withChannel(async (channel) => {
    await channel.assertQueue('jobs', IN_MEMORY);
    const table = (count: number): object => Object.fromEntries(times(count, (at) => [`h${at}`, at]));
    for (let at = 0; at < 2000; at++)
      await channel.bindQueue('jobs', 'amq.headers', `${at}`, { ...table(100), 'x-match': 'any' });
    return () => publish(channel, 'amq.headers', '', 20, EMPTY, { headers: table(1000) });
  }),
  '500 messages with 10,000 values in their headers': withChannel(async (channel) => {
    await channel.assertQueue('jobs');
    return async () => {
      for (let id = 0; id < 500; id++)
        channel.sendToQueue('jobs', EMPTY, { headers: { id, list: times(9998, () => null) } });
      await channel.waitForConfirms();
    };
  }),
  'transaction of 100,000 messages': withChannel(async (_, ports) => {
    const channel = await (await connect(ports)).createChannel();
    await channel.assertQueue('jobs');
    await callTx(channel, 'select');
    return () => {
      for (let at = 0; at < 100_000; at++) channel.sendToQueue('jobs', EMPTY);
      return callTx(channel, 'commit');
    };
  }),
  'one ack of 100,000 messages': settle({}, (channel, last) => channel.ack(last, true)),
  'one requeue of 100,000 messages': settle({}, (channel, last) => channel.nack(last, true, true)),
  'one nack that dead-letters 100,000 messages on topics': settle({}, reject, 100_000),
  'one nack that dead-letters 20,000 messages in memory': settle(IN_MEMORY, reject, 20_000, 20_000),
  'purge of 500,000 messages in memory': withChannel(async (channel) => {
    await channel.assertQueue('jobs', IN_MEMORY);
    for (let round = 0; round < 10; round++) await publish(channel, '', 'jobs', 50_000);
    return () => channel.purgeQueue('jobs');
  }),
  '1.0: 200 messages with 10,000 values in their annotations': withChannel(async (channel, ports) => {
    await channel.assertQueue('jobs');
    const connection = rhea.connect({ host: '127.0.0.1', port: Number(ports.amqp), reconnect: false });
    const sender = connection.on('disconnected', () => {}).open_sender('/queues/jobs');
    await once(sender, 'sendable');
    const message = { body: '', message_annotations: { 'x-list': times(9990, () => null) } };
    return () =>
      new Promise((resolve, reject) => {
        let left = 200;
        sender.on('rejected', reject).on('accepted', () => --left === 0 && resolve(undefined));
        for (let at = 0; at < 200; at++) sender.send(message);
      });
  }),
  'import of 20,000 bindings': withChannel(async (_, ports) => {
    const body = definitions();
    return () => callManagementApi(ports, 'definitions', body);
  }),
  'list and export of 20,000 bindings': withChannel(async (_, ports) => {
    await callManagementApi(ports, 'definitions', definitions());
    return () => callManagementApi(ports, 'bindings').then(() => callManagementApi(ports, 'definitions'));
  }),
  'list of 10,000 queues': withChannel(async (channel, ports) => {
    await bindQueues(channel, 10_000, IN_MEMORY);
    return () => callManagementApi(ports, 'queues');
  }),
};

function withChannel(prepare: (channel: ConfirmChannel, ports: Ports) => ReturnType<Case['prepare']>): Case {
  return { node: { amqp: true }, prepare: async (ports) => prepare(await channelTo(ports), ports) };
}

function fanout(queues: number, options: Options.AssertQueue, messages: number, bytes: number): Case {
  return withChannel(async (channel) => {
    await bindQueues(channel, queues, options);
    return () => publish(channel, 'amq.fanout', '', messages, Buffer.alloc(bytes));
  });
}

/** `how` settles all messages of a queue at once, which sends `deadLetters` messages to its dead-letter queue. */
function settle(
  options: Options.AssertQueue,
  how: (channel: ConfirmChannel, last: Message) => void,
  deadLetters = 0,
  messages = 100_000,
): Case {
  return withChannel(async (channel) => {
    await channel.assertQueue('dead', options);
    await channel.assertQueue('jobs', { ...options, deadLetterExchange: '', deadLetterRoutingKey: 'dead' });
    await publish(channel, '', 'jobs', messages);
    const last = await (await consume(channel, 'jobs', messages)).last;
    return async () => {
      how(channel, last);
      await channel.checkQueue('jobs');
      while ((await channel.checkQueue('dead')).messageCount < deadLetters);
    };
  });
}

function reject(channel: ConfirmChannel, last: Message): void {
  channel.nack(last, true, false);
}

async function connect(ports: Ports): ReturnType<typeof amqplib.connect> {
  const connection = await amqplib.connect(`amqp://127.0.0.1:${ports.amqp}?heartbeat=0`, { noDelay: true });
  connection.on('error', () => {}); // the node is killed at the end
  return connection;
}

async function channelTo(ports: Ports): Promise<ConfirmChannel> {
  return (await connect(ports)).createConfirmChannel();
}

async function bindQueues(channel: ConfirmChannel, count: number, options: Options.AssertQueue): Promise<string[]> {
  const names = times(count, (at) => `queue-${at}`);
  for (const name of names) {
    await channel.assertQueue(name, options);
    await channel.bindQueue(name, 'amq.fanout', '');
  }
  return names;
}

function publish(
  channel: ConfirmChannel,
  exchange: string,
  key: string,
  count: number,
  body: Buffer = EMPTY,
  options: Options.Publish = {},
): Promise<void> {
  for (let at = 0; at < count; at++) channel.publish(exchange, key, body, options);
  return channel.waitForConfirms();
}

/** Starts a consumer. `last` resolves with the last of the `count` expected messages. */
async function consume(
  channel: ConfirmChannel,
  queue: string,
  count: number,
  options: Options.Consume = {},
): Promise<{ last: Promise<Message> }> {
  const { promise: last, resolve } = Promise.withResolvers<Message>();
  let left = count;
  await channel.consume(queue, (message) => message !== null && --left === 0 && resolve(message), options);
  return { last };
}

function definitions(): string {
  const binding = { vhost: '/', source: 'amq.topic', destination: 'jobs', destination_type: 'queue' };
  return JSON.stringify({
    queues: [{ vhost: '/', name: 'jobs' }],
    bindings: times(20_000, (at) => ({ ...binding, routing_key: `orders.${at}.#` })),
  });
}

async function callManagementApi(ports: Ports, path: string, body?: string): Promise<void> {
  const post = body === undefined ? {} : { method: 'POST', body, headers: { 'content-type': 'application/json' } };
  const answer = await fetch(`http://127.0.0.1:${ports.admin}/api/${path}`, post);
  const text = await answer.text();
  if (!answer.ok) throw new Error(text);
}
