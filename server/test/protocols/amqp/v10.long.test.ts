/** Tests AMQP 1.0, with rhea as the 1.0 client and amqplib as the 0-9-1 client of the same queues. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import amqp from 'amqplib';
import rhea from 'rhea';
import frames from 'rhea/lib/frames.js';
import { expect, test } from 'vitest';
import { ServerProcess } from '../../../../test/support/server-process.ts';
import { inFolder, portOf, urlOf, withNode } from '../../support/node-fixture.ts';

const { data_section: data } = rhea.message;
const OUTCOMES = ['accepted', 'released', 'rejected'];
const SECRET = 'a-secret-word';
const path = (name) => fileURLToPath(new URL(`../../../../test/support/certificates/${name}.pem`, import.meta.url));

/** Resolves with the connection, or rejects with the AMQP error condition. */
function connect(port, options = {}) {
  const container = rhea.create_container().on('error', () => {});
  const connection = container.connect({ host: '127.0.0.1', port, reconnect: false, ...options });
  return new Promise((resolve, reject) => {
    const refused = () => reject(new Error(connection.get_error()?.condition ?? 'disconnected'));
    for (const event of ['connection_error', 'protocol_error', 'disconnected']) connection.on(event, refused);
    // a refused connection still gets an open frame, so wait for a session to begin
    connection
      .create_session()
      .on('session_open', () => resolve(connection))
      .begin();
  });
}

function withClients(run, sets = []) {
  return withNode({ sets: ['brokers.amqp.port=0', ...sets] }, async (node) => {
    const port = portOf(node, 'amqp');
    const connection091 = (await amqp.connect(`amqp://127.0.0.1:${port}`)).on('error', () => {});
    await run({ node, port, connection: await connect(port), channel: await connection091.createConfirmChannel() });
  });
}

/**
 * Sends all messages without waiting in between. Resolves with each one's outcome, or its error condition if it was
 * rejected.
 */
async function send(connection, target, ...messages) {
  const sender = connection.open_sender(target);
  const outcomes = new Map();
  const deliveries = [];
  await new Promise((resolve) => {
    sender.on('sendable', () => {
      while (sender.sendable() && deliveries.length < messages.length && deliveries.length - outcomes.size < 200)
        deliveries.push(sender.send(messages[deliveries.length]));
    });
    for (const outcome of OUTCOMES)
      sender.on(outcome, ({ delivery }) => {
        outcomes.set(delivery, delivery.remote_state.error?.condition ?? outcome);
        if (outcomes.size === messages.length) resolve();
        else sender.emit('sendable');
      });
  });
  return deliveries.map((delivery) => outcomes.get(delivery));
}

function receive(connection, options) {
  const link = connection.open_receiver(typeof options === 'string' ? { source: options } : options);
  const got = [];
  link.on('message', (context) => got.push(context));
  const first = async (count) => {
    while (got.length < count) await once(link, 'message');
    return got.slice(0, count);
  };
  return { link, got, first };
}

async function refusalOf(link) {
  await once(link, link.is_sender() ? 'sender_error' : 'receiver_error');
  return link.error.condition;
}

async function next(channel, queue) {
  const { promise, resolve } = Promise.withResolvers();
  await channel.consume(queue, resolve, { noAck: true });
  return promise;
}

