import { setTimeout as sleep } from 'node:timers/promises';
import type { Message } from 'amqplib';
import { bodyOf, type Row, type RowClient } from '../row-client.ts';

// biome-ignore format: a table
export const QUEUES: readonly Row[] = [
  ['a queue is declared twice', async (a) => {
    await a.queue({}, 'a', 'b');
    await a.consume(a.q, {}, await a.other()).then((next) => next(2));
    const { messageCount, consumerCount } = await a.ch.assertQueue(a.q);
    return { messageCount, consumerCount };
  }, { messageCount: 0, consumerCount: 1 }],
  ['the broker names a queue', async (a) => {
    return (await a.ch.assertQueue('', { exclusive: true })).queue.slice(0, 8);
  }, 'amq.gen-'],
  ['an empty name means the queue declared last', async (a) => { await a.queue({}, 'a'); return bodyOf(await a.get('')); }, 'a'],
  ['an empty name before any declaration', async (a) => { await a.get(''); }, 'channel 404 NOT_FOUND at 60.70'],
  ['a queue with a name that no topic may have', async (a) => {
    const name = `${a.q} /ü*#+`.padEnd(250, '.');
    await a.ch.assertQueue(name);
    await a.send('', name, 'a');
    return a.drain(name);
  }, ['a']],
  ['queues whose names differ in . and _', async (a) => {
    for (const name of [`${a.q}.a`, `${a.q}_a`]) await a.ch.assertQueue(name);
    await a.send('', `${a.q}_a`, 'a');
    return [await a.drain(`${a.q}.a`), await a.drain(`${a.q}_a`)];
  }, [[], ['a']]],
  ['a queue whose name begins with amq.', async (a) => {
    await a.ch.assertQueue('amq.mine');
  }, 'channel 403 ACCESS_REFUSED at 50.10'],
  ['a queue is declared again with a different durable flag', async (a) => {
    await a.queue();
    await a.ch.assertQueue(a.q, { durable: false });
  }, 'channel 406 PRECONDITION_FAILED at 50.10'],
  ['a queue is declared again with a different autoDelete flag', async (a) => {
    await a.queue();
    await a.ch.assertQueue(a.q, { autoDelete: true });
  }, 'channel 406 PRECONDITION_FAILED at 50.10'],
  ['a queue is declared again with a different exclusive flag', async (a) => {
    await a.queue();
    await a.ch.assertQueue(a.q, { exclusive: true });
  }, 'channel 405 RESOURCE_LOCKED at 50.10'],
  ['a queue is declared again with another messageTtl', async (a) => {
    await a.queue();
    await a.ch.assertQueue(a.q, { messageTtl: 1000 });
  }, 'channel 406 PRECONDITION_FAILED at 50.10'],
  ['a queue is declared again with another maxLength', async (a) => {
    await a.queue();
    await a.ch.assertQueue(a.q, { maxLength: 5 });
  }, 'channel 406 PRECONDITION_FAILED at 50.10'],
  ['a queue is declared again with another maxPriority', async (a) => {
    await a.queue();
    await a.ch.assertQueue(a.q, { maxPriority: 5 });
  }, 'channel 406 PRECONDITION_FAILED at 50.10'],
  ['a queue is declared again with another deadLetterExchange', async (a) => {
    await a.queue();
    await a.ch.assertQueue(a.q, { deadLetterExchange: a.x });
  }, 'channel 406 PRECONDITION_FAILED at 50.10'],
  ['a queue is declared again with an unknown argument', async (a) => { await a.queue(); await a.queue({ mine: 1 }); }, 'ok'],
  ['a queue with x-message-ttl -1', async (a) => {
    await a.queue({ 'x-message-ttl': -1 });
  }, 'channel 406 PRECONDITION_FAILED at 50.10'],
  ['a queue with x-message-ttl "1000"', async (a) => {
    await a.queue({ 'x-message-ttl': '1000' });
  }, 'channel 406 PRECONDITION_FAILED at 50.10'],
  ['a queue with x-expires 0', async (a) => { await a.queue({ 'x-expires': 0 }); }, 'channel 406 PRECONDITION_FAILED at 50.10'],
  ['a queue with x-max-length -1', async (a) => {
    await a.queue({ 'x-max-length': -1 });
  }, 'channel 406 PRECONDITION_FAILED at 50.10'],
  ['a queue with x-max-length-bytes "many"', async (a) => {
    await a.queue({ 'x-max-length-bytes': 'many' });
  }, 'channel 406 PRECONDITION_FAILED at 50.10'],
  ['a queue with x-max-priority 256', async (a) => {
    await a.queue({ 'x-max-priority': 256 });
  }, 'channel 406 PRECONDITION_FAILED at 50.10'],
  ['a queue with x-overflow "nonsense"', async (a) => {
    await a.queue({ 'x-overflow': 'nonsense' });
  }, 'channel 406 PRECONDITION_FAILED at 50.10'],
  ['a queue with x-dead-letter-exchange 1', async (a) => {
    await a.queue({ 'x-dead-letter-exchange': 1 });
  }, 'channel 406 PRECONDITION_FAILED at 50.10'],
  ['a queue with x-dead-letter-routing-key "k"', async (a) => {
    await a.queue({ 'x-dead-letter-routing-key': 'k' });
  }, 'channel 406 PRECONDITION_FAILED at 50.10'],
  ['a queue with x-queue-type "nonsense"', async (a) => {
    await a.queue({ 'x-queue-type': 'nonsense' });
  }, 'channel 406 PRECONDITION_FAILED at 50.10'],
  ['a queue with x-queue-type "quorum"', async (a) => { await a.queue({ 'x-queue-type': 'quorum' }); }, 'ok'],
  ['a queue with x-queue-mode "lazy"', async (a) => { await a.queue({ 'x-queue-mode': 'lazy' }); }, 'ok'],
  ['a queue with x-single-active-consumer "yes"', async (a) => {
    await a.queue({ 'x-single-active-consumer': 'yes' });
  }, 'channel 406 PRECONDITION_FAILED at 50.10'],
  ['an exclusive stream', async (a) => {
    await a.ch.assertQueue(a.q, { exclusive: true, arguments: { 'x-queue-type': 'stream' } });
  }, 'channel 406 PRECONDITION_FAILED at 50.10'],
  ['a missing queue is checked', async (a) => { await a.ch.checkQueue(a.q); }, 'channel 404 NOT_FOUND at 50.10'],
  ['a missing queue is purged', async (a) => { await a.ch.purgeQueue(a.q); }, 'channel 404 NOT_FOUND at 50.30'],
  ['a get from a missing queue', async (a) => { await a.ch.get(a.q); }, 'channel 404 NOT_FOUND at 60.70'],
  ['a missing queue is consumed', async (a) => { await a.ch.consume(a.q, () => {}); }, 'channel 404 NOT_FOUND at 60.20'],
  ['a missing queue is deleted', async (a) => { return a.ch.deleteQueue(a.q); }, { messageCount: 0 }],
  ['the exclusive queue of another connection is checked', async (a) => {
    await (await a.other()).assertQueue(a.q, { exclusive: true });
    await a.ch.checkQueue(a.q);
  }, 'channel 405 RESOURCE_LOCKED at 50.10'],
  ['the exclusive queue of another connection is declared', async (a) => {
    await (await a.other()).assertQueue(a.q, { exclusive: true });
    await a.ch.assertQueue(a.q, { exclusive: true });
  }, 'channel 405 RESOURCE_LOCKED at 50.10'],
  ['the exclusive queue of another connection is deleted', async (a) => {
    await (await a.other()).assertQueue(a.q, { exclusive: true });
    await a.ch.deleteQueue(a.q);
  }, 'channel 405 RESOURCE_LOCKED at 50.40'],
  ['the exclusive queue of another connection is bound', async (a) => {
    await (await a.other()).assertQueue(a.q, { exclusive: true });
    await a.ch.bindQueue(a.q, 'amq.direct', '');
  }, 'channel 405 RESOURCE_LOCKED at 50.20'],
  ['the exclusive queue of another connection is consumed', async (a) => {
    await (await a.other()).assertQueue(a.q, { exclusive: true });
    await a.ch.consume(a.q, () => {});
  }, 'channel 405 RESOURCE_LOCKED at 60.20'],
  ['an auto-delete queue is deleted with its last consumer', async (a) => {
    await a.ch.assertQueue(a.q, { autoDelete: true });
    await a.consume(a.q, { consumerTag: 'c' });
    await a.ch.cancel('c');
    for (;;) await sleep(20, await a.readyCount());
  }, 'channel 404 NOT_FOUND at 50.10'],
  ['a queue that nobody uses expires', async (a) => {
    await a.queue({ 'x-expires': 100 });
    for (;;) await sleep(500, await a.readyCount());
  }, 'channel 404 NOT_FOUND at 50.10'],
  ['a queue is deleted with its messages', async (a) => {
    await a.queue({}, 'a', 'b');
    const deleted = await a.ch.deleteQueue(a.q);
    await a.queue();
    return [deleted, await a.drain()];
  }, [{ messageCount: 2 }, []]],
  ['a queue with messages is deleted if empty', async (a) => {
    await a.queue({}, 'a');
    await a.ch.deleteQueue(a.q, { ifEmpty: true });
  }, 'channel 406 PRECONDITION_FAILED at 50.40'],
  ['a queue with a consumer is deleted if unused', async (a) => {
    await a.queue();
    await a.consume();
    await a.ch.deleteQueue(a.q, { ifUnused: true });
  }, 'channel 406 PRECONDITION_FAILED at 50.40'],
  ['a purge keeps unacknowledged messages', async (a) => {
    await a.queue({}, 'a', 'b', 'c');
    const held = await a.get();
    const purged = await a.ch.purgeQueue(a.q);
    a.ch.nack(held);
    return [purged, await a.drain()];
  }, [{ messageCount: 2 }, ['a!']]],
  ['a full queue drops its oldest message', async (a) => {
    await a.queue({ 'x-max-length': 2 }, 'a', 'b', 'c');
    return a.drain();
  }, ['b', 'c']],
  ['a queue at its byte limit drops its oldest message', async (a) => {
    await a.queue({ 'x-max-length-bytes': 5 }, 'aa', 'bb', 'cc');
    return a.drain();
  }, ['bb', 'cc']],
  ['a full queue rejects', async (a) => {
    await a.queue({ 'x-max-length': 1, 'x-overflow': 'reject-publish' }, 'a');
    return [await a.send('', a.q, 'b'), await a.drain()];
  }, ['nack', ['a']]],
  ['priorities', async (a) => {
    await a.queue({ 'x-max-priority': 3 }, 'none');
    for (const priority of [1, 3, 9, 2, 0]) await a.send('', a.q, `${priority}`, { priority });
    return a.drain();
  }, ['3', '9', '2', '1', 'none', '0']],
  ['messages of a queue expire', async (a) => {
    await a.queue({ 'x-message-ttl': 50 }, 'a');
    await sleep(200);
    return a.drain();
  }, []],
  ['a message expires', async (a) => {
    await a.queue();
    await a.send('', a.q, 'a', { expiration: 50 });
    await a.send('', a.q, 'b');
    await sleep(200);
    return a.drain();
  }, ['b']],
  ['with a time to live of 0 a waiting consumer gets the message', async (a) => {
    await a.queue({ 'x-message-ttl': 0 });
    const next = await a.consume();
    await a.send('', a.q, 'a');
    return (await next()).map(bodyOf);
  }, ['a']],
  ['a rejected message is a dead letter', async (a) => {
    await a.queueWithDeadLetters({}, 'a');
    a.ch.reject(await a.get(), false);
    return summarizeDeadLetter(a, await a.take(a.q2));
  }, ['a', 'rejected', 'no expiration', 'rejected 1 q q timestamp']],
  ['an expired message is a dead letter', async (a) => {
    await a.queueWithDeadLetters();
    await a.send('', a.q, 'a', { expiration: 20 });
    return summarizeDeadLetter(a, await a.take(a.q2));
  }, ['a', 'expired', 'no expiration', 'expired 1 q q timestamp 20']],
  ['a dropped message is a dead letter', async (a) => {
    await a.queueWithDeadLetters({ 'x-max-length': 1 }, 'a', 'b');
    return summarizeDeadLetter(a, await a.take(a.q2));
  }, ['a', 'maxlen', 'no expiration', 'maxlen 1 q q timestamp']],
  ['a message that returns through a delay queue counts each dead-lettering in x-death', async (a) => {
    await a.ch.assertQueue(a.q2, { messageTtl: 10, deadLetterExchange: '', deadLetterRoutingKey: a.q });
    await a.queue({ 'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': a.q2 }, 'a');
    const next = await a.consume();
    for (const _ of [1, 2]) a.ch.reject((await next())[0], false);
    return summarizeDeadLetter(a, await next());
  }, ['a', 'rejected', 'no expiration', 'expired 2 q2 q2 timestamp', 'rejected 2 q q timestamp']],
  ['a dead-letter exchange that is missing', async (a) => {
    await a.queue({ 'x-dead-letter-exchange': a.x }, 'a');
    a.ch.reject(await a.get(), false);
    return a.drain();
  }, []],
  ['a stream is read from an offset, and again', async (a) => {
    await a.queue({ 'x-queue-type': 'stream' }, 'a', 'b', 'c');
    await a.ch.prefetch(10);
    const from = (offset: unknown) => ({ arguments: { 'x-stream-offset': offset } });
    const got = [...(await a.take(a.q, 2, from(1))), ...(await a.take(a.q, 3, from('first')))];
    return got.map(({ content, properties }) => `${content}${properties.headers?.['x-stream-offset']}`);
  }, ['b1', 'c2', 'a0', 'b1', 'c2']],
  ['a stream is consumed without prefetch', async (a) => {
    await a.queue({ 'x-queue-type': 'stream' }, 'a', 'b', 'c');
    await a.consume();
  }, 'channel 406 PRECONDITION_FAILED at 60.20'],
  ['a get from a stream', async (a) => {
    await a.queue({ 'x-queue-type': 'stream' }, 'a', 'b', 'c');
    await a.get();
  }, 'connection 540 NOT_IMPLEMENTED'],
];

/** Summarises a dead letter and its x-death history. */
function summarizeDeadLetter({ q, q2 }: RowClient, [{ content, properties }]: [Message, ...Message[]]): unknown {
  const { 'x-death': deaths = [], 'x-first-death-reason': first } = properties.headers ?? {};
  const lines = deaths.map((one) =>
    [one.reason, one.count, one.queue, one['routing-keys'], one.time['!'], one['original-expiration']].join(' '),
  );
  return [
    `${content}`,
    first,
    properties.expiration ?? 'no expiration',
    ...lines.map((line) => line.replaceAll(q, 'q').replaceAll(q2, 'q2').trim()),
  ];
}
