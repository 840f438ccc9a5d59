import { bodyOf, type Row, type RowClient } from '../row-client.ts';

const QUORUM = { 'x-queue-type': 'quorum' };
const declareExclusiveElsewhere = async (a: RowClient) => (await a.other()).assertQueue(a.q, { exclusive: true });

/**
 * Test rows for rules that the other tables do not cover. They come from the AMQP specification, RabbitMQ's errata
 * (cited by number) and its extensions.
 */
// biome-ignore format: a table
export const RULES: readonly Row[] = [
  ['errata 2: recover without requeue', async (a) => { await a.call(60, 110, { requeue: false }); }, 'connection 540 NOT_IMPLEMENTED'],
  ['errata 3: a negative decimal', async (a) => {
    await a.queue();
    await a.send('', a.q, 'a', { headers: { price: { '!': 'decimal', value: { places: 1, digits: 2 ** 32 - 15 } } } });
    return (await a.get()).properties.headers;
  }, { price: { '!': 'decimal', value: { places: 1, digits: 2 ** 32 - 15 } } }],
  ['errata 5: an auto-delete queue is gone when the cancel is answered', async (a) => {
    await a.ch.assertQueue(a.q, { autoDelete: true });
    await a.consume(a.q, { consumerTag: 'c' });
    await a.ch.cancel('c');
    await a.ch.assertQueue(a.q);
  }, 'ok'],
  ['errata 5: an auto-delete queue is gone when the channel is closed', async (a) => {
    await a.ch.assertQueue(a.q, { autoDelete: true });
    const channel = await a.channel();
    await a.consume(a.q, {}, channel);
    await channel.close();
    await a.ch.assertQueue(a.q);
  }, 'ok'],
  ['an auto-delete queue does not dead-letter the messages that its last consumer requeues', async (a) => {
    await a.ch.assertQueue(a.q2);
    await a.ch.assertQueue(a.q, { autoDelete: true, maxLength: 1, deadLetterExchange: '', deadLetterRoutingKey: a.q2 });
    const channel = await a.channel();
    const next = await a.consume(a.q, {}, channel);
    for (const body of 'ab') await a.send('', a.q, body);
    await next(2);
    await channel.close();
    return a.drain(a.q2);
  }, []],
  ['errata 5: a get does not delete an auto-delete queue', async (a) => {
    await a.ch.assertQueue(a.q, { autoDelete: true });
    const channel = await a.channel();
    await channel.get(a.q);
    await channel.close();
    return a.readyCount();
  }, 0],
  ['errata 7: the exclusive queue of another connection is purged', async (a) => {
    await declareExclusiveElsewhere(a);
    await a.ch.purgeQueue(a.q);
  }, 'channel 405 RESOURCE_LOCKED at 50.30'],
  ['errata 7: a get from the exclusive queue of another connection', async (a) => {
    await declareExclusiveElsewhere(a);
    await a.ch.get(a.q);
  }, 'channel 405 RESOURCE_LOCKED at 60.70'],
  ['errata 7: the exclusive queue of another connection is unbound', async (a) => {
    const owner = await a.other();
    await owner.assertQueue(a.q, { exclusive: true });
    await owner.bindQueue(a.q, 'amq.direct', a.q);
    await a.ch.unbindQueue(a.q, 'amq.direct', a.q);
  }, 'channel 405 RESOURCE_LOCKED at 50.50'],
  ['a binding that the exclusive queue of another connection does not have is removed', async (a) => {
    await declareExclusiveElsewhere(a);
    await a.ch.unbindQueue(a.q, 'amq.direct', a.q);
  }, 'ok'],
  ['errata 8: the exclusive lock is checked before argument equivalence', async (a) => {
    await declareExclusiveElsewhere(a);
    await a.ch.assertQueue(a.q, { exclusive: true, autoDelete: true });
  }, 'channel 405 RESOURCE_LOCKED at 50.10'],
  ['errata 9: a missing queue is checked without waiting', async (a) => {
    await a.call(50, 10, { queue: a.q, passive: true, nowait: true, arguments: {} });
  }, 'channel 404 NOT_FOUND at 50.10'],
  ['errata 14: an exchange is bound to the default exchange', async (a) => {
    await a.ch.bindExchange('amq.direct', '', 'k');
  }, 'channel 403 ACCESS_REFUSED at 40.30'],
  ['errata 14: the default exchange is bound to another', async (a) => {
    await a.ch.bindExchange('', 'amq.direct', 'k');
  }, 'channel 403 ACCESS_REFUSED at 40.30'],
  ['errata 14: the default exchange is checked', async (a) => { await a.ch.checkExchange(''); }, 'channel 403 ACCESS_REFUSED at 40.10'],
  ['errata 21: a rejection of an unknown tag', async (a) => {
    a.ch.reject({ fields: { deliveryTag: 7 } });
  }, 'channel 406 PRECONDITION_FAILED at 60.90'],
  ['declaring a binding twice creates one binding', async (a) => {
    await a.boundQueue('direct', 'k');
    await a.ch.bindQueue(a.q, a.x, 'k');
    await a.ch.unbindQueue(a.q, a.x, 'k');
    await a.send(a.x, 'k');
    return a.drain();
  }, []],
  ['bindings that differ in their arguments are distinct', async (a) => {
    await a.boundQueue('direct', 'k', { mine: 1 });
    await a.ch.unbindQueue(a.q, a.x, 'k');
    await a.send(a.x, 'k');
    return a.drain();
  }, ['k']],
  ['a durable queue is bound to a transient exchange', async (a) => {
    await a.ch.assertExchange(a.x, 'fanout', { durable: false });
    await a.queue();
    await a.ch.bindQueue(a.q, a.x, '');
  }, 'ok'],
  ['a binding without queue and key uses the last declared queue for both', async (a) => {
    await a.queue();
    await a.ch.bindQueue('', 'amq.direct', '');
    await a.send('amq.direct', a.q, 'a');
    return a.drain();
  }, ['a']],
  ['a missing queue is unbound from a missing exchange', async (a) => { await a.ch.unbindQueue(a.q, a.x, ''); }, 'ok'],
  ['a queue that the broker has named is declared again', async (a) => {
    const { queue } = await a.ch.assertQueue('', { exclusive: true });
    await a.ch.assertQueue(queue, { exclusive: true });
  }, 'channel 403 ACCESS_REFUSED at 50.10'],
  ['an auto-delete exchange is deleted with its last queue', async (a) => {
    await a.ch.assertExchange(a.x, 'fanout', { autoDelete: true });
    await a.queue();
    await a.ch.bindQueue(a.q, a.x, '');
    await a.ch.deleteQueue(a.q);
    await a.ch.checkExchange(a.x);
  }, 'channel 404 NOT_FOUND at 40.10'],
  ['an exchange that is only a destination is deleted if unused', async (a) => {
    await a.ch.assertExchange(a.x, 'fanout');
    await a.ch.bindExchange(a.x, 'amq.direct', a.x);
    await a.ch.deleteExchange(a.x, { ifUnused: true });
  }, 'ok'],
  ['a queue with only unacknowledged messages is deleted if empty', async (a) => {
    await a.queue({}, 'a');
    const held = await a.get();
    const deleted = await a.ch.deleteQueue(a.q, { ifEmpty: true });
    a.ch.ack(held);
    return deleted;
  }, { messageCount: 0 }],
  ['no-local is ignored', async (a) => {
    await a.queue({}, 'a');
    return (await a.take(a.q, 1, { noLocal: true })).map(bodyOf);
  }, ['a']],
  ['a consumer tag belongs to its channel', async (a) => {
    await a.queue();
    for (const channel of [a.ch, await a.channel()]) await a.consume(a.q, { consumerTag: 'c' }, channel);
  }, 'ok'],
  ['an unknown tag in a transaction is refused at once', async (a) => {
    const tx = await a.transaction();
    tx.ack({ fields: { deliveryTag: 7 } });
    await tx.checkExchange('amq.direct');
  }, 'channel 406 PRECONDITION_FAILED at 60.80'],
  ['acknowledging all messages when none is outstanding', async (a) => { a.ch.ackAll(); }, 'ok'],
  ['prefetch does not limit a get', async (a) => {
    await a.queue({}, 'a', 'b');
    await a.ch.prefetch(1, true);
    return [await a.get(), await a.get()].map(bodyOf);
  }, ['a', 'b']],
  ['unacknowledged messages do not count towards the length', async (a) => {
    await a.queue({ 'x-max-length': 1, 'x-overflow': 'reject-publish' }, 'a');
    await a.get();
    return a.send('', a.q, 'b');
  }, 'ack'],
  ['a queue of length 0 keeps nothing', async (a) => { await a.queue({ 'x-max-length': 0 }, 'a'); return a.drain(); }, []],
  ['a negative expiration', async (a) => {
    await a.queue();
    await a.send('', a.q, 'a', { expiration: '-1' });
  }, 'channel 406 PRECONDITION_FAILED at 60.40'],
  ['a CC that is not a list', async (a) => {
    await a.send('', a.q, 'a', { headers: { CC: 'k' } });
  }, 'channel 406 PRECONDITION_FAILED at 60.40'],
  ['a consumer priority that is not a number', async (a) => {
    await a.queue();
    await a.consume(a.q, { arguments: { 'x-priority': 'high' } });
  }, 'channel 406 PRECONDITION_FAILED at 60.20'],
  ['a message that an alternate exchange routes is not returned', async (a) => {
    await a.boundQueue('fanout');
    await a.ch.assertExchange(a.x2, 'direct', { alternateExchange: a.x });
    const events: unknown[] = [];
    a.ch.on('return', () => events.push('returned'));
    events.push(await a.send(a.x2, 'k', 'a', { mandatory: true }));
    return events;
  }, ['ack']],
  ['an exclusive consumer of a queue with a single active consumer', async (a) => {
    await a.queue({ 'x-single-active-consumer': true });
    await a.consume(a.q, { exclusive: true });
  }, 'channel 403 ACCESS_REFUSED at 60.20'],
  ['a delivery limit counts requeues', async (a) => {
    await a.queueWithDeadLetters({ ...QUORUM, 'x-delivery-limit': 1 }, 'a');
    const next = await a.consume();
    const counts = [];
    for (const _ of [1, 2]) {
      const [message] = await next();
      counts.push(message.properties.headers?.['x-delivery-count'] ?? 0);
      a.ch.nack(message);
    }
    return [counts, (await a.take(a.q2))[0].properties.headers?.['x-first-death-reason']];
  }, [[0, 1], 'delivery_limit']],
  ['a stream offset for a queue that is not a stream', async (a) => {
    await a.queue();
    await a.consume(a.q, { arguments: { 'x-stream-offset': 'first' } });
  }, 'channel 406 PRECONDITION_FAILED at 60.20'],
];