test('a receiver gets a message as it was sent, whatever its body', () =>
  withClients(async ({ connection }) => {
    const fields = {
      durable: true,
      priority: 3,
      ttl: 600_000,
      message_id: 7,
      correlation_id: Buffer.alloc(16, 1),
      to: 'them',
      subject: 'süß',
      reply_to: '/queues/r',
      content_type: 'a/b',
      group_id: 'g',
      group_sequence: 2,
      creation_time: new Date(1_700_000_000_123),
      absolute_expiry_time: new Date(4e12),
      reply_to_group_id: 'h',
      application_properties: { n: -5, at: new Date(1234), bytes: Buffer.from([0, 255]), none: null, CC: 'ann' },
      footer: { sum: 'abc' },
    };
    const bodies = [
      data(Buffer.from('bytes')),
      'several frames '.repeat(20_000),
      { a: [1, 'b'] },
      rhea.message.data_sections([Buffer.from('a'), Buffer.from('b')]),
      rhea.message.sequence_section([1, 2]),
      null,
    ];
    const message_annotations = { 'x-mine': [1.5], other: true };
    const sent = bodies.map((body) => ({ ...fields, message_annotations, delivery_annotations: { hop: 1 }, body }));
    expect(await send(connection, 'things', ...sent)).toEqual(bodies.map(() => 'accepted'));
    const got = await receive(connection, '/queues/things').first(bodies.length);
    const annotations = { ...message_annotations, 'x-exchange': '', 'x-routing-key': 'things' };
    expect(got.map(({ message }) => JSON.parse(JSON.stringify(message)))).toEqual(
      JSON.parse(
        JSON.stringify(
          bodies.map((body) => ({
            ...fields,
            first_acquirer: true,
            delivery_count: 0,
            message_annotations: annotations,
            body,
          })),
        ),
      ),
    );
  }));

test('messages are converted between 1.0 and 0-9-1, both ways', () =>
  withClients(async ({ connection, channel }) => {
    const uuid = '550e8400-e29b-41d4-a716-446655440000';
    await send(connection, 'down', {
      durable: true,
      priority: 2,
      ttl: 600_000,
      message_id: rhea.string_to_uuid(uuid),
      group_id: 'app',
      correlation_id: 'c'.repeat(300),
      creation_time: new Date(1_700_000_000_999),
      content_type: 'text/plain',
      application_properties: { n: -1, word: 'é' },
      message_annotations: { 'x-list': [true], other: 1 },
      body: data(Buffer.from('hello')),
    });
    const down = await next(channel, 'down');
    expect([down.content.toString(), down.properties]).toEqual([
      'hello',
      {
        deliveryMode: 2,
        priority: 2,
        expiration: '600000',
        messageId: `urn:uuid:${uuid}`,
        appId: 'app',
        timestamp: 1_700_000_000,
        contentType: 'text/plain',
        headers: { n: -1, word: 'é', 'x-list': [true], 'x-correlation-id': 'c'.repeat(300) },
      },
    ]);
    await send(connection, 'values', { body: { a: 1 } });
    const value = await next(channel, 'values');
    expect(value.properties.type).toBe('amqp-1.0');

    await channel.assertQueue('up');
    const headers = { n: 2 ** 40, word: 'é', table: { left: 'out' }, 'x-table': { kept: 1 } };
    const properties = { persistent: true, type: 'order', messageId: `urn:uuid:${uuid}`, timestamp: 17, replyTo: 'r' };
    channel.sendToQueue('up', Buffer.from('hi'), { ...properties, headers });
    channel.sendToQueue('up', value.content, value.properties);
    const [up, again] = await receive(connection, '/queues/up').first(2);
    expect({ ...up.message }).toEqual({
      durable: true,
      first_acquirer: true,
      delivery_count: 0,
      message_id: rhea.string_to_uuid(uuid),
      reply_to: '/queues/r',
      creation_time: new Date(17_000),
      application_properties: { n: 2 ** 40, word: 'é' },
      message_annotations: { 'x-table': { kept: 1 }, 'x-basic-type': 'order', 'x-exchange': '', 'x-routing-key': 'up' },
      body: data(Buffer.from('hi')),
    });
    expect(again.message.body).toEqual({ a: 1 });
  }));

