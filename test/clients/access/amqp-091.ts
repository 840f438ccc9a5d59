import amqp from 'amqplib';
import { METHODS } from '../../../brokers/amqp/src/v091/codec/methods.ts';
import * as objects from './amqp-objects.ts';
import { delayed, Refused } from './row.ts';

const { BIND_EXCHANGE, BIND_QUEUE, enqueue, exchangeOf, VHOST_ACCESS, isEnqueued, createExchange, createQueue } =
  objects;
const REFUSAL = /ACCESS.REFUSED|NOT.ALLOWED|Expected ConnectionOpenOk|Connection closed/;

async function connectAmqp(ports, login, { vhost = '/', name } = {}) {
  const where = {
    hostname: '127.0.0.1',
    port: ports.amqp,
    vhost,
    username: login?.user ?? '',
    password: login?.password ?? '',
  };
  const connection = await amqp
    .connect(where, { noDelay: true, clientProperties: { connection_name: name } })
    .catch(classify);
  connection.on('error', () => {});
  return {
    closed: new Promise((resolve) => connection.once('close', resolve)),
    close: () => connection.connection.stream.destroy(),
    /** Runs `work` on a new channel, because a refusal closes the channel. */
    async run(work) {
      const channel = await connection.createConfirmChannel().catch(classify);
      const errors = [];
      channel.on('error', (error) => errors.push(error));
      return await work(channel).catch((error) => classify(errors[0] ?? error));
    },
  };
}

function classify(error) {
  throw REFUSAL.test(error.message) ? new Refused(error.message) : error;
}

function method(way, needs, work, rest) {
  return { way, needs, given: VHOST_ACCESS, ...rest, use: (a) => a.client.run((channel) => work(channel, a)) };
}

function publish(channel, exchange, key, { id }, options) {
  channel.publish(exchange, key, Buffer.from(id), options);
  return channel.waitForConfirms();
}

const deadLettering = (a) => ({ deadLetterExchange: '', deadLetterRoutingKey: `d-${a.id}` });

