import { isDeepStrictEqual } from 'node:util';
import { bodyOf, type Row } from '../row-client.ts';

const PROPERTIES = {
  contentType: 'text/plain',
  contentEncoding: 'utf-8',
  deliveryMode: 2,
  priority: 4,
  correlationId: 'c',
  replyTo: 'r',
  expiration: '600000',
  messageId: 'm',
  timestamp: 1_700_000_000,
  type: 't',
  userId: 'guest',
  appId: 'app',
  headers: {
    text: 'ü',
    small: -1,
    large: 2 ** 40,
    half: 0.5,
    yes: true,
    nothing: null,
    bytes: Buffer.of(0, 255),
    list: [1, 'a'],
    table: { in: {} },
  },
};

// biome-ignore format: a table
export const MESSAGES: readonly Row[] = [
  ['properties arrive as they were sent', async (a) => {
    await a.queue();
    await a.send('', a.q, 'a', PROPERTIES);
    const { properties } = await a.get();
    return Object.entries(PROPERTIES).filter(([name, sent]) => !isDeepStrictEqual(sent, Reflect.get(properties, name)));
  }, []],
  ['a message without properties gets none', async (a) => {
    await a.queue({}, 'a');
    return JSON.stringify((await a.get()).properties);
  }, '{"headers":{}}'],
  ['an empty body, and one of many frames', async (a) => {
    await a.queue({}, '', 'x'.repeat(3_000_000));
    return (await a.drain()).map(({ length }) => length);
  }, [0, 3000000]],
  ['a body of 17 MiB', async (a) => a.send('', a.q, 'x'.repeat(17 * 2 ** 20)), 'ack'],
  ['a message to a missing exchange', async (a) => { await a.send(a.x, 'k'); }, 'channel 404 NOT_FOUND at 60.40'],
  ['a message to an internal exchange', async (a) => {
    await a.ch.assertExchange(a.x, 'fanout', { internal: true });
    await a.send(a.x, 'k');
  }, 'channel 403 ACCESS_REFUSED at 60.40'],
  ['an unroutable message is confirmed', async (a) => { return a.send('', a.q); }, 'ack'],
  ['a mandatory message is returned before it is confirmed', async (a) => {
    const events: unknown[] = [];
    a.ch.on('return', ({ fields, content }) => events.push(fields.replyCode, fields.replyText, `${content}`));
    events.push(await a.send('', a.q, 'a', { mandatory: true }));
    return events;
  }, [312, 'NO_ROUTE', 'a', 'ack']],
  ['an expiration that is not a number', async (a) => {
    await a.queue();
    await a.send('', a.q, 'a', { expiration: 'soon' });
  }, 'channel 406 PRECONDITION_FAILED at 60.40'],
  ['the user id of another user', async (a) => {
    await a.queue();
    await a.send('', a.q, 'a', { userId: 'other' });
  }, 'channel 406 PRECONDITION_FAILED at 60.40'],
  ['get reports the number of remaining messages', async (a) => {
    await a.queue({}, 'a', 'b', 'c');
    const { deliveryTag, messageCount, exchange, routingKey } = (await a.get()).fields;
    return [deliveryTag, messageCount, exchange, routingKey === a.q];
  }, [1, 2, '', true]],
  ['an acknowledgement of an unknown tag', async (a) => {
    a.ch.ack({ fields: { deliveryTag: 7 } });
  }, 'channel 406 PRECONDITION_FAILED at 60.80'],
  ['a message is acknowledged twice', async (a) => {
    await a.queue({}, 'a');
    const message = await a.get();
    for (const _ of [1, 2]) a.ch.ack(message);
  }, 'channel 406 PRECONDITION_FAILED at 60.80'],
  ['an acknowledgement on another channel', async (a) => {
    await a.queue({}, 'a');
    a.ch.ack(await a.get(a.q, await a.channel()));
  }, 'channel 406 PRECONDITION_FAILED at 60.80'],
  ['an acknowledgement of multiple messages', async (a) => {
    await a.queue({}, 'a', 'b', 'c');
    const [, second] = [await a.get(), await a.get(), await a.get()];
    a.ch.ack(second, true);
    await a.ch.recover();
    return a.drain();
  }, ['c!']],
  ['requeued messages keep their order', async (a) => {
    await a.queue({}, 'a', 'b', 'c');
    for (const message of [await a.get(), await a.get()].reverse()) a.ch.nack(message);
    return a.drain();
  }, ['a!', 'b!', 'c']],
  ['a message is requeued fifty times', async (a) => {
    await a.queue({}, 'a');
    for (let times = 0; times < 50; times++) a.ch.nack(await a.get());
    return a.drain();
  }, ['a!']],
  ['a rejected message is gone', async (a) => {
    await a.queue({}, 'a', 'b');
    a.ch.reject(await a.get(), false);
    return a.drain();
  }, ['b']],
  ['the unacknowledged messages of a closed channel are redelivered', async (a) => {
    await a.queue({}, 'a');
    const channel = await a.channel();
    await a.get(a.q, channel);
    await channel.close();
    return (await a.take()).map(bodyOf);
  }, ['a!']],
  ['the unacknowledged messages of a closed connection are redelivered', async (a) => {
    await a.queue({}, 'a');
    const connection = await a.connect();
    await a.get(a.q, await a.channel(connection));
    await connection.close();
    return (await a.take()).map(bodyOf);
  }, ['a!']],
  ['a cancelled consumer keeps its unacknowledged messages', async (a) => {
    await a.queue({}, 'a');
    const [held] = await a.take(a.q, 1, { consumerTag: 'c' });
    await a.ch.cancel('c');
    const ready = await a.readyCount();
    a.ch.ack(held);
    return ready;
  }, 0],
  ['prefetch per consumer', async (a) => {
    await a.queue({}, ...'abcdef');
    await a.ch.prefetch(2);
    for (const _ of [1, 2]) await a.take(a.q, 2);
    return a.readyCount();
  }, 2],
  ['prefetch per channel', async (a) => {
    await a.queue({}, ...'abcdef');
    await a.ch.prefetch(2, true);
    await a.take(a.q, 2);
    await a.consume();
    return a.readyCount();
  }, 4],
  ['a per-consumer prefetch replaces the per-channel one', async (a) => {
    await a.queue({}, ...'abcdef');
    await a.ch.prefetch(1, true);
    await a.ch.prefetch(3);
    return (await a.take(a.q, 3)).map(bodyOf);
  }, ['a', 'b', 'c']],
  ['an acknowledgement makes room for one more', async (a) => {
    await a.queue({}, ...'abc');
    await a.ch.prefetch(1);
    const next = await a.consume();
    a.ch.ack((await next())[0]);
    return [(await next()).map(bodyOf), await a.readyCount()];
  }, [['b'], 1]],
  ['prefetch does not limit a consumer without acknowledgements', async (a) => {
    await a.queue({}, ...'abc');
    await a.ch.prefetch(1);
    return (await a.take(a.q, 3, { noAck: true })).map(bodyOf);
  }, ['a', 'b', 'c']],
  ['prefetch by size', async (a) => {
    await a.call(60, 10, { prefetchSize: 1000, prefetchCount: 0, global: false });
  }, 'connection 540 NOT_IMPLEMENTED'],
  ['consumers take turns', async (a) => {
    await a.queue();
    const consumers = [await a.consume(), await a.consume()];
    for (const body of 'abcd') await a.send('', a.q, body);
    return Promise.all(consumers.map(async (next) => (await next(2)).map(bodyOf)));
  }, [['a', 'c'], ['b', 'd']]],
  ['a consumer of higher priority comes first', async (a) => {
    await a.queue();
    await a.ch.prefetch(2);
    const [low, high] = [await a.consume(), await a.consume(a.q, { priority: 5 })];
    for (const body of 'abc') await a.send('', a.q, body);
    return [(await high(2)).map(bodyOf), (await low()).map(bodyOf)];
  }, [['a', 'b'], ['c']]],
  ['a single active consumer is followed by the next', async (a) => {
    await a.queue({ 'x-single-active-consumer': true });
    const [first, second] = [await a.consume(a.q, { consumerTag: 'c' }), await a.consume()];
    for (const body of 'ab') await a.send('', a.q, body);
    const before = await first(2);
    await a.ch.cancel('c');
    await a.send('', a.q, 'c');
    return [before.map(bodyOf), (await second()).map(bodyOf)];
  }, [['a', 'b'], ['c']]],
  ['an exclusive consumer beside another', async (a) => {
    await a.queue();
    await a.consume();
    await a.consume(a.q, { exclusive: true });
  }, 'channel 403 ACCESS_REFUSED at 60.20'],
  ['a consumer beside an exclusive one', async (a) => {
    await a.queue();
    await a.consume(a.q, { exclusive: true });
    await a.consume();
  }, 'channel 403 ACCESS_REFUSED at 60.20'],
  ['a consumer tag is used twice', async (a) => {
    await a.queue();
    for (const _ of [1, 2]) await a.consume(a.q, { consumerTag: 'c' });
  }, 'connection 530 NOT_ALLOWED'],
  ['an unknown consumer is cancelled', async (a) => { await a.ch.cancel('c'); }, 'ok'],
  ['a consumer is notified when its queue is deleted', async (a) => {
    await a.queue();
    const { promise, resolve } = Promise.withResolvers();
    await a.ch.consume(a.q, resolve);
    await (await a.other()).deleteQueue(a.q);
    return [await promise];
  }, [null]],
  ['direct reply-to', async (a) => {
    await a.queue();
    const replies = await a.consume('amq.rabbitmq.reply-to', { noAck: true });
    await a.send('', a.q, 'a', { replyTo: 'amq.rabbitmq.reply-to' });
    const server = await a.other();
    server.sendToQueue((await a.get(a.q, server)).properties.replyTo, Buffer.from('reply'));
    return (await replies()).map(bodyOf);
  }, ['reply']],
  ['direct reply-to without its consumer', async (a) => {
    await a.send('', a.q, 'a', { replyTo: 'amq.rabbitmq.reply-to' });
  }, 'channel 406 PRECONDITION_FAILED at 60.40'],
  ['direct reply-to with acknowledgements', async (a) => {
    await a.consume('amq.rabbitmq.reply-to');
  }, 'channel 406 PRECONDITION_FAILED at 60.20'],
  ['a transaction publishes what it commits', async (a) => {
    await a.queue();
    const tx = await a.transaction();
    tx.sendToQueue(a.q, Buffer.from('a'));
    await a.call(90, 30, {}, tx);
    tx.sendToQueue(a.q, Buffer.from('b'));
    const before = await a.readyCount();
    await a.call(90, 20, {}, tx);
    return [before, await a.drain()];
  }, [0, ['b']]],
  ['an acknowledgement is rolled back', async (a) => {
    await a.queue({}, 'a');
    const tx = await a.transaction();
    tx.ack(await a.get(a.q, tx));
    await a.call(90, 30, {}, tx);
    await tx.close();
    return (await a.take()).map(bodyOf);
  }, ['a!']],
  ['a commit without a transaction', async (a) => { await a.call(90, 20); }, 'channel 406 PRECONDITION_FAILED at 90.20'],
  ['a transaction on a channel with confirms', async (a) => {
    await a.call(90, 10);
  }, 'channel 406 PRECONDITION_FAILED at 90.10'],
  ['confirms on a channel with a transaction', async (a) => {
    await a.call(85, 10, { nowait: false }, await a.transaction());
  }, 'channel 406 PRECONDITION_FAILED at 85.10'],
  ['a client stops the flow', async (a) => { await a.call(20, 20, { active: false }); }, 'connection 540 NOT_IMPLEMENTED'],
  ['a missing virtual host', async (a) => { return a.connect('/missing').then(() => 'opened', () => 'refused'); }, 'refused'],
];