test('each address form is routed as in RabbitMQ, and each message gets its own outcome', () =>
  withClients(async ({ connection, channel }) => {
    await channel.assertQueue('a b/c', { maxLength: 7, overflow: 'reject-publish' });
    await channel.bindQueue('a b/c', 'amq.topic', 'k/1');
    const tap = receive(connection, '/topic/#');
    await once(tap.link, 'receiver_open');
    const targets = ['/queues/a%20b%2Fc', '/exchanges/amq.topic/k%2F1', '/amq/queue/a b%2Fc', '/topic/k%2F1'];
    for (const target of targets) expect(await send(connection, target, { body: target })).toEqual(['accepted']);
    await send(connection, '/exchange/amq.topic', { subject: 'k/1', body: 'subject' });
    await send(connection, '/queue', { subject: 'a b/c', body: 'queue' });
    const to = ['/exchanges/amq.direct', targets[0], '/exchanges/none/k', '/queues/%', undefined];
    expect(await send(connection, { target: {} }, ...to.map((to) => ({ to, body: 'to' })))).toEqual([
      ...['released', 'accepted', 'amqp:not-found', 'amqp:invalid-field', 'amqp:precondition-failed'],
    ]);
    expect(await send(connection, targets[0], { body: 'too many' })).toEqual(['amqp:resource-limit-exceeded']);
    const bodies = async (receiver, count) => (await receiver.first(count)).map(({ message }) => message.body);
    expect(await bodies(receive(connection, targets[0]), 7)).toEqual([...targets, 'subject', 'queue', 'to']);
    expect(await bodies(tap, 3)).toEqual([targets[1], targets[3], 'subject']);
    const refused = [
      ...['/queues/none', '/exchanges/none', '/exchanges/amq.default/k', '/other'].map((at) =>
        connection.open_sender(at),
      ),
      ...['/queues/none', '/exchanges/amq.topic/k'].map((at) => connection.open_receiver(at)),
    ];
    const [missing, invalid] = ['amqp:not-found', 'amqp:invalid-field'];
    expect(await Promise.all(refused.map(refusalOf))).toEqual([missing, missing, invalid, invalid, missing, invalid]);
  }));

test("a receiver's outcomes acknowledge, requeue and dead-letter, and unsettled messages are redelivered", () =>
  withClients(async ({ connection, channel }) => {
    await channel.assertQueue('dead');
    await channel.assertQueue('work', { deadLetterExchange: '', deadLetterRoutingKey: 'dead' });
    const settle = {
      accepted: (delivery) => delivery.accept(),
      released: (delivery) => delivery.release(),
      rejected: (delivery) => delivery.reject({ condition: 'some:error' }),
      failed: (delivery) => delivery.modified({ delivery_failed: true }),
      undeliverable: (delivery) => delivery.modified({ undeliverable_here: true }),
      unsettled: () => {},
    };
    await send(connection, '/queues/work', ...Object.keys(settle).map((body) => ({ body })));
    const options = { source: '/queues/work', autoaccept: false, credit_window: 0, rcv_settle_mode: 1 };
    const { link, first } = receive(connection, options);
    link.add_credit(6);
    for (const { message, delivery } of await first(6)) {
      settle[message.body](delivery);
      if (message.body !== 'unsettled') await once(link, 'settled');
    }
    link.close();
    await once(link, 'receiver_close');
    const again = await receive(connection, { source: '/queues/work', snd_settle_mode: 1 }).first(3);
    expect(
      again.map(({ message, delivery }) => [message.body, message.first_acquirer, delivery.remote_settled]),
    ).toEqual(['released', 'failed', 'unsettled'].map((body) => [body, false, true]));
    const dead = await receive(connection, '/queues/dead').first(2);
    expect(dead.map(({ message }) => [message.body, message.message_annotations['x-first-death-queue']])).toEqual([
      ['rejected', 'work'],
      ['undeliverable', 'work'],
    ]);
    expect((await channel.checkQueue('work')).messageCount).toBe(0);
  }));

/** Receives one message on a new link, passes its delivery to `settle`, and closes the link. */
async function takeOne(connection, source, settle = (_delivery) => {}) {
  const { link, first } = receive(connection, { source, autoaccept: false, credit_window: 0 });
  link.add_credit(1);
  const [{ message, delivery }] = await first(1);
  settle(delivery);
  link.close();
  await once(link, 'receiver_close');
  return message;
}