const rows = [
  {
    way: 'connection.open',
    needs: ['read topic amqp-shop.*'],
    given: VHOST_ACCESS,
    use: (a) => a.site.connect(amqp091, a.login, { vhost: 'shop' }),
  },
  method(
    'exchange.declare',
    ['create topic e-*'],
    (c, a) => c.assertExchange(exchangeOf(a), 'direct'),
    objects.DECLARE_EXCHANGE,
  ),
  method('exchange.declare, passive', ['describe topic e-*'], (c) => c.checkExchange('e-shared')),
  method(
    'exchange.declare, with an alternate exchange',
    ['write topic e-next', 'read topic e-i*'],
    (c, a) => c.assertExchange(exchangeOf(a), 'direct', { alternateExchange: 'e-next' }),
    { ...objects.DECLARE_EXCHANGE, given: ['create topic e-*'] },
  ),
  method('exchange.delete', ['delete topic e-*'], (c, a) => c.deleteExchange(exchangeOf(a)), objects.DELETE_EXCHANGE),
  method(
    'exchange.bind',
    BIND_EXCHANGE,
    (c, a) => c.bindExchange(exchangeOf(a), 'e-shared', a.id),
    objects.EXCHANGE_BINDING,
  ),
  method(
    'exchange.unbind',
    BIND_EXCHANGE,
    (c, a) => c.unbindExchange(exchangeOf(a), 'e-shared', a.id),
    objects.EXCHANGE_UNBINDING,
  ),
  method('queue.declare', ['create topic'], (c, a) => c.assertQueue(a.newTopic), objects.DECLARE_QUEUE),
  method('queue.declare, passive', ['describe topic'], (c) => c.checkQueue('t-queue')),
  {
    way: 'queue.declare, a dead-letter route',
    needs: ['write topic d-*'],
    given: ['create topic', 'read topic', 'write topic amq.default'],
    outlivesAuthor: true,
    audit: 't-new-',
    prepare: (a) => a.site.api('PUT', `/api/queues/%2F/d-${a.id}`, { durable: true }),
    async start(a) {
      await a.client.run((channel) => channel.assertQueue(a.newTopic, deadLettering(a)));
      return async () => {
        await enqueue(a, a.newTopic);
        await a.site.api('POST', `/api/queues/%2F/${a.newTopic}/get`, { ackmode: 'reject_requeue_false' });
        const refusal = new RegExp(`${a.id}.*refused`);
        await a.expectDeadLetterIn(`d-${a.id}`, async () => refusal.test(await a.site.logText()));
      };
    },
  },
  method('queue.delete', ['delete topic'], (c, a) => c.deleteQueue(a.topic), objects.DELETE_QUEUE),
  method('queue.bind', BIND_QUEUE, (c, a) => c.bindQueue('t-queue', 'e-shared', a.id), objects.QUEUE_BINDING),
  method('queue.unbind', BIND_QUEUE, (c, a) => c.unbindQueue('t-queue', 'e-shared', a.id), objects.QUEUE_UNBINDING),
  method('queue.purge', ['read topic'], (c) => c.purgeQueue('t-empty'), { audit: 'purged of 0 messages' }),
  method('basic.get', ['read topic'], (c) => c.get('t-empty')),
  method('basic.publish', ['write topic'], (c, a) => publish(c, '', 't-queue', a), { effect: isEnqueued }),
  method(
    'basic.publish, through an exchange',
    ['write topic', 'write topic e-*'],
    (c, a) => publish(c, 'e-shared', 'key', a),
    { effect: isEnqueued },
  ),
  {
    way: 'basic.publish, delayed',
    outlivesAuthor: true,
    needs: ['write topic'],
    given: ['write topic e-*'],
    ...delayed((a, seconds) =>
      a.client.run((c) => publish(c, exchangeOf(a), 'key', a, { headers: { 'x-delay': 1000 * seconds } })),
    ),
    async prepare(a) {
      await Promise.all([
        createQueue(a),
        createExchange(a, { type: 'x-delayed-message', arguments: { 'x-delayed-type': 'direct' } }),
      ]);
      await objects.bind(a.site, exchangeOf(a), 'q', a.topic, 'key');
    },
  },
  {
    way: 'basic.consume',
    needs: ['read topic'],
    given: VHOST_ACCESS,
    prepare: createQueue,
    async start(a) {
      // a cancelled consumer receives null
      const first = Promise.withResolvers();
      await a.client.run((channel) => channel.once('close', () => first.resolve(null)).consume(a.topic, first.resolve));
      return async () => {
        if (a.isRevoked) await first.promise;
        await enqueue(a);
        if ((await first.promise) === null) throw new Refused();
      };
    },
  },
];

export const amqp091 = {
  name: 'AMQP 0-9-1',
  connect: connectAmqp,
  rows,
  exempt: {
    'they set up and end connections and channels': [
      ...['start', 'secure', 'tune', 'close', 'update-secret'].map((name) => `connection.${name}`),
      ...[
        'channel.open',
        'channel.flow',
        'channel.close',
        'basic.qos',
        'basic.cancel',
        'confirm.select',
        'access.request',
      ],
    ],
    'only the broker sends them': [
      'connection.blocked',
      'connection.unblocked',
      'basic.return',
      'basic.deliver',
      'basic.get-empty',
    ],
    'they settle deliveries that the channel has already received': [
      'ack',
      'reject',
      'nack',
      'recover',
      'recover-async',
    ].map((name) => `basic.${name}`),
    'they group publishes and acknowledgements': ['tx.select', 'tx.commit', 'tx.rollback'],
  },
  registered: () => Object.keys(METHODS).filter((name) => !name.endsWith('-ok')),
  prepare: objects.prepareAmqp,
};