test('delivery-count rises with each failed delivery, and not with a release', () =>
  withClients(async ({ node, connection, channel, port }) => {
    for (const address of ['classic', 'quorum']) {
      await channel.assertQueue(address, { arguments: { 'x-queue-type': address } });
      await send(connection, address, { delivery_count: 10, body: 1 });
      const default_outcome = rhea.message.modified({ delivery_failed: true }).described();
      const seen = [
        await takeOne(connection, address, (delivery) => delivery.release()),
        await takeOne(connection, address, (delivery) => delivery.modified({ delivery_failed: true })),
        await takeOne(connection, address, (delivery) => delivery.modified({})),
        await takeOne(connection, address),
        await takeOne(connection, { address, default_outcome }),
        await takeOne(connection, { address, default_outcome }, (delivery) => delivery.update(true)),
      ];
      const body = JSON.stringify({ count: 1, ackmode: 'ack_requeue_true', encoding: 'auto' });
      const peek = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
      expect(await (await fetch(`${urlOf(node)}/api/queues/%2F/${address}/get`, peek)).json()).toHaveLength(1);
      const crashing = await connect(port);
      seen.push((await receive(crashing, { source: address, autoaccept: false }).first(1))[0].message);
      crashing.socket.destroy();
      seen.push(await takeOne(connection, address));
      expect(seen.map((message) => message.delivery_count)).toEqual([10, 10, 11, 11, 11, 11, 11, 12]);
    }
  }));

test('the annotations of a modified outcome reach the next receiver and the dead letter', () =>
  withClients(async ({ connection, channel }) => {
    await channel.assertQueue('dead');
    await channel.assertQueue('work', { deadLetterExchange: '', deadLetterRoutingKey: 'dead' });
    const kept = { 'x-opt-at': new Date(1234) };
    const bare = { application_properties: { 'x-mine': 1 }, body: 1 };
    await send(connection, 'work', { message_annotations: { ...kept, 'x-opt-try': 0 }, ...bare });
    const modify = (message_annotations, undeliverable_here = false) =>
      takeOne(connection, 'work', (delivery) => delivery.modified({ message_annotations, undeliverable_here }));
    await modify({ 'x-opt-try': 1, 'x-death': 'forged', CC: ['other'] });
    const again = await modify({ 'x-opt-why': 'invalid' }, true);
    expect(again.message_annotations).toEqual({ ...kept, 'x-opt-try': 1, 'x-exchange': '', 'x-routing-key': 'work' });
    const deaths = [{ queue: 'work', reason: 'rejected', count: 1, 'routing-keys': ['work'] }];
    expect(await takeOne(connection, 'dead')).toMatchObject({
      first_acquirer: false,
      message_annotations: { ...kept, 'x-opt-try': 1, 'x-opt-why': 'invalid', 'x-opt-deaths': deaths },
      ...bare,
    });
    expect((await next(channel, 'dead')).properties.headers['x-opt-why']).toBe('invalid');
  }));

test.each([
  ['one message', 1, 70_000],
  ['one disposition', 20, 60_000],
])('annotations that are too large for %s end the link, and the messages return unchanged', (_, count, bytes) =>
  withClients(async ({ connection }) => {
    const bodies = Array.from({ length: count }, (_, at) => at);
    await send(connection, 'work', ...bodies.map((body) => ({ body })));
    const { link, first } = receive(connection, { source: 'work', autoaccept: false });
    const message_annotations = { 'x-opt-why': 'a'.repeat(bytes) };
    const state = rhea.message.modified({ message_annotations, undeliverable_here: true }).described();
    const ids = (await first(count)).map(({ delivery }) => delivery.id);
    link.session.output(frames.disposition({ role: true, first: ids[0], last: ids.at(-1), settled: true, state }));
    expect(await refusalOf(link)).toBe('amqp:resource-limit-exceeded');
    const again = await receive(connection, 'work').first(count);
    expect(again.map(({ message }) => [message.body, message.message_annotations['x-opt-why']])).toEqual(
      bodies.map((body) => [body, undefined]),
    );
  }),
);

test('a reply address is converted to the form that the other version publishes to', () =>
  withClients(async ({ connection, channel }) => {
    const unchanged = (...addresses) => addresses.map((address) => [address, address]);
    for (const [reply_to, expected] of [
      ['/queues/a%20b%2Fc', 'a b/c'],
      [`/queues/${'%20'.repeat(200)}`, ' '.repeat(200)],
      ['/amq/queue/r', 'r'],
      ['/queue/r', 'r'],
      ...unchanged('r', '/exchanges/x/k', '/queues/%', '/queues/amq.rabbitmq.reply-to'),
    ]) {
      await send(connection, 'q', { reply_to, body: 1 });
      expect((await channel.get('q', { noAck: true })).properties.replyTo).toBe(expected);
    }
    for (const [replyTo, expected] of [
      ['a b/c', '/queues/a%20b%2Fc'],
      ['/r', '/queues/%2Fr'],
      ...unchanged('/queues/r', '/exchanges/x/k'),
    ]) {
      channel.sendToQueue('q', Buffer.from('a'), { replyTo });
      expect((await takeOne(connection, 'q', (delivery) => delivery.accept())).reply_to).toBe(expected);
    }
  }));

test('the reply to an attach states the source that is in effect', () =>
  withClients(async ({ connection, channel }) => {
    await channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream' } });
    const filter = { start: rhea.types.wrap_described('first', 'rabbitmq:stream-offset-spec') };
    const outcomes = ['accepted', 'rejected', 'released', 'modified'].map((name) => `amqp:${name}:list`);
    const described = (value) => ({ descriptor: { value } });
    for (const [source, expected] of [
      [{ address: 'q' }, { distribution_mode: 'move', outcomes, default_outcome: described(0x26) }],
      [{ address: 'q', default_outcome: rhea.message.accepted().described() }, { default_outcome: described(0x26) }],
      [
        { address: 'q', durable: 2, distribution_mode: 'copy' },
        { durable: 0, distribution_mode: 'move' },
      ],
      [{ address: 'q', capabilities: ['queue', 'shared'] }, { capabilities: ['queue'] }],
      [
        { address: '/topic/a', expiry_policy: 'never' },
        { expiry_policy: 'link-detach', distribution_mode: 'copy' },
      ],
      [
        { address: 'log', distribution_mode: 'move', filter },
        { distribution_mode: 'copy', filter: { start: { value: 'first' } } },
      ],
      [{ dynamic: true }, { dynamic_node_properties: { 'lifetime-policy': described(0x2b) } }],
    ]) {
      const [{ receiver }] = await once(connection.open_receiver({ source }), 'receiver_open');
      expect(Object.fromEntries(Object.keys(expected).map((key) => [key, receiver.source[key]]))).toMatchObject(
        expected,
      );
    }
  }));

test('a receiver gets as many messages as it has credit, and a drain delivers what is available and then clears the credit', () =>
  withClients(async ({ connection, channel }) => {
    await send(connection, 'five', ...[1, 2, 3, 4, 5].map((body) => ({ body })));
    const { link, got, first } = receive(connection, { source: '/queues/five', credit_window: 0 });
    link.add_credit(2);
    await first(2);
    expect((await channel.checkQueue('five')).messageCount).toBe(3);
    link.add_credit(10);
    link.drain_credit();
    await once(link, 'receiver_drained');
    expect([got.length, link.credit]).toEqual([5, 0]);
    await send(connection, 'five', { body: 6 });
    expect((await channel.checkQueue('five')).messageCount).toBe(1);
  }));

test('the receiver with the higher priority gets all that it has credit for', () =>
  withClients(async ({ connection }) => {
    const low = receive(connection, 'ranked');
    const high = receive(connection, { source: 'ranked', properties: { 'rabbitmq:priority': 5 } });
    await once(high.link, 'receiver_open');
    await send(connection, 'ranked', ...[1, 2, 3, 4].map((body) => ({ body })));
    await high.first(4);
    expect(low.got).toEqual([]);
  }));

test('thousands of messages arrive in order while the first stays unsettled', () =>
  withClients(async ({ port }) => {
    const connection = await connect(port, { session_buffer_size: 10_000 });
    const numbers = Array.from({ length: 3000 }, (_, i) => i);
    const { link, first } = receive(connection, { source: 'many', autoaccept: false });
    link.on('message', ({ message, delivery }) => message.body > 0 && delivery.accept());
    await send(connection, 'many', ...numbers.map((body) => ({ body })));
    expect((await first(3000)).map(({ message }) => message.body)).toEqual(numbers);
  }));

test('a dynamic source accepts replies from another connection, and is deleted with its link', () =>
  withClients(async ({ connection, port }) => {
    const { link, first } = receive(connection, { source: { dynamic: true } });
    await once(link, 'receiver_open');
    const other = await connect(port);
    expect(await send(other, link.source.address, { body: 'reply' })).toEqual(['accepted']);
    expect((await first(1))[0].message.body).toBe('reply');
    expect(await refusalOf(other.open_receiver(link.source.address))).toBe('amqp:resource-locked');
    link.close();
    await once(link, 'receiver_close');
    expect(await refusalOf(other.open_sender(link.source.address))).toBe('amqp:not-found');
  }));

test('a stream is read from the offset in the filter, and a receiver is notified when its queue is deleted', () =>
  withClients(async ({ connection, channel }) => {
    await channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream' } });
    await send(connection, '/queues/log', ...['a', 'b', 'c'].map((body) => ({ body })));
    const filter = { 'rabbitmq:stream-offset-spec': rhea.types.wrap_described(1, 'rabbitmq:stream-offset-spec') };
    const { link, first } = receive(connection, { source: { address: '/queues/log', filter } });
    const [{ message }] = await first(1);
    expect([message.body, message.message_annotations['x-stream-offset']]).toEqual(['b', 1]);
    const refusal = refusalOf(link);
    await channel.deleteQueue('log');
    expect(await refusal).toBe('amqp:resource-deleted');
  }));

test('a receiver with a selector is rejected and consumes nothing; a filter that is only a hint is omitted from the response', () =>
  withClients(async ({ connection, channel }) => {
    await send(connection, 'orders', { body: 'a' });
    const source = (filter) => ({ source: { address: 'orders', filter } });
    const filterOf = (name, value) => ({ [name]: rhea.types.wrap_described(value, name) });
    for (const [filter, condition] of [
      [rhea.filter.selector("region = 'eu'"), 'amqp:not-implemented'],
      [filterOf('no-local', 'NoLocalFilter{}'), 'amqp:not-implemented'],
      [filterOf('rabbitmq:stream-offset-spec', 'first'), 'amqp:precondition-failed'],
    ])
      expect(await refusalOf(connection.open_receiver(source(filter)))).toBe(condition);
    expect((await channel.checkQueue('orders')).messageCount).toBe(1);
    const hints = { ...rhea.filter.selector(''), ...filterOf('rabbitmq:stream-filter', 'eu') };
    const { link, first } = receive(connection, source(hints));
    await first(1);
    expect(link.source.filter ?? {}).toEqual({});
  }));

test('an AMQP 0-9-1 decimal keeps its sign', () =>
  withClients(async ({ connection, channel }) => {
    await channel.assertQueue('prices');
    const price = { '!': 'decimal', value: { places: 1, digits: -15 >>> 0 } };
    channel.sendToQueue('prices', Buffer.from('a'), { headers: { price } });
    const [{ message }] = await receive(connection, 'prices').first(1);
    expect(message.application_properties).toEqual({ price: -1.5 });
  }));

test('browsing a queue is rejected and consumes nothing; a stream or a topic can be browsed', () =>
  withClients(async ({ connection, channel }) => {
    await channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream' } });
    await send(connection, 'orders', { body: 'a' });
    const browse = (address) => connection.open_receiver({ source: { address, distribution_mode: 'copy' } });
    expect(await refusalOf(browse('orders'))).toBe('amqp:not-implemented');
    expect((await channel.checkQueue('orders')).messageCount).toBe(1);
    for (const address of ['/queues/log', '/topic/a']) {
      const [{ receiver }] = await once(browse(address), 'receiver_open');
      expect(receiver.source.address).toBe(address);
    }
  }));

test('the host name chooses the virtual host', () =>
  withClients(async ({ node, port, connection }) => {
    await expect(connect(port, { hostname: 'vhost:shop' })).rejects.toThrow('amqp:not-allowed');
    expect((await fetch(`${urlOf(node)}/api/vhosts/shop`, { method: 'PUT' })).ok).toBe(true);
    await send(await connect(port, { hostname: 'vhost:shop' }), 'orders', { body: 1 });
    expect(await refusalOf(connection.open_receiver('/queues/orders'))).toBe('amqp:not-found');
  }));

test('clients authenticate by password or certificate, rules apply to links, and all others are rejected', () => {
  const tls = { certificate: path('server'), key: path('server-key'), clientAuthorities: path('authority') };
  const listeners = JSON.stringify([{ port: 0 }, { port: 0, tls }]);
  const sets = ['access.external=write', `access.adminPassword=${SECRET}`, `brokers.amqp.listeners=${listeners}`];
  return withNode({ sets }, async (node) => {
    const port = portOf(node, 'amqp');
    await expect(connect(port)).rejects.toThrow();
    for (const login of [{ username: 'anybody' }, { username: 'admin', password: 'wrong' }])
      await expect(connect(port, login)).rejects.toThrow('amqp:unauthorized-access');
    const admin = await connect(port, { username: 'admin', password: SECRET });
    const messageFrom = (user) => ({ user_id: Buffer.from(user), body: 1 });
    expect(await send(admin, 'q', messageFrom('admin'), messageFrom('ann'))).toEqual([
      'accepted',
      'amqp:precondition-failed',
    ]);

    const api = (method, route, change) =>
      fetch(`${urlOf(node)}/api/v1/${route}`, {
        method,
        headers: { authorization: `Basic ${btoa(`admin:${SECRET}`)}`, 'content-type': 'application/json' },
        body: JSON.stringify(change),
      });
    const rule = { effect: 'allow', user: 'ann', operations: ['read'], resource: 'topic', name: 'q' };
    await api('PUT', 'users/ann', { password: SECRET });
    await api('POST', 'rules', rule);
    const ann = await connect(port, { username: 'ann', password: SECRET });
    expect(await send(ann, '/queues/q', { body: 2 })).toEqual(['amqp:unauthorized-access']);
    const { link, first } = receive(ann, '/queues/q');
    await first(1);
    const refusal = refusalOf(link);
    const closed = once(ann, 'connection_error');
    await api('DELETE', 'rules', rule);
    expect(await refusal).toBe('amqp:unauthorized-access');
    // the user has no permission left in the virtual host
    await closed;
    expect(ann.get_error().description).toContain("access to vhost '/' refused");

    const [ca, cert, key] = ['authority', 'client', 'client-key'].map((name) => readFileSync(path(name)));
    const secure = { transport: 'tls', servername: 'localhost', ca, cert, key, enable_sasl_external: true };
    const certified = await connect(portOf(node, 'amqp-tls'), secure);
    expect(certified.sasl_transport.mechanism_name).toBe('EXTERNAL');
  });
});

test('kill -9 while sending loses no accepted message, and unsettled messages are marked as redelivered', () =>
  inFolder(async (data) => {
    let server = new ServerProcess({ data, amqp: true });
    try {
      await server.ready();
      const before = await connect(server.ports.amqp);
      const holder = receive(before, { source: 'q', autoaccept: false, credit_window: 0 });
      holder.link.add_credit(10);
      const sender = before.open_sender('q');
      const sent = new Map();
      const accepted = [];
      sender.on('accepted', ({ delivery }) => accepted.push(sent.get(delivery)));
      const sendMore = () => {
        while (sender.sendable() && sent.size - accepted.length < 100)
          sent.set(sender.send({ body: sent.size }), sent.size);
      };
      sender.on('sendable', sendMore).on('accepted', sendMore);
      const held = (await holder.first(10)).map(({ message }) => message.body);
      while (accepted.length < 500) await once(sender, 'accepted');
      await Promise.all([once(before, 'disconnected'), server.kill()]);

      server = new ServerProcess({ data, amqp: true });
      await server.ready();
      const after = await connect(server.ports.amqp);
      const messages = (await receive(after, 'q').first(accepted.length)).map(({ message }) => message);
      expect(messages.map(({ body }) => body)).toEqual(accepted.toSorted((a, b) => a - b));
      expect(messages.filter(({ body, first_acquirer }) => held.includes(body) && !first_acquirer)).toHaveLength(10);
    } finally {
      await server.kill();
    }
  }));
